/**
 * Writes a caller's change so that it cannot replace what the caller writes after giving it up
 * (rule 65). The state machine refuses a change that was *overtaken*: its row was changed after the
 * catalog version that the change carries, its *fence* (catalog/fences.ts). That also hits a change
 * that is merely concurrent, or whose node lags. So the node raises the fence by a linearizable
 * read, and tries again.
 *
 * A node that was cut off may not know that its caller has gone. So it raises the fence only past a
 * change that it knows to be recent. Example: n1's PUT waits for 5 s, and is overtaken.
 *
 * - The leader was paused. A read that n1 sent meanwhile has just shown the row unchanged, so the
 *   other write is concurrent, and n1 repeats its own.
 * - n1 was cut off, and its first read shows the other write already. Its caller may have made that
 *   one after giving up, so n1's PUT fails.
 */
import { mark } from '../base/pure/marks.ts'
import type { Catalog } from '../node/state/catalog/catalog.ts'
import {
  type Change,
  decodeOutcomes,
  encodeChange,
  type Outcome,
} from '../node/state/catalog/changes.ts'
import { failureOf } from '../node/state/catalog/conditions.ts'
import {
  type FencedChange,
  isFenced,
  isOvertaken,
  isSuperseded,
} from '../node/state/catalog/fences.ts'
import { KEYS } from '../node/state/catalog/records.ts'
import type { Caller, Host } from './host.ts'

/** While an attempt has no outcome, the node makes linearizable reads after these pauses. */
const READ_PAUSE_MS = { first: 100, later: 500 }
/** A change is recent if its row was not known to have changed this long ago. */
const RECENT_MS = 2000
/** Of many concurrent changes of one row that all must be applied, one succeeds in each round. */
const ATTEMPTS_MAX = 100

type Writer = Pick<Caller, 'enclose' | 'hasGivenUp' | 'fenceIfEnded'>

export async function writeFenced(
  host: Host,
  { enclose, hasGivenUp, fenceIfEnded }: Writer,
  change: Change,
  inline?: Uint8Array,
): Promise<Outcome[]> {
  const send = async (sent: Change): Promise<Outcome[]> => {
    const operation = encodeChange(sent, inline)
    return decodeOutcomes(await host.write(enclose?.(operation) ?? operation))
  }
  if (!isFenced(change)) return send(change)
  const fence = new Fence(host, change, await host.read(versionOf), hasGivenUp !== undefined)
  for (let left = ATTEMPTS_MAX; left > 0; left--) {
    const { seen } = fence
    // If the caller still waits after `seen` was read, all its later writes get higher versions, so
    // the fence protects them.
    if (await hasGivenUp?.()) break
    const fixed = fenceIfEnded?.() ?? null
    if (fixed !== null) return send({ ...change, seen: fixed })
    const outcomes = await fence.during(send({ ...change, seen }))
    if (outcomes[0] !== 'overtaken') return outcomes
    const outcome = await fence.review()
    if (outcome !== null) return [outcome]
    if (fence.seen === seen) break
  }
  return ['overtaken']
}

/** The fence of one write. */
class Fence {
  seen: number
  readonly #host: Host
  readonly #change: FencedChange
  readonly #mayGiveUp: boolean
  /** When the row was last known not to be above `seen`. */
  #unchangedMs: number
  /** The version at the first linearizable read. A higher one was committed during the request. */
  #firstRead = Number.POSITIVE_INFINITY

  constructor(host: Host, change: FencedChange, seen: number, mayGiveUp: boolean) {
    this.seen = seen
    this.#host = host
    this.#change = change
    this.#mayGiveUp = mayGiveUp
    this.#unchangedMs = host.nowMs()
  }

  /** Watches the row until the attempt has its outcome. */
  during(attempt: Promise<Outcome[]>): Promise<Outcome[]> {
    if (!this.#mayGiveUp) return attempt
    let isOver = false
    // A read that fails only leaves the node knowing less.
    this.#watch(() => isOver).catch(() => {})
    return attempt.finally(() => (isOver = true))
  }

  /**
   * Returns the outcome of a refused change if it need not be applied. Otherwise it raises the
   * fence if that is safe.
   */
  review(): Promise<Outcome | null> {
    const change = this.#change
    return this.#read((catalog) => {
      if (isSuperseded(catalog, change, this.#firstRead)) {
        mark('fence: a write counts as replaced at once')
        return 'done'
      }
      this.#raiseIfRecent(catalog)
      // A completion is left to the state machine, which first checks that its upload exists.
      if (!('condition' in change) || change.type === 'completeUpload') return null
      return failureOf(change.condition, catalog.summary(change.bucket, change.key))
    })
  }

  async #watch(isOver: () => boolean): Promise<void> {
    for (let pauseMs = READ_PAUSE_MS.first; ; pauseMs = READ_PAUSE_MS.later) {
      await this.#host.sleep(pauseMs)
      if (isOver()) return
      await this.#read((catalog) => {
        // The first read makes up for this node's lag. If later ones raised the fence too, it would
        // follow the caller's next write for as long as this one is delayed.
        if (this.#firstRead === Number.POSITIVE_INFINITY) this.#raiseIfRecent(catalog)
        if (!isOvertaken(catalog, { ...this.#change, seen: this.seen }))
          this.#unchangedMs = this.#host.nowMs()
      })
    }
  }

  #raiseIfRecent(catalog: Catalog): void {
    const nowMs = this.#host.nowMs()
    if (this.#mayGiveUp && nowMs - this.#unchangedMs > RECENT_MS) return
    this.seen = versionOf(catalog)
    this.#unchangedMs = nowMs
  }

  async #read<T>(look: (catalog: Catalog) => T): Promise<T> {
    await this.#host.catchUp()
    return this.#host.read((catalog) => {
      const result = look(catalog)
      this.#firstRead = Math.min(this.#firstRead, versionOf(catalog))
      return result
    })
  }
}

export function versionOf(catalog: Catalog): number {
  return catalog.counter(KEYS.versions).count
}
