/** The one key that the clients of a scenario use: the counter x. */
import {
  bytesOfNumber,
  decodeKvGot,
  encodeKvOperation,
  encodeKvQuery,
  wholeNumberOf,
} from '../../../protocol/protocol.ts'

const key = new TextEncoder().encode('x')

export const READ = encodeKvQuery({ type: 'get', key })
export const ADD = encodeKvOperation({
  type: 'increment',
  key,
  condition: { type: 'none' },
  value: bytesOfNumber(1),
})

/** The value in an answer to READ. */
export function counterIn(answer: Uint8Array): number {
  const item = decodeKvGot(answer)
  return item === null ? 0 : (wholeNumberOf(item.value) ?? Number.NaN)
}
