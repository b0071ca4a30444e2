/** Any request and any answer of the client protocol, and a frame of them. */
import * as fc from 'fast-check'
import { ByteWriter } from '../../protocol/bytes.ts'
import type { Answer, Request } from '../../protocol/protocol.ts'
import { bytes, u32, u64 } from '../fuzz/arbitraries.ts'

const cursor = fc.record({
  target: bytes,
  isKey: fc.boolean(),
  from: u64,
  skip: u32,
  hasPrevious: fc.boolean(),
  isBrief: fc.boolean(),
})

export const request: fc.Arbitrary<Request> = fc.oneof(
  fc.record({
    type: fc.constant('command' as const),
    requestId: u32,
    timeoutMs: u32,
    command: bytes,
  }),
  fc.record({
    type: fc.constant('query' as const),
    requestId: u32,
    timeoutMs: u32,
    consistency: fc.constantFrom('linearizable' as const, 'stale' as const),
    query: bytes,
  }),
  fc.record({ type: fc.constant('status' as const), requestId: u32 }),
  fc.record({ type: fc.constant('admin' as const), requestId: u32, name: bytes, json: bytes }),
  fc.record({ type: fc.constant('watch' as const), requestId: u32, cursor }),
  fc.record({ type: fc.constant('stream' as const), requestId: u32, creditBytes: u32, cursor }),
  fc.record({ type: fc.constant('unwatch' as const), requestId: u32 }),
  fc.record({
    type: fc.constant('turn' as const),
    requestId: u32,
    claim: fc.record({
      queue: fc.uint8Array({ maxLength: 20 }),
      lease: u32,
      token: u32,
      places: u32,
    }),
  }),
)

export const answer: fc.Arbitrary<Answer> = fc.oneof(
  fc.record({ type: fc.constant('result' as const), requestId: u32, index: u64, body: bytes }),
  fc.record({ type: fc.constant('changes' as const), requestId: u32, body: bytes }),
  fc.record({ type: fc.constantFrom('error' as const, 'json'), requestId: u32, json: bytes }),
  fc.record({ type: fc.constant('leader' as const), requestId: fc.constant(0), json: bytes }),
)

export function frameOf<T>(
  all: readonly T[],
  write: (writer: ByteWriter, one: T) => void,
): Uint8Array {
  const writer = new ByteWriter()
  for (const one of all) write(writer, one)
  return writer.finish()
}
