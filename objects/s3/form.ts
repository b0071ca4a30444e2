/**
 * Reads an HTML form as a stream: its fields, and then its file. As in S3, later fields are
 * ignored.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Busboy, type BusboyInstance } from '@fastify/busboy'
import type { Bytes } from '../chunks/transfers.ts'
import { invalid, ObjectError } from '../errors.ts'

/**
 * The limit on everything in a form but its file. It bounds the work that a caller can cause before
 * its signature is checked.
 */
const OTHER_BYTES_MAX = 64 * 1024
const PARTS_MAX = 200
const TYPE_CHARS_MAX = 200
const SLICE_BYTES = { fields: 4096, file: 64 * 1024 }

export interface Form {
  /** The names are in lower case. */
  readonly fields: ReadonlyMap<string, string>
  readonly fileName: string
  /** It throws before its end unless the whole form is well-formed. */
  readonly file: Bytes
}

export async function readForm(contentType: string | undefined, body: Bytes): Promise<Form> {
  const form = { fields: new Map<string, string>(), fileName: '' }
  const file = parse(parserFor(contentType), body, form)
  if ((await file.next()).done) throw invalid('the field file', 'the file to upload', undefined)
  return { ...form, file }
}

function parserFor(contentType = ''): BusboyInstance {
  try {
    if (!/^multipart\/form-data/i.test(contentType) || contentType.length > TYPE_CHARS_MAX)
      throw new Error()
    const isPartAFile = (name?: string): boolean => name?.toLowerCase() === 'file'
    return new Busboy({
      headers: { 'content-type': contentType },
      isPartAFile,
      limits: { files: 1, parts: PARTS_MAX },
    })
  } catch {
    throw invalid(
      'the Content-Type of a form',
      'multipart/form-data with a boundary',
      contentType,
      'InvalidRequest',
    )
  }
}

/**
 * Fills `form`, yields an empty piece when the file begins, and then yields the file's bytes. The
 * parser gets one slice of the body in each event-loop turn. None of its events is awaited, so no
 * input can make this hang.
 */
async function* parse(
  parser: BusboyInstance,
  body: Bytes,
  form: { fields: Map<string, string>; fileName: string },
): AsyncGenerator<Uint8Array> {
  const ready: Uint8Array[] = []
  let problem = ''
  let otherBytes = 0
  let hasBegun = false
  let hasEnded = false
  const fail = (text: string) => (): void => {
    problem ||= text
  }
  const cutOff = fail('a form must end with its boundary, but is cut off or malformed')
  parser.on('error', cutOff)
  parser.on('filesLimit', fail('a form must have one file, but has more'))
  parser.on('partsLimit', fail(`a form may have at most ${PARTS_MAX} fields, but has more`))
  parser.on('field', (given: string | undefined, value) => {
    const name = given?.toLowerCase() ?? ''
    if (!hasBegun)
      form.fields.set(name, form.fields.has(name) ? `${form.fields.get(name)},${value}` : value)
  })
  parser.on('file', (_name, file, fileName: string | undefined) => {
    hasBegun = true
    form.fileName = fileName ?? ''
    ready.push(new Uint8Array(0))
    file.on('error', cutOff).on('end', () => {
      hasEnded = true
    })
    file.on('data', (piece: Buffer) => {
      otherBytes -= piece.length
      // A short piece is copied, because the parser reuses the buffer in which it holds back bytes
      // that may begin a boundary.
      ready.push(piece.length <= TYPE_CHARS_MAX ? Buffer.from(piece) : piece)
    })
  })
  const parsed = async (): Promise<Uint8Array[]> => {
    await nextTurn()
    if (otherBytes > OTHER_BYTES_MAX)
      problem ||= `the fields of a form may have at most ${OTHER_BYTES_MAX} bytes, but have more`
    if (problem !== '') throw new ObjectError('MalformedPOSTRequest', problem)
    return ready.splice(0)
  }
  for await (const piece of body) {
    for (let at = 0; at < piece.length;) {
      const slice = piece.subarray(at, at + SLICE_BYTES[hasBegun ? 'file' : 'fields'])
      at += slice.length
      otherBytes += slice.length
      if (parser.writable) parser.write(slice)
      yield* await parsed()
    }
  }
  // The parser may recognise the closing boundary only at the end of its input.
  parser.end()
  await nextTurn()
  if (hasBegun && !hasEnded) cutOff()
  yield* await parsed()
}
