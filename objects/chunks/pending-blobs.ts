/**
 * Registers the blobs of this node's uploads in the catalog as *pending*: being written, and not
 * yet part of a file. A busy node registers *spare* ones in advance, so that many uploads share one
 * log operation and need not wait for it.
 */
import { invariant } from '../../base/pure/assert.ts'
import { requireDone } from '../errors.ts'
import { type Host, propose } from '../host.ts'

const SPARES_MAX = 255
/**
 * How long a spare may be used. The leader abandons the pending blobs of a member that has been
 * away for some time, so a spare must expire before that can happen.
 */
const SPARE_MS = 4000
/**
 * Successive ids share this many first digits (see `#newId`). Placement hashes the first eight
 * digits of an id, so four of those stay random.
 */
const PREFIX = { digits: 4, ids: 1024 }

export interface PendingBlob {
  readonly id: string
  /** No chunk may be written before it resolves. */
  readonly begun: Promise<void>
}

interface Batch {
  readonly spares: string[]
  readonly begun: Promise<void>
  readonly endMs: number
  usedCount: number
}

export class PendingBlobs {
  readonly #host: Host
  readonly #writing = new Set<string>()
  #batch: Batch | null = null
  #prefix = ''
  #idCount = 0

  constructor(host: Host) {
    this.#host = host
  }

  /**
   * Whether this node is writing the blob, or may still use it as a spare. Any other pending blob
   * of this node is a leftover. Once this is false for a spare, it stays false.
   */
  has(id: string): boolean {
    return this.#writing.has(id) || this.#spares.includes(id)
  }

  /** Begins a blob, with the given id or a new one. Call `end` when the upload is over. */
  begin(given?: string): PendingBlob {
    const blob = given === undefined ? this.#take() : { id: given, begun: this.#propose(given, []) }
    invariant(!this.#writing.has(blob.id), 'two uploads must not write the same blob')
    this.#writing.add(blob.id)
    return blob
  }

  end(id: string): void {
    this.#writing.delete(id)
  }

  get #spares(): string[] {
    return this.#batch !== null && this.#host.nowMs() < this.#batch.endMs ? this.#batch.spares : []
  }

  /**
   * Takes a spare, or else begins a new batch. That has twice as many spares as were used of the
   * previous batch, or none if the node has been idle.
   */
  #take(): PendingBlob {
    const host = this.#host
    const last = this.#batch
    const spare = this.#spares.pop()
    if (last !== null && spare !== undefined) {
      last.usedCount++
      return { id: spare, begun: last.begun }
    }
    const { awayMs } = host.settings()
    const nowMs = host.nowMs()
    const isBusy = last !== null && nowMs < last.endMs + (last.usedCount > 1 ? SPARE_MS : 0)
    const length = isBusy ? Math.min(SPARES_MAX, 2 * last.usedCount) : 0
    const id = this.#newId()
    const spares = Array.from({ length }, () => this.#newId())
    const begun = this.#propose(id, spares)
    begun.catch(() => spares.splice(0))
    this.#batch = { spares, begun, endMs: nowMs + Math.min(SPARE_MS, awayMs), usedCount: 1 }
    return { id, begun }
  }

  /**
   * The catalog orders the rows of blobs by their ids. With random ones, 200 new files would alter
   * 200 segments of the next restore point or backup, so successive ids share their first digits.
   */
  #newId(): string {
    const id = this.#host.randomId()
    if (this.#idCount++ % PREFIX.ids === 0) this.#prefix = id.slice(0, PREFIX.digits)
    return this.#prefix + id.slice(PREFIX.digits)
  }

  async #propose(blob: string, spares: readonly string[]): Promise<void> {
    const fields = { blob, writer: this.#host.view().self, ...(spares.length > 0 && { spares }) }
    requireDone(await propose(this.#host, { type: 'beginBlob', ...fields }))
  }
}
