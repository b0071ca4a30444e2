/**
 * Parses one HTTP/1.1 answer to a GET (RFC 9112, 6.3). Its only peer is workerd, so it refuses
 * whatever is unusual. Trailers are dropped.
 */
import { MalformedError } from '../../protocol/bytes.ts'
import { HEAD_BYTES_MAX } from './http-server.ts'
import type { Head } from './pass-back.ts'

export interface AnswerEvents {
  head(head: Head): void
  /** `bytes` is a view of what was pushed. */
  piece(bytes: Buffer): void
}

type State = 'head' | 'body' | 'size' | 'chunk' | 'chunk-end' | 'trailer' | 'complete'

const LINE_END = Buffer.from('\r\n')
const HEAD_END = Buffer.from('\r\n\r\n')
const STATUS_LINE = /^HTTP\/1\.1 ([1-9]\d\d)(?: (.*))?$/
const HEADER_LINE = /^([^\s:]+):[ \t]*(.*)$/

export class AnswerParser {
  /** Whether the connection may carry another request once the answer is complete. */
  keepsAlive = true
  readonly #events: AnswerEvents
  #state: State = 'head'
  /** The bytes that the body or the chunk still lacks. */
  #left = 0
  /** The start of a head or a line whose end has not arrived. */
  #begun: Buffer | null = null

  constructor(events: AnswerEvents) {
    this.#events = events
  }

  get isComplete(): boolean {
    return this.#state === 'complete'
  }

  /** Throws if the answer is malformed, and must not be called again then. */
  push(received: Buffer): void {
    const bytes = this.#begun === null ? received : Buffer.concat([this.#begun, received])
    this.#begun = null
    let at = 0
    while (at < bytes.length && !this.isComplete) {
      at = this.#left > 0 ? this.#readData(bytes, at) : this.#readText(bytes, at)
    }
    if (at < bytes.length) this.keepsAlive = false
  }

  #readData(bytes: Buffer, at: number): number {
    const piece = bytes.subarray(at, at + this.#left)
    this.#left -= piece.length
    if (this.#left === 0) this.#state = this.#state === 'body' ? 'complete' : 'chunk-end'
    this.#events.piece(piece)
    return at + piece.length
  }

  #readText(bytes: Buffer, at: number): number {
    const mark = this.#state === 'head' ? HEAD_END : LINE_END
    const end = bytes.indexOf(mark, at)
    if ((end === -1 ? bytes.length : end + mark.length) - at > HEAD_BYTES_MAX) {
      throw Object.assign(malformed(`a head of at most ${HEAD_BYTES_MAX} bytes`, 'more'), {
        code: 'HPE_HEADER_OVERFLOW',
      })
    }
    if (end === -1) {
      this.#begun = bytes.subarray(at)
      return bytes.length
    }
    this.#state = this.#stateAfter(bytes.toString('latin1', at, end))
    return end + mark.length
  }

  #stateAfter(text: string): State {
    if (this.#state === 'head') return this.#readHead(text)
    if (this.#state === 'trailer') return text === '' ? 'complete' : 'trailer'
    if (this.#state === 'chunk-end') {
      if (text !== '') throw malformed('a line end after each chunk', text)
      return 'size'
    }
    this.#left = Number.parseInt(match(/^[\da-f]{1,13}$/i, text, 'the size of a chunk')[0], 16)
    return this.#left === 0 ? 'trailer' : 'chunk'
  }

  #readHead(text: string): State {
    const lines = text.split('\r\n')
    const [, code, statusMessage = ''] = match(STATUS_LINE, lines.shift() ?? '', 'a status line')
    const statusCode = Number(code)
    if (statusCode === 101) throw malformed('a final status', '101')
    if (statusCode < 200) return 'head'
    const rawHeaders: string[] = []
    let framing = ''
    for (const line of lines) {
      const [, name = '', value = ''] = match(HEADER_LINE, line, 'a header')
      rawHeaders.push(name, value)
      const lower = name.toLowerCase()
      if (lower === 'content-length' || lower === 'transfer-encoding')
        framing += `${lower}: ${value};`
      else if (lower === 'connection' && /close/i.test(value)) this.keepsAlive = false
    }
    const state = statusCode === 204 || statusCode === 304 ? 'complete' : this.#beginBody(framing)
    this.#events.head({ statusCode, statusMessage, rawHeaders })
    return state
  }

  /** `framing` holds all headers that delimit the body, so that two of them are refused. */
  #beginBody(framing: string): State {
    if (framing === 'transfer-encoding: chunked;') return 'size'
    this.#left = Number(match(/^content-length: (\d{1,15});$/, framing, 'one length, or chunks')[1])
    return this.#left === 0 ? 'complete' : 'body'
  }
}

function match(pattern: RegExp, text: string, required: string): RegExpExecArray {
  const found = pattern.exec(text)
  if (found === null) throw malformed(required, text)
  return found
}

function malformed(required: string, found: string): Error {
  return new MalformedError(`an answer must have ${required}, but has "${found.slice(0, 100)}"`)
}
