/**
 * Makes this machine's disk match the catalog: it fetches the chunks that belong here, deletes the
 * others, and scrubs. A round looks only at chunks that have changed or are not yet in order.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { linesOf } from './copies.js'
import { warn } from './problem.js'

/** Fetching and handing over each give way to the other steps after this time. */
const STEP_MS = 5000
/** So many chunks are sorted in one turn of the event loop, which the node shares. */
const TURN_CHUNKS = 2000
/** A holder verifies at most so much for one question. */
const VERIFY_BYTES = 64 * 1024 * 1024
const VERIFY_CHUNKS = 100

export class Repair {
  #parts
  #copies
  /** Chunks to be sorted into the next two sets. */
  #changed
  /** They belong here, and are absent or unreadable. */
  #wanted = new Set()
  /** They are here, and belong elsewhere or to no file. */
  #spare = new Set()
  /** The stores for which the chunks were sorted. */
  #stores = ''
  #scrubbing

  /**
   * @param {import('./store.js').Parts} parts
   * @param {import('./copies.js').Copies} copies
   */
  constructor(parts, copies) {
    const { db, mirror, chunks, peers } = parts
    this.#parts = parts
    this.#copies = copies
    this.#changed = new Set(chunks.ids)
    chunks.onChunk = (id) => this.#changed.add(id)
    mirror.onChunk = (id) => {
      // The grace period for a reader that has just looked the file up.
      chunks.use(id)
      this.#changed.add(id)
    }
    peers.handle('files/unneeded', async (ids) => {
      await mirror.refresh(db)
      return linesOf(ids)
        .filter((id) => !mirror.needs(id))
        .join('\n')
    })
    // From a random place, or a machine that restarts often would never reach the last chunks.
    this.#scrubbing = chunks.ids
    for (let skip = Math.random() * this.#changed.size; skip >= 1; skip--) this.#scrubbing.next()
  }

  /**
   * The mirror must be fresh. Deleting comes first: fetching may need the room.
   * @param {AbortSignal} signal
   */
  async round(signal) {
    await this.#sort()
    await this.#removeSpare(signal)
    await this.#fetchWanted(signal)
    await this.#scrub()
  }

  /**
   * A node with a full disk cannot follow the log, and so never learns that files were removed.
   * Another machine tells it.
   */
  async roundWithoutCatalog() {
    const { chunks, peers, settings } = this.#parts
    if ((await chunks.roomBytes()) >= 0) return
    const idle = [...chunks.ids].filter((id) => this.#isIdle(id)).join('\n')
    for (const store of peers.reachable.filter((store) => store !== peers.self)) {
      const unneeded = await peers.ask(store, 'files/unneeded', idle).catch(() => null)
      if (unneeded === null) continue
      for (const id of linesOf(unneeded)) await chunks.remove(id, settings.keepMs)
      return
    }
  }

  #isIdle(id) {
    return this.#parts.chunks.idleMs(id) > this.#parts.settings.keepMs
  }

  #belongsHere(id) {
    const { mirror, peers } = this.#parts
    return mirror.needs(id) && this.#copies.holders(id).includes(peers.self)
  }

  async #sort() {
    const { mirror, chunks } = this.#parts
    if (this.#stores !== `${mirror.stores}`) {
      this.#stores = `${mirror.stores}`
      for (const id of mirror.chunks) this.#changed.add(id)
    }
    let count = 0
    for (const id of this.#changed) {
      for (const set of [this.#changed, this.#wanted, this.#spare]) set.delete(id)
      if (this.#belongsHere(id)) {
        if (!chunks.has(id)) this.#wanted.add(id)
      } else if (chunks.isOnDisk(id)) this.#spare.add(id)
      if (++count % TURN_CHUNKS === 0) await nextTurn()
    }
  }

  /**
   * An upload pins its chunks until its name is in the catalog. So a chunk is garbage if it was
   * idle before a refresh, no file needs it after the refresh, and it is still idle.
   */
  async #removeSpare(signal) {
    const { db, mirror, chunks, settings } = this.#parts
    const idle = [...this.#spare].filter((id) => this.#isIdle(id))
    if (idle.length === 0) return
    await mirror.refresh(db)
    for (const id of idle) {
      if (!mirror.needs(id) && !signal.aborted) await chunks.remove(id, settings.keepMs)
    }
    const moved = new Set(idle.filter((id) => mirror.needs(id)))
    const batch = []
    for (const id of inTurns(this.#spare, signal)) {
      if (moved.has(id)) batch.push(id)
      if (batch.length * settings.chunkBytes >= VERIFY_BYTES || batch.length >= VERIFY_CHUNKS) {
        await this.#handOver(batch.splice(0))
      }
    }
    await this.#handOver(batch)
  }

  /** These may be the last good copies, so the holders read theirs before they go. */
  async #handOver(ids) {
    const { chunks, settings } = this.#parts
    for (const id of await this.#onAllHolders(await this.#onAllHolders(ids, 'peek'), 'verify')) {
      if (!this.#belongsHere(id)) await chunks.remove(id, settings.keepMs)
    }
  }

  async #onAllHolders(ids, how) {
    const holders = new Map(ids.map((id) => [id, this.#copies.holders(id)]))
    const found = await this.#copies.locate(ids, how, (id, store) =>
      holders.get(id).includes(store),
    )
    return ids.filter((id) => found.get(id).length >= Math.max(1, holders.get(id).length))
  }

  async #fetchWanted(signal) {
    const { chunks } = this.#parts
    for (const id of inTurns(this.#wanted, signal)) {
      const bytes = await this.#copies
        .fetch(id)
        .catch((error) => warn('a chunk cannot be repaired', error.message))
      // After a failed write the next would fail too, as on a full disk.
      if (bytes && !(await chunks.write(bytes, id).catch(() => false))) return
    }
  }

  /** One chunk a round is compared with its hash. */
  async #scrub() {
    const { chunks } = this.#parts
    let id = this.#scrubbing.next().value
    if (id === undefined) {
      this.#scrubbing = chunks.ids
      id = this.#scrubbing.next().value
    }
    if (id !== undefined) await chunks.read(id).catch(() => {})
  }
}

/**
 * Yields the ids for up to STEP_MS. Each moves to the end of the set, so the next round starts with
 * the others.
 */
function* inTurns(ids, signal) {
  const endMs = performance.now() + STEP_MS
  for (const id of [...ids]) {
    if (signal.aborted || performance.now() > endMs) return
    ids.delete(id)
    ids.add(id)
    yield id
  }
}
