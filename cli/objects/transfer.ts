/**
 * What uploads and downloads share: a window of pipelined requests, and new attempts when a node is
 * lost.
 */
import type { Client } from '../../client/client.ts'
import { askFiles } from '../../client/file-requests.ts'
import type { FileRequests, Message } from '../../protocol/objects.ts'
import { CommandError, failureOf, type Invocation } from '../command.ts'
import { durationOf } from '../connect/with-client.ts'
import { ATTEMPTS_MAX, withoutDoubt } from './requests.ts'

/** This many pieces, 4 MiB, are in flight at most. A node queues up to 32 requests. */
const WINDOW = 16
/**
 * This is longer than other timeouts, because one answer may wait until a few chunks have crossed
 * the slowest link between members.
 */
const STALL_MS_DEFAULT = 60_000
/** The failures after which the same or another node may succeed. */
const TRANSIENT = ['unreachable', 'closing', 'no-leader', 'overloaded', 'timeout']

export function stallMsOf(invocation: Invocation): number {
  return durationOf(invocation, 'timeout') ?? STALL_MS_DEFAULT
}

/**
 * The open requests of one attempt. Only the oldest can time out, so a slow link fails no transfer
 * that makes progress.
 */
export class Pipeline {
  readonly #client: Client
  readonly #stallMs: number
  readonly #open: Promise<Message>[] = []
  readonly #ended = new AbortController()

  constructor(client: Client, stallMs: number) {
    this.#client = client
    this.#stallMs = stallMs
  }

  get length(): number {
    return this.#open.length
  }

  get isFull(): boolean {
    return this.#open.length >= WINDOW
  }

  send(type: 'write' | 'read', body?: Uint8Array): void {
    const options = { timeoutMs: Number.POSITIVE_INFINITY, signal: this.#ended.signal }
    const answer = askFiles(this.#client, type, {}, { ...options, ...(body && { body }) })
    // `receive` reports a failure when its turn comes.
    answer.catch(() => {})
    this.#open.push(answer)
  }

  /** Resolves with the body of the oldest request's answer. */
  async receive(): Promise<Uint8Array> {
    const timer = setTimeout(() => this.close(), this.#stallMs)
    try {
      return (await (this.#open.shift() as Promise<Message>)).body
    } catch (error) {
      if (!this.#ended.signal.aborted) throw withoutDoubt(error)
      throw new CommandError('timeout', `the transfer made no progress in ${this.#stallMs} ms`)
    } finally {
      clearTimeout(timer)
    }
  }

  async commit(md5: string): Promise<FileRequests['commit'][1]> {
    return (await askFiles(this.#client, 'commit', { md5 }, { timeoutMs: this.#stallMs })).head
  }

  close(): void {
    this.#ended.abort()
  }
}

interface Attempts {
  readonly stallMs: number
  readonly mayRepeat: () => boolean
  /**
   * Returns the bytes that a new attempt need not send again. An attempt that has added to them
   * does not count towards the limit.
   */
  readonly kept?: () => number
}

/**
 * Runs `attempt`, and repeats it after a transient failure if `mayRepeat` agrees. A write that may
 * have been applied is never repeated.
 */
export async function withAttempts<T>(
  client: Client,
  { stallMs, mayRepeat, kept = () => 0 }: Attempts,
  attempt: (pipeline: Pipeline) => Promise<T>,
): Promise<T> {
  for (let failures = 0; ; ) {
    const pipeline = new Pipeline(client, stallMs)
    const before = kept()
    try {
      return await attempt(pipeline)
    } catch (error) {
      const { code, maybeApplied } = failureOf(error)
      if (!TRANSIENT.includes(code) || maybeApplied) throw error
      failures = kept() > before ? 1 : failures + 1
      if (failures === ATTEMPTS_MAX || !mayRepeat()) throw unavailable(error)
    } finally {
      pipeline.close()
    }
  }
}

function unavailable(error: unknown): CommandError {
  const { code, message } = failureOf(error)
  const hint = 'No object or file was replaced. See the state of the cluster with: raft-p2p status'
  return Object.assign(new CommandError(code, message, hint), { isUnavailable: true })
}
