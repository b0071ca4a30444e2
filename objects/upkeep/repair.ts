/**
 * Makes this node's disk agree with the catalog. A *pass* compares the two, shard by shard: it
 * deletes the files of unknown blobs, reports lost copies, fetches those that belong here, and
 * gives up those that belong elsewhere. A node only ever adds or removes itself as a holder.
 *
 * Example: n4 joins, and a chunk's targets change from n1 n2 n3 to n1 n2 n4.
 *
 *   step                                          holders        version
 *   n4 fetches the chunk, syncs it, adds itself   n1 n2 n3 n4    1
 *   n3 has n1, n2 and n4 read their copies        n1 n2 n3 n4    1
 *   n3 removes itself, if the version is still 1  n1 n2 n4       2
 *   n3 deletes its file
 *
 * The version keeps two nodes from each relying on the other's copy. It also voids an earlier
 * change of n3 that timed out and arrives late. For that reason a node lists a good copy that it
 * finds even if it then gives it up.
 */
import { InvariantError, invariant } from '../../base/pure/assert.ts'
import { mark } from '../../base/pure/marks.ts'
import { blobOf, type Chunk, isChunkName, KEYS, type StoreRecord } from '../catalog/records.ts'
import { type ChunkFile, type Copies, pathOf } from '../chunks/copies.ts'
import { copiesWanted, reachableIds, targetsOf } from '../chunks/placement.ts'
import { Semaphore } from '../chunks/semaphore.ts'
import { type ClusterView, type Host, propose } from '../host.ts'
import type { Throttle } from './throttle.ts'

const SHARDS = Array.from({ length: 256 }, (_, shard) => shard.toString(16).padStart(2, '0'))
/** Empty shards need no I/O, so a pass yields to the event loop after this many. */
const TURN_SHARDS = 16
const PAGE_CHUNKS = 500
/** The pause after a pass, for each chunk. It keeps comparing at a few percent of the time. */
const PAUSE_MS_PER_CHUNK = 0.1
/**
 * A pass runs after this time even if nothing is known to have changed, to notice deleted files.
 */
const QUIET_MS_MAX = 60_000

/** A chunk with all that a decision about it depends on, read at one moment. */
interface Situation extends ClusterView {
  readonly store: StoreRecord
  readonly chunk: Chunk & ChunkFile
  readonly targets: readonly number[]
}

export class Repair {
  readonly #host: Host
  readonly #copies: Copies
  readonly #throttle: Throttle
  readonly #workers = new Semaphore(4)
  /** The state of the cluster when the last pass began, or '' if that pass left work undone. */
  #seen = ''
  #seenMs = 0

  constructor(host: Host, copies: Copies, throttle: Throttle) {
    this.#host = host
    this.#copies = copies
    this.#throttle = throttle
  }

  /** Runs a pass if one is due. Calls must not overlap. */
  async run(store: StoreRecord): Promise<void> {
    const host = this.#host
    const { suspects, writeCount } = this.#copies
    const state = JSON.stringify([
      store,
      host.view(),
      writeCount,
      await host.read((catalog) => catalog.counter(KEYS.chunkChanges)),
    ])
    if (state === this.#seen && suspects.size === 0 && host.nowMs() < this.#seenMs + QUIET_MS_MAX)
      return
    await host.catchUp()
    const folders = new Set(await host.disk.list(store.id))
    this.#seen = state
    this.#seenMs = host.nowMs()
    let count = 0
    for (const [at, shard] of SHARDS.entries()) {
      if ((at + 1) % TURN_SHARDS === 0) await host.sleep(0)
      await this.#tendAll([...suspects])
      // The copies in a folder that cannot be listed are checked one by one.
      const files = folders.has(shard)
        ? await host.disk.list(`${store.id}/${shard}`).catch(this.#failed)
        : []
      count += await this.#compare(store, shard, new Set(files?.filter(isChunkName)))
    }
    this.#copies.isCompared = true
    await host.sleep(count * PAUSE_MS_PER_CHUNK)
  }

  readonly #failed = (error: Error): undefined => {
    if (error instanceof InvariantError) throw error
    this.#seen = ''
    this.#host.warn('repair will try again', error.message)
  }

  /** Returns the number of the shard's chunks. */
  async #compare({ id }: StoreRecord, shard: string, files: Set<string>): Promise<number> {
    const host = this.#host
    let count = 0
    for (let after = ''; ; ) {
      const { page, store } = await host.read((catalog) => ({
        page: catalog.chunks(shard, after, PAGE_CHUNKS),
        store: catalog.store as StoreRecord,
      }))
      if (page.length === 0) break
      const { self, members } = host.view()
      const needsWork = (chunk: Chunk): boolean => {
        const targets = targetsOf(chunk, members, store)
        const hasFile = files.has(chunk.name)
        if (!chunk.holders.includes(self)) return hasFile || targets.includes(self)
        return !hasFile || isSurplus({ chunk, targets, store, self, members })
      }
      await this.#tendAll(
        page.filter(needsWork).map(({ name }) => name),
        files,
      )
      for (const { name } of page) files.delete(name)
      count += page.length
      after = (page.at(-1) as Chunk).name
      await host.sleep(0)
    }
    await this.#removeUnknown(id, [...files]).catch(this.#failed)
    return count
  }

  async #removeUnknown(store: string, names: readonly string[]): Promise<void> {
    const host = this.#host
    if (names.length === 0) return
    // A blob is pending before its first file exists. So a catalog that is newer than the list of
    // files knows every file that is in use.
    await host.catchUp()
    for (const name of names) {
      const isUnknown = await host.read(
        (catalog) => !catalog.knowsChunk(name) && catalog.store?.isHeld === false,
      )
      if (!isUnknown) continue
      mark('repair: the file of an unknown blob is deleted')
      await host.disk.remove(pathOf({ store, name }))
    }
  }

  async #tendAll(names: readonly string[], files?: ReadonlySet<string>): Promise<void> {
    await Promise.all(
      names.map((name) =>
        this.#workers.run(() => this.#tend(name, files?.has(name) ?? true)).catch(this.#failed),
      ),
    )
  }

  /**
   * Takes one step for a chunk. A step that changes the catalog causes another pass, which takes
   * the next.
   */
  async #tend(name: string, mayHaveFile: boolean): Promise<void> {
    const copies = this.#copies
    const situation = await this.#situationOf(name)
    if (situation === null) return void copies.suspects.delete(name)
    const { chunk, self, members, targets } = situation
    const isListed = chunk.holders.includes(self)
    const mayFetch =
      targets.includes(self) &&
      reachableIds(members).some((one) => one !== self && chunk.holders.includes(one))
    if (!isListed && !mayHaveFile && !mayFetch) return
    if (mayHaveFile || !isListed) await this.#throttle.take(chunk.size)
    const isGood = await copies.verify(self, chunk)
    if (isGood !== isListed) {
      if (isGood) mark('repair: an unlisted copy is found')
      else mark('repair: a lost copy is reported')
      if (!(await this.#list(situation, isGood))) return
    } else if (!isGood && mayFetch) {
      mark('repair: a missing copy is fetched')
      await copies.write(self, chunk, await copies.fetch(chunk, { start: 0, end: chunk.size }))
      await this.#list(situation, true)
    } else if (isSurplus(situation)) await this.#giveUp(situation)
    copies.suspects.delete(name)
  }

  async #giveUp(situation: Situation): Promise<void> {
    const { chunk, targets, self, members, store } = situation
    invariant(!store.isHeld, 'no copy may be given up while collection is held')
    invariant(
      targets.filter((one) => one !== self && chunk.holders.includes(one)).length >=
        copiesWanted(members, chunk.isOfApp),
      'a copy may be given up only if all wanted copies are listed on other members',
    )
    const verified = await Promise.all(targets.map((member) => this.#copies.verify(member, chunk)))
    if (!verified.every(Boolean)) {
      mark('repair: a surplus copy stays because a target cannot read its own')
      this.#seen = ''
    } else if (await this.#list(situation, false)) {
      mark('repair: a surplus copy is deleted')
      await this.#host.disk.remove(pathOf(chunk))
    }
  }

  /**
   * Adds this node to the holders or removes it, and drops former members. Returns false if the
   * holders have changed meanwhile.
   */
  async #list({ chunk, self, members }: Situation, isHolder: boolean): Promise<boolean> {
    const holders = members
      .map(({ memberId }) => memberId)
      .filter((one) => (one === self ? isHolder : chunk.holders.includes(one)))
    const outcome = await propose(this.#host, {
      type: 'setHolders',
      chunk: chunk.name,
      version: chunk.version,
      holders,
    })
    if (outcome === 'outdated') mark('repair: a change of holders is outdated')
    return outcome === 'done'
  }

  /** Returns null for a chunk that no object or part needs. */
  #situationOf(name: string): Promise<Situation | null> {
    return this.#host.read((catalog) => {
      const [chunk, store, view] = [catalog.chunk(name), catalog.store, this.#host.view()]
      if (chunk === null || store === null || catalog.has(KEYS.garbage(blobOf(name)))) return null
      return {
        ...view,
        store,
        chunk: { ...chunk, store: store.id },
        targets: targetsOf(chunk, view.members, store),
      }
    })
  }
}

/** Whether all wanted copies are listed on other members that this node reaches. */
function isSurplus({
  chunk,
  targets,
  store,
  self,
  members,
}: Omit<Situation, 'chunk' | 'isLeader'> & { readonly chunk: Chunk }): boolean {
  if (
    store.isHeld ||
    targets.includes(self) ||
    targets.length < copiesWanted(members, chunk.isOfApp)
  )
    return false
  const reachable = reachableIds(members)
  return targets.every((one) => chunk.holders.includes(one) && reachable.includes(one))
}
