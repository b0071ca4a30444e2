/**
 * Returns a function that handles a connection's messages in order. A large message waits in the
 * queue for bulk requests, and the later messages and the close wait behind it.
 */
import { BULK_BYTES_MIN } from '../../../base/turn-budget.ts'
import type { Reader } from '../requests/read-scheduler.ts'

export function pacedInOrder(
  reader: Pick<Reader, 'queueBulk'>,
): (bytes: number, handle: () => void) => void {
  let waiting = 0
  return (bytes, handle) => {
    if (waiting === 0 && bytes < BULK_BYTES_MIN) return handle()
    waiting++
    reader.queueBulk(bytes, () => {
      waiting--
      handle()
    })
  }
}
