/**
 * The first start of a server's new code, with its real bindings and network.
 *
 * Only one copy of a server may run, so the start comes after the old version has ended. If it
 * fails, `deploy` brings the old code back (functions/deploy/server-start.ts). Visitors wait
 * through all of that, so that none of them gets the failure.
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { ServerStart } from '../serving/running.ts'
import { START_CHECK_MS_MAX } from '../workerd/server-program.ts'
import type { FunctionStatus } from './presence.ts'

/** How long visitors wait for the old code, which never comes if `deploy` was interrupted. */
const RETURN_MS_MAX = 15_000
const ERROR_CHARS_MAX = 2000
const UNKNOWN: ServerStart = { isListening: false, error: null }

export class StartCheck {
  status: FunctionStatus['start'] = 'pending'
  /**
   * Whether the server has listened. Every host learns this, but only the one on which the program
   * ran gets its error.
   */
  hasListened = false
  readonly #released = Promise.withResolvers<void>()
  readonly released = this.#released.promise
  /** Lets the visitors go on, as when another version is served. */
  readonly release = this.#released.resolve

  constructor(start: Promise<ServerStart>, hasPredecessor: boolean, changed: () => void) {
    const late = pause(START_CHECK_MS_MAX, UNKNOWN, { ref: false })
    void Promise.race([start, late]).then(({ isListening, error }) => {
      this.status = error === null ? undefined : { error: error.slice(-ERROR_CHARS_MAX) }
      this.hasListened = isListening
      changed()
      if (isListening || !hasPredecessor) this.release()
      else setTimeout(this.release, RETURN_MS_MAX).unref()
    })
  }
}
