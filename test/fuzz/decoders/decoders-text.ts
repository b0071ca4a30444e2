/** The decoders of text files and of the JSON that people write. */
import * as fc from 'fast-check'
import * as assert from 'uvu/assert'
import { UsageError } from '../../../base/command-error.ts'
import { decodeText } from '../../../base/text/decode.ts'
import { parseJsonText } from '../../../base/text/json-text.ts'
import { type AnyRow, row, throwing } from './rows.ts'

export const TEXT_DECODERS: readonly AnyRow[] = [
  row<Uint8Array, string>({
    name: 'text in a file',
    covers: ['base/text/decode.ts#decodeText'],
    kind: 'bytes',
    values: fc.string({ unit: 'grapheme' }),
    encode: (text) => new TextEncoder().encode(text),
    decode: throwing((bytes) => decodeText(bytes, 'file'), UsageError),
    sound: (text) => assert.not.match(text, /^\ufeff|\0|\p{Surrogate}/u),
  }),
  row<string, unknown>({
    name: 'JSON that people write',
    covers: ['base/text/json-text.ts#parseJsonText'],
    kind: 'text',
    inner: 'json',
    values: fc.jsonValue({ maxDepth: 3, stringUnit: 'grapheme' }),
    encode: (value) => JSON.stringify(value),
    decode: throwing((text) => parseJsonText(text, 'file'), UsageError),
    shown: (value) => JSON.stringify(value),
  }),
]
