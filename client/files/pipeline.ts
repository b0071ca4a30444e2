/** The window of pipelined requests that an upload or a download has on its connection. */
import { RaftError } from '../../protocol/errors.ts'
import type { Message } from '../../protocol/objects.ts'
import { askFiles, type FileConnection } from '../file-requests.ts'
import { linkedSignal, NOT_NEEDED } from '../signals.ts'
import { withoutDoubt } from './requests.ts'

/**
 * A file travels in *pieces* of 256 KiB, one per request. This many, 4 MiB, are in flight at most.
 * A node queues up to 32 requests.
 */
const WINDOW = 16
/**
 * The default of `stallMs`. It is longer than other timeouts, because one answer may wait until a
 * few chunks have crossed the slowest link between members.
 */
export const STALL_MS_DEFAULT = 60_000
/** `setTimeout` fires at once with a longer delay. */
const TIMER_MS_MAX = 2 ** 31 - 1

export interface TransferLimits {
  /** An attempt fails after this long without an answer. */
  readonly stallMs?: number | undefined
  /** The most attempts at one transfer. The default is three. */
  readonly attemptsMax?: number
  readonly signal?: AbortSignal | undefined
}

/**
 * The open requests of one attempt. Only the oldest can time out, so a slow link fails no transfer
 * that makes progress.
 */
export class Pipeline {
  readonly #connection: FileConnection
  readonly #stallMs: number
  readonly #open: Promise<Message>[] = []
  readonly #ended: AbortController

  constructor(connection: FileConnection, { stallMs, signal }: TransferLimits) {
    this.#connection = connection
    this.#stallMs = Math.min(stallMs ?? STALL_MS_DEFAULT, TIMER_MS_MAX)
    this.#ended = linkedSignal(signal)
  }

  get length(): number {
    return this.#open.length
  }

  get isFull(): boolean {
    return this.#open.length >= WINDOW
  }

  /** The body is copied before this returns. */
  send(type: 'write' | 'read', body?: Uint8Array): void {
    const options = { timeoutMs: Number.POSITIVE_INFINITY, signal: this.#ended.signal }
    const answer = askFiles(this.#connection, type, {}, { ...options, ...(body && { body }) })
    // This prevents an unhandled rejection. `receive` reports the failure when it reaches this
    // request.
    answer.catch(() => {})
    this.#open.push(answer)
  }

  /** Resolves with the body of the oldest request's answer. */
  async receive(): Promise<Uint8Array> {
    let hasStalled = false
    const timer = setTimeout(() => {
      hasStalled = true
      this.close()
    }, this.#stallMs)
    try {
      return (await (this.#open.shift() as Promise<Message>)).body
    } catch (error) {
      if (!hasStalled) throw withoutDoubt(error)
      const message = `the transfer made no progress in ${this.#stallMs} ms`
      throw new RaftError({ code: 'timeout', message, retriable: true, maybeApplied: false })
    } finally {
      clearTimeout(timer)
    }
  }

  close(): void {
    this.#ended.abort(NOT_NEEDED)
  }
}
