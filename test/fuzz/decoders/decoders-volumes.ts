/** The decoders of a volume's log and routes. Any error of the former ends the replay. */

import * as fc from 'fast-check'
import { encodeJson } from '../../../base/json.ts'
import type { KvItem } from '../../../protocol/protocol.ts'
import { type BaseRecord, decodeBase } from '../../../protocol/volume-records.ts'
import { decodeRoute, encodeRoute, type Route } from '../../../protocol/volumes.ts'
import { type Change, decodeChanges, encodeHead } from '../../../volumes/copy/changes.ts'
import { type Batch, batchesIn } from '../../../volumes/log/batches.ts'
import { decodeEntry, encodeEntry, type LogEntry } from '../../../volumes/store.ts'
import { type AnyRow, orNull, row, throwing } from './rows.ts'

const viewOf = ({ buffer, byteOffset, length }: Uint8Array): Buffer =>
  Buffer.from(buffer, byteOffset, length)
const bytes = fc.uint8Array({ maxLength: 20 }).map(viewOf)
const count = fc.nat()
const place = { parent: count, name: fc.string({ unit: 'binary-ascii' }) }
const KEY = Buffer.from('volumes/v/log/000000000000007')

/** The encoder of the product also compresses, so this one follows the documented layout. */
function encodeBatch({ sequence, kind, rawBytes, payload }: Batch): Buffer {
  const head = Buffer.alloc(15)
  head.writeUIntLE(sequence, 0, 6)
  head.writeUInt8(kind, 6)
  head.writeUInt32LE(rawBytes, 7)
  head.writeUInt32LE(payload.length, 11)
  return Buffer.concat([head, payload])
}

export const VOLUME_DECODERS: readonly AnyRow[] = [
  row<Uint8Array, Change[]>({
    name: 'the changes of a volume',
    covers: ['volumes/copy/changes.ts#decodeChanges'],
    kind: 'bytes',
    values: fc.array(
      fc.record({
        edit: fc.oneof(
          fc.record({ type: fc.constant('write' as const), id: count, offset: count }),
          fc.record({ type: fc.constant('set' as const), id: count, size: count }),
          fc.record({ type: fc.constant('rename' as const), ...place, to: fc.record(place) }),
        ),
        atUs: fc.maxSafeNat(),
        bytes,
      }),
      { maxLength: 3 },
    ),
    encode: (changes) =>
      Buffer.concat(changes.flatMap((one) => [encodeHead(one, one.bytes.length), one.bytes])),
    decode: throwing((input) => [...decodeChanges(viewOf(input))], Error),
    // One changed digit makes an exponent of a time, and JSON cannot write the infinite result.
    again: 'no',
  }),
  row<Uint8Array, Batch[]>({
    name: "the batches of a volume's log",
    covers: ['volumes/log/batches.ts#batchesIn'],
    kind: 'bytes',
    values: fc.array(
      fc.record({ sequence: count, kind: fc.nat(2), rawBytes: count, payload: bytes }),
      { maxLength: 3 },
    ),
    encode: (batches) => Buffer.concat(batches.map(encodeBatch)),
    decode: throwing((input) => [...batchesIn(viewOf(input))], RangeError),
    again: 'bytes',
  }),
  row<Uint8Array, LogEntry>({
    name: "an entry of a volume's log",
    covers: ['volumes/store.ts#decodeEntry'],
    kind: 'bytes',
    values: fc.oneof(
      fc.record({ sequence: fc.constant(7), batches: bytes }),
      fc.record({ sequence: fc.constant(7), file: fc.string(), bytes: count, rawBytes: count }),
    ),
    encode: encodeEntry,
    decode: throwing((value) => decodeEntry({ key: KEY as Uint8Array, value } as KvItem), Error),
    again: 'no',
  }),
  row<Uint8Array, BaseRecord>({
    name: "the record of a volume's base",
    covers: ['protocol/volume-records.ts#decodeBase'],
    kind: 'bytes',
    values: fc.record({
      format: fc.constant(1),
      volumeId: fc.uuid(),
      sequence: count,
      file: fc.string(),
      bytes: count,
    }),
    encode: encodeJson,
    decode: orNull(decodeBase),
    again: 'no',
  }),
  row<string, Route>({
    name: "the route to a volume's primary",
    covers: ['protocol/volumes.ts#decodeRoute'],
    kind: 'text',
    values: fc.record(
      {
        name: fc.stringMatching(/^[a-z0-9]([a-z0-9-]{0,48}[a-z0-9])?$/),
        term: count,
        port: fc.nat(65_535),
        nodeKey: fc.stringMatching(/^[0-9a-f]{64}$/),
        visitor: fc.oneof(
          fc.record({ address: fc.ipV6(), domain: fc.domain() }),
          fc.record({
            address: fc.ipV4(),
            domain: fc.domain(),
            isBehindLogin: fc.constant(true as const),
          }),
          fc.record({ address: fc.ipV4(), s3Port: fc.nat(65_535) }),
        ),
      },
      { requiredKeys: ['name', 'term', 'port', 'nodeKey'] },
    ),
    encode: encodeRoute,
    decode: orNull(decodeRoute),
  }),
]
