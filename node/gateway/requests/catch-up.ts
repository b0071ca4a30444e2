/** Brings this node up to date, before a check of rights that does not pass the state machine. */

import type { ErrorBody } from '../../../protocol/protocol.ts'
import type { Service } from '../../service.ts'

const READ = {
  type: 'query',
  consistency: 'linearizable',
  query: new Uint8Array(0),
  timeoutMs: 5000,
  isDeferred: true,
} as const

/**
 * Calls `done` with null once this node has applied all that was committed before the call, or else
 * with the error. Returns a function that cancels.
 */
export function catchUp(
  service: Pick<Service, 'request'>,
  done: (error: ErrorBody | null) => void,
): () => void {
  return service.request(READ, (answer) => done(answer.ok ? null : answer.error))
}
