/** What the work of an application gets of its world. */
import type { Client } from '../../../client/client.ts'
import type { Dice } from '../../../node/testing/dice.ts'
import { RaftError } from '../../../protocol/errors.ts'
import type { KvModel } from '../../support/kv-model.ts'
import { SimFailure } from '../failure.ts'
import type { App } from './app.ts'

export interface AppContext {
  readonly app: App
  readonly db: Client
  readonly dice: Dice
  /** What the committed log means. It is never behind what an application was told. */
  readonly model: KvModel
  /** Aborts when the world becomes kind. */
  readonly stopped: AbortSignal
  /**
   * For calls that wait for room. Only where the state may stay full: elsewhere they must end by
   * themselves.
   */
  readonly givenUp: AbortSignal | undefined
  readonly count: (what: string, by?: number) => void
}

/** Only `waitMs`, a signal and `close()` end a wait. Throws again what the call may fail with. */
export function failOnlyWith(
  codes: readonly (string | false)[],
  app: App,
): (error: unknown) => never {
  return (error) => {
    if (!(error instanceof RaftError) || codes.includes(error.code)) throw error
    throw new SimFailure(
      'liveness',
      'waits',
      `the wait of ${app.name} ends with ${error.code}: ${error.message}`,
    )
  }
}

/** In the time of the application. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}
