/** What the work of an application gets of its world. */
import type { Client } from '../../../client/client.ts'
import type { Dice } from '../../../node/testing/dice.ts'
import type { KvModel } from '../../support/kv-model.ts'
import type { App } from './app.ts'

export interface AppContext {
  readonly app: App
  readonly db: Client
  readonly dice: Dice
  /** What the committed log means. It is never behind what an application was told. */
  readonly model: KvModel
  /** Aborts when the world becomes kind. */
  readonly stopped: AbortSignal
  readonly count: (what: string, by?: number) => void
}

/** In the time of the application. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}
