/** Tells from the catalog's counters whether repair advances, and how fast. Pure. */
import type { ObjectsStatus } from '../../protocol/status.ts'

/**
 * The rate is averaged over this time. If repair makes no copy for this long, it has stalled: even
 * on a link of 0.3 Mbit/s, a chunk takes only half as long.
 */
const WINDOW_MS = 120_000

interface Sample {
  readonly atMs: number
  /** The total by which the missing bytes had fallen until this sample. */
  readonly doneBytes: number
  readonly oneCopyBytes: number
}

export class RepairProgress {
  #samples: Sample[] = []
  #bytesLeft = 0
  #members = ''

  /**
   * Call it every few seconds, with the size of all copies that are missing, and that of the chunks
   * that have only one.
   */
  note(atMs: number, bytesLeft: number, oneCopyBytes = 0): void {
    const doneBytes =
      (this.#samples.at(-1)?.doneBytes ?? 0) + Math.max(0, this.#bytesLeft - bytesLeft)
    this.#bytesLeft = bytesLeft
    if (bytesLeft === 0) this.#samples = []
    else this.#samples.push({ atMs, doneBytes, oneCopyBytes })
    while (atMs - (this.#samples[1]?.atMs ?? atMs) >= WINDOW_MS) this.#samples.shift()
  }

  /** Starts anew when a member has come or gone, because the earlier rate then predicts nothing. */
  among(members: readonly { readonly memberId: number; readonly isReachable: boolean }[]): void {
    const present = members.map(({ memberId, isReachable }) => `${memberId} ${isReachable}`).join()
    if (present !== this.#members) this.#samples = []
    this.#members = present
  }

  /** Undefined unless copies are missing, and repair advances or has only just begun. */
  get status(): ObjectsStatus['repair'] {
    const first = this.#samples[0]
    const last = this.#samples.at(-1)
    if (first === undefined || last === undefined) return undefined
    const bytes = last.doneBytes - first.doneBytes
    const ms = last.atMs - first.atMs
    if (ms >= WINDOW_MS && (bytes === 0 || this.#leavesOneCopy)) return undefined
    return { bytesLeft: this.#bytesLeft, bytesPerSecond: bytes && Math.ceil((1000 * bytes) / ms) }
  }

  /**
   * Whether the data with only one copy has never shrunk in the window. Each upload gets its third
   * copy a moment late, so a busy cluster always makes some copies. Those must not count as
   * progress while the chunks with one copy get no second.
   */
  get #leavesOneCopy(): boolean {
    return this.#samples.every(
      ({ oneCopyBytes }, at, all) => oneCopyBytes >= (all[at - 1]?.oneCopyBytes ?? 1),
    )
  }
}
