/** What the clients of a world write, as bytes. */
import {
  type Condition,
  encodeCommand,
  encodeKvOperation,
  type KvOperation,
  NO_SESSION_KEY,
} from '../../protocol/protocol.ts'

const ENCODER = new TextEncoder()

/**
 * As the gateway makes it from a request with an Idempotency-Key; the name and the request have no
 * more to them here.
 */
export function keyedCommand(
  name: { readonly client: number; readonly number: number; readonly accepted: number },
  operation: Uint8Array,
): { readonly id: string; readonly command: Uint8Array } {
  const hashes = new Uint8Array(64)
  new DataView(hashes.buffer).setUint32(0, name.client)
  new DataView(hashes.buffer).setUint32(4, name.number)
  hashes.copyWithin(32, 0, 32)
  const command = encodeCommand({
    kind: 'keyed',
    session: 0,
    sessionKey: NO_SESSION_KEY,
    sequence: name.accepted,
    firstOutstanding: 0,
    operation: Buffer.concat([hashes, operation]),
  })
  return { id: Buffer.from(hashes.subarray(0, 32)).toString('hex'), command }
}

export function encodeOperation(
  kind: KvOperation['type'] | 'cas',
  keyText: string,
  valueText: string | null,
  expected: string | null,
): Uint8Array {
  const key = ENCODER.encode(keyText)
  const value = ENCODER.encode(valueText ?? '')
  if (kind === 'delete') return encodeKvOperation({ type: kind, key, condition: { type: 'none' } })
  if (kind !== 'cas')
    return encodeKvOperation({ type: kind, key, value, condition: { type: 'none' } })
  const condition: Condition =
    expected === null ? { type: 'absent' } : { type: 'value', value: ENCODER.encode(expected) }
  return encodeKvOperation({ type: 'put', key, value, condition })
}
