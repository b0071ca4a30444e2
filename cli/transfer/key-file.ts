/**
 * Reads the input of `import`, a JSON object for each key (key-lines.ts), as a stream. Refuses
 * input that is damaged or truncated.
 */
import { isUtf8 } from 'node:buffer'
import { type KeyRecord, parseKeyLine, Tally, type Trailer } from '../../backup/export/key-lines.ts'
import { encodingOf } from '../../base/text/decode.ts'
import { MalformedError } from '../../protocol/bytes.ts'
import { CommandError } from '../command.ts'
import { RecordSplitter, type SplitRecord } from './record-splitter.ts'

export interface NumberedKey extends KeyRecord {
  readonly line: number
}

type Chunks = AsyncIterable<Uint8Array>

const EDIT_HINT = 'To import an export that you have edited, remove its first and last line'

/**
 * Yields the keys. Throws CommandError `bad-file`, with the number of the line. An export ends in a
 * trailer with its key count and checksum, so a truncated or edited one is noticed only after its
 * keys were yielded.
 */
export async function* keysIn(chunks: Chunks, name: string): AsyncGenerator<NumberedKey> {
  const splitter = new RecordSplitter()
  /** The export whose header was read, and whose trailer has not come yet. */
  let open: { readonly line: number; readonly tally: Tally } | null = null
  let isEmpty = true
  try {
    for await (const { line, bytes } of recordsOf(asUtf8(chunks), splitter)) {
      if (!isUtf8(bytes))
        throw new MalformedError('the text must be UTF-8 or UTF-16, but has other bytes')
      const text = bytes.toString().trim()
      const parsed = text === '' ? null : parseKeyLine(text)
      isEmpty &&= parsed === null
      if (parsed?.kind === 'key') {
        open?.tally.add(parsed)
        yield Object.assign(parsed, { line })
      } else if (parsed?.kind === 'header') {
        if (open !== null)
          throw new MalformedError(
            `the export of line ${open.line} has no trailer, so its end is missing: export it again`,
          )
        open = { line, tally: new Tally() }
      } else if (parsed?.kind === 'trailer') {
        if (open === null)
          throw new MalformedError(
            'a trailer has no header: the beginning is missing from this export file',
          )
        const change = changeOf(open.tally.finish(), parsed, open.line)
        if (change !== null) throw refusal(name, line, change, EDIT_HINT)
        open = null
      }
    }
  } catch (error) {
    throw error instanceof MalformedError ? refusal(name, splitter.line, error.message) : error
  }
  if (isEmpty) throw refusal(name, 1, 'the input is empty')
  if (open !== null)
    throw refusal(name, splitter.line, 'the export is cut off here, before its trailer')
}

function changeOf(found: Trailer, stated: Trailer, headerLine: number): string | null {
  if (found.count !== stated.count) {
    return `the trailer counts ${stated.count} keys, but there are ${found.count}`
  }
  if (found.sha256 === stated.sha256) return null
  return `the checksum differs: a line between line ${headerLine} and this one was changed`
}

function refusal(
  name: string,
  line: number,
  why: string,
  hint: string | null = null,
): CommandError {
  return new CommandError('bad-file', `${name}, line ${line}: ${why}`, hint)
}

async function* recordsOf(chunks: Chunks, splitter: RecordSplitter): AsyncGenerator<SplitRecord> {
  for await (const chunk of chunks) yield* splitter.push(chunk)
  yield* splitter.end()
}

/**
 * Converts UTF-16 input to UTF-8, because Windows PowerShell saves the output of a command as
 * UTF-16.
 */
async function* asUtf8(chunks: Chunks): Chunks {
  let decoder: InstanceType<typeof TextDecoder> | null | undefined
  const transcode = (chunk?: Uint8Array): Uint8Array => {
    try {
      return Buffer.from(decoder?.decode(chunk, { stream: chunk !== undefined }) ?? '')
    } catch {
      throw new MalformedError('this line or a later one is not valid UTF-16')
    }
  }
  for await (const chunk of chunks) {
    if (decoder === undefined) {
      const encoding = encodingOf(chunk) ?? 'utf-8'
      decoder = encoding === 'utf-8' ? null : new TextDecoder(encoding, { fatal: true })
    }
    yield decoder === null ? chunk : transcode(chunk)
  }
  yield transcode()
}
