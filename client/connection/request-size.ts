/**
 * A node closes the connection at a message that is too large, and every write on it is then in
 * doubt. So such a request is never sent.
 */
import { RaftError } from '../../protocol/errors.ts'
import { errorBody } from '../../protocol/protocol.ts'
import { MESSAGE_BYTES_MAX } from '../../protocol/request-limits.ts'
import type { CallRequest } from './call.ts'

/** An upper bound for the ids, the timeout and the session fields in front of any request. */
const HEADER_BYTES = 128

/** Returns an upper bound for the encoded size of the request in bytes. */
export function sizeOfRequest(request: CallRequest): number {
  switch (request.type) {
    case 'write':
      return HEADER_BYTES + request.operation.length
    case 'query':
      return HEADER_BYTES + request.query.length
    case 'watch':
    case 'stream':
      return HEADER_BYTES + request.cursor.target.length
    case 'turn':
      return HEADER_BYTES + request.claim.queue.length
    case 'admin':
      return HEADER_BYTES + request.name.length + request.json.length
    case 'status':
    case 'openSession':
      return HEADER_BYTES
  }
}

/** Throws a RaftError with `too-large` when the request exceeds the message size limit. */
export function requireSendable(request: CallRequest): void {
  const bytes = sizeOfRequest(request)
  if (bytes <= MESSAGE_BYTES_MAX) return
  const message =
    `a request may have at most ${MESSAGE_BYTES_MAX} bytes (8 MiB), but has ${bytes}; ` +
    'by default a value may have at most 1.5 MiB, and a key 4 KiB'
  throw new RaftError(errorBody('too-large', message))
}
