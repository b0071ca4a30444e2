/** The decoder of the files that `import` reads. */
import * as fc from 'fast-check'
import { encodeKeyLine, type KeyLine, parseKeyLine } from '../../../backup/export/key-lines.ts'
import { MalformedError } from '../../../protocol/bytes.ts'
import { type AnyRow, row, throwing } from './rows.ts'

const bytes = fc.oneof(
  fc.uint8Array({ minLength: 1 }),
  fc.string({ unit: 'binary', minLength: 1 }).map((text) => new TextEncoder().encode(text)),
)

export const TRANSFER_DECODERS: readonly AnyRow[] = [
  row<string, KeyLine>({
    name: 'a line of an export',
    covers: ['backup/export/key-lines.ts#parseKeyLine', 'protocol/kv/kv-json.ts#readFields'],
    kind: 'text',
    inner: 'json',
    values: fc.oneof(
      fc.constant({ kind: 'header' } as const),
      fc.record({ kind: fc.constant('trailer' as const), count: fc.nat(), sha256: fc.string() }),
      fc.record({
        kind: fc.constant('key' as const),
        key: bytes,
        value: bytes,
        mediaType: fc.string(),
        ttlMs: fc.nat(),
      }),
    ),
    encode: encodeKeyLine,
    decode: throwing(parseKeyLine, MalformedError),
    shown: (line) => ({ ...line }),
  }),
]
