/**
 * Runs inside workerd, and refuses a call of `env.kv` that no node would accept. The host serves
 * all functions on one thread, so it must not have to decode such a call first.
 */
import { PutManyError, RaftError } from '../../../protocol/errors.ts'
import { toBytes } from '../../../protocol/kv/transaction.ts'
import { MESSAGE_BYTES_MAX, STEPS_MAX } from '../../../protocol/request-limits.ts'
import { VALUE_BYTES_MAX } from '../../bindings/kv-values.ts'
import { type Method, OPTIONS_AT } from '../bindings/call-messages.ts'

/** This is enough for the three lists of the longest transaction, with options in each step. */
const VALUES_MAX = 3 * STEPS_MAX.ceiling * 8
/** Shorter texts count only as values, because words such as `put` are not sent to the node. */
const WORD_CHARS_MAX = 16
const ENCODER = new TextEncoder()

class Size {
  #bytes = 0
  #values = 0
  #largest = 0

  get fits(): boolean {
    return this.excess === null
  }

  get excess(): string | null {
    if (this.#largest > VALUE_BYTES_MAX)
      return `by default a value may have 1.5 MiB and a key 4 KiB, and --max-value allows at most ${VALUE_BYTES_MAX} bytes, but one has at least ${this.#largest}`
    if (this.#bytes > MESSAGE_BYTES_MAX)
      return `a request may have at most ${MESSAGE_BYTES_MAX} bytes (8 MiB), but has at least ${this.#bytes}`
    if (this.#values <= VALUES_MAX) return null
    return `a request may have at most ${VALUES_MAX} fields and elements, but has more`
  }

  /** It stops counting at the limit. */
  add(value: unknown): this {
    this.#values++
    if (typeof value === 'string') this.#addText(value)
    else if (value instanceof Uint8Array) this.#addBytes(value.length)
    else if (ArrayBuffer.isView(value)) this.#values += value.byteLength
    else if (Array.isArray(value))
      for (let at = 0; at < value.length && this.fits;) this.add(value[at++])
    else if (value instanceof Error) this.#addText(`${value.message}`)
    else if (typeof value === 'object' && value !== null) {
      for (const [name, field] of Object.entries(value))
        if (this.fits) this.add(field).#addText(name)
    }
    return this
  }

  #addText(text: string): void {
    if (text.length > VALUE_BYTES_MAX) this.#addBytes(text.length)
    else if (text.length > WORD_CHARS_MAX) this.#addBytes(ENCODER.encode(text).length)
  }

  #addBytes(bytes: number): void {
    this.#bytes += bytes
    this.#largest = Math.max(this.#largest, bytes)
  }
}

/** Throws as the client would: a TypeError for an object in place of bytes, or else `too-large`. */
export function requireSmall(method: Method, args: unknown[]): void {
  const message = new Size().add(args).excess
  if (message === null) return
  const large = args.slice(0, OPTIONS_AT[method]).find((one) => !new Size().add(one).fits)
  if (large !== undefined && method !== 'txn' && method !== 'putMany') requireBytes(large)
  throw new RaftError({ code: 'too-large', message, retriable: false, maybeApplied: false })
}

function requireBytes(value: unknown): void {
  if (typeof value !== 'string') toBytes(value as Uint8Array)
}

/** The writes of `putMany` are separate requests, so a large list goes to the host in parts. */
export async function putInParts(
  items: unknown,
  put: (part: unknown) => Promise<unknown>,
): Promise<unknown> {
  if (!Array.isArray(items) || new Size().add(items).add(items).fits) return put(items)
  const parts: unknown[][] = [[]]
  let size = new Size()
  for (const item of items) {
    requireBytes(item.key)
    requireBytes(item.value)
    // Each item is counted twice, to leave a margin for the options of the call.
    if (size.add(item).add(item).fits) parts.at(-1)?.push(item)
    else {
      size = new Size().add(item).add(item)
      parts.push([item])
    }
  }
  const answers: unknown[] = []
  for (const part of parts) {
    const failed = (error: Partial<PutManyError>): unknown =>
      error.code === undefined ? Promise.reject(error) : (error.results ?? part.map(() => error))
    answers.push(await put(part).catch(failed))
  }
  const results = (answers.flat() as PutManyError['results']).map((one) =>
    'code' in one ? new RaftError(one) : one,
  )
  if (results.some((one) => 'code' in one)) throw new PutManyError(results)
  return results
}
