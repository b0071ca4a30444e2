/** Tells the user why a command keeps waiting for the cluster. */
import { waitListeners } from '../../client/admin/cluster-calls.ts'
import { type Io, warn } from '../command.ts'

const NOTICE_EVERY_MS = 60_000

/**
 * Prints "still trying" at most once a minute. Some commands retry for minutes, and must not seem
 * to hang meanwhile.
 */
export function showWaits(io: Io): void {
  let dueMs = 0
  waitListeners.clear()
  waitListeners.add(({ message }) => {
    if (performance.now() < dueMs) return
    dueMs = performance.now() + NOTICE_EVERY_MS
    warn(io, `still trying: ${message}`)
  })
}
