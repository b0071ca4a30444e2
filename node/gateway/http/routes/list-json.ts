/**
 * The JSON of lists in pieces that each take about a millisecond. Joined, they are the text that
 * JSON.stringify makes of the whole.
 */
import { isUtf8 } from 'node:buffer'
import { StringDecoder } from 'node:string_decoder'
import { bytesJson, itemJson } from '../../../../protocol/kv/kv-json.ts'
import type { KvItem, KvList, LeaseList } from '../../../../protocol/protocol.ts'

const PIECE_ITEMS = 256
/**
 * A piece ends once it has this many characters, or PIECE_ITEMS items. A longer value is cut into
 * parts of this many bytes.
 */
const PIECE_LENGTH = 32 * 1024

export function* keyListPieces({ items, more }: KvList, revision: number): Generator<string> {
  yield '{"items":['
  yield* elementPieces(items, itemTexts)
  yield `],"revision":${revision},"more":${more}}`
}

export function* leaseListPieces({ leases, more }: LeaseList): Generator<string> {
  yield '{"leases":['
  yield* elementPieces(leases, (lease) => [JSON.stringify(lease)])
  yield `],"more":${more}}`
}

function* elementPieces<T>(
  elements: readonly T[],
  textsOf: (element: T) => Iterable<string>,
): Generator<string> {
  let piece = ''
  for (const [at, element] of elements.entries()) {
    if (at > 0) piece += ','
    for (const text of textsOf(element)) {
      piece += text
      if (piece.length < PIECE_LENGTH && (at + 1) % PIECE_ITEMS !== 0) continue
      yield piece
      piece = ''
    }
  }
  yield piece
}

function itemTexts(item: KvItem): Iterable<string> {
  return item.value.length <= PIECE_LENGTH ? [JSON.stringify(itemJson(item))] : longItemTexts(item)
}

/** Yields the JSON of `itemJson` in pieces, for an item with a long value. */
function* longItemTexts({ key, value, revision }: KvItem): Generator<string> {
  const isText = isUtf8(value)
  // The decoder keeps back the bytes of an unfinished character, or group of base64, for the next
  // piece.
  const decoder = new StringDecoder(isText ? 'utf8' : 'base64')
  yield JSON.stringify(bytesJson('key', key)).slice(0, -1)
  yield isText ? ',"value":"' : ',"valueBase64":"'
  for (let at = 0; at < value.length; at += PIECE_LENGTH) {
    const bytes = Buffer.from(value.subarray(at, at + PIECE_LENGTH))
    yield JSON.stringify(decoder.write(bytes)).slice(1, -1)
  }
  yield `${decoder.end()}","revision":${revision}}`
}
