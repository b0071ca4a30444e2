/**
 * Makes the large messages of a connection wait for their turn, and keeps its later messages and
 * its close behind them.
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
