/**
 * A watch of one key directly at a node. Like an HTTP stream, and unlike the client library, it
 * cannot move to another node by itself.
 */
import { answerWatch } from '../../../node/gateway/requests/watch-answers.ts'
import type { Service } from '../../../node/service.ts'
import type { Timeline } from '../../../node/testing/timeline.ts'
import { decodeChanges, type KvEvent, type WatchCursor } from '../../../protocol/protocol.ts'

export interface NodeStream {
  /** The latest change that it has delivered. */
  last: KvEvent | null
  /** The code of the error that ended it. */
  error: string | null
}

const TIMEOUT_MS = 10_000

/**
 * Asks again after each answer, until there is an error. With `from` 0 it starts at the current
 * revision.
 */
export function streamAt(
  service: Service,
  timeline: Timeline,
  key: Uint8Array,
  from: number,
): NodeStream {
  const reader = {
    ask: (_: number, read: (bytesMax: number) => number | null) => (read(Infinity) ?? 0) >= 0,
  }
  const stream: NodeStream = { last: null, error: null }
  const ask = (cursor: WatchCursor): void => {
    answerWatch({ service, reader, timeoutMs: TIMEOUT_MS }, cursor, (given) => {
      if ('code' in given) {
        stream.error = given.code
        return
      }
      stream.last = decodeChanges(given.body).events.at(-1) ?? stream.last
      timeline.after(1, () => ask({ ...cursor, from: given.from }))
    })
  }
  ask({ target: key, isKey: true, hasPrevious: false, isBrief: false, from, skip: 0 })
  return stream
}
