/**
 * Begins the blobs of this node's uploads. A busy node begins *spare* ones in advance, so that many
 * uploads share one log operation, and do not wait for it.
 */
import { invariant } from '../../base/pure/assert.ts'
import { SPARE_BLOBS_LEVEL } from '../../node/state/catalog/changes.ts'
import { requireDone } from '../errors.ts'
import { type Host, propose } from '../host.ts'

const SPARES_MAX = 255
/** The leader ends the blobs of a member that is away, so spares last less long than that takes. */
const SPARE_MS = 4000
/** Placement goes by the first eight digits of an id, so four of those stay random. */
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
   * Whether this node writes the blob, or still may. Its other pending blobs are left over. Once
   * this turns false for a spare, it stays false.
   */
  has(id: string): boolean {
    return this.#writing.has(id) || this.#spares.includes(id)
  }

  /** Call `end` afterwards. */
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

  /** A batch has twice as many spares as the one before has served, unless that was long ago. */
  #take(): PendingBlob {
    const host = this.#host
    const last = this.#batch
    const spare = this.#spares.pop()
    if (last !== null && spare !== undefined) {
      last.usedCount++
      return { id: spare, begun: last.begun }
    }
    const { featureLevel, awayMs } = host.settings()
    const nowMs = host.nowMs()
    const isBusy = last !== null && nowMs < last.endMs + (last.usedCount > 1 ? SPARE_MS : 0)
    const length =
      isBusy && featureLevel >= SPARE_BLOBS_LEVEL ? Math.min(SPARES_MAX, 2 * last.usedCount) : 0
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
