/**
 * Takes one step of repair for a chunk: it reports a lost copy, fetches one that belongs here, or
 * gives up one that belongs elsewhere. A node only ever adds or removes itself as a holder.
 *
 * Example: n4 joins, and a chunk's *targets*, the members that should hold it, change from n1 n2 n3
 * to n1 n2 n4.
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
import { invariant } from '../../base/pure/assert.ts'
import { mark } from '../../base/pure/marks.ts'
import type { Catalog } from '../../node/state/catalog/catalog.ts'
import { blobOf, type Chunk, KEYS } from '../../node/state/catalog/records.ts'
import type { Copies } from '../chunks/copies.ts'
import { type ChunkFile, checked } from '../chunks/own-copies.ts'
import { type Layout, reachableIds } from '../chunks/placement.ts'
import { EXHAUSTED } from '../chunks/watched-disk.ts'
import { type Host, propose } from '../host.ts'
import type { Throttle } from './throttle.ts'

/**
 * What causes the chunk's next step. After `done` or `lost`, it is a change of the chunk's row.
 * After `blocked`, a change of the reachable members does too, and after `again`, a timer.
 */
export type StepResult = 'done' | 'lost' | 'blocked' | 'again'

/** A chunk with all that a decision about it depends on, read at one moment. */
interface Situation {
  readonly layout: Layout
  readonly chunk: Chunk & ChunkFile
  readonly targets: readonly number[]
}

export class RepairStep {
  readonly #host: Host
  readonly #copies: Copies
  readonly #throttle: Throttle
  readonly #layoutIn: (catalog: Catalog) => Layout

  constructor(
    host: Host,
    copies: Copies,
    throttle: Throttle,
    layoutIn: (catalog: Catalog) => Layout,
  ) {
    this.#layoutIn = layoutIn
    this.#host = host
    this.#copies = copies
    this.#throttle = throttle
  }

  /** Whether `take` may have work for the chunk. It touches no disk. */
  isNeeded(chunk: Chunk, layout: Layout): boolean {
    const { suspects, unlisted } = this.#copies.own
    if (suspects.has(chunk.name) || unlisted.has(chunk.name)) return true
    const targets = layout.targetsOf(chunk)
    return chunk.holders.includes(layout.self)
      ? layout.isSurplus(chunk, targets)
      : targets.includes(layout.self)
  }

  /** Calls for the same chunk must not overlap. */
  async take(name: string): Promise<StepResult> {
    const { suspects, unlisted, disk } = this.#copies.own
    if (disk.fault !== null) return 'again'
    const situation = await this.#situationOf(name)
    if (situation === null) return 'done'
    const { chunk, layout, targets } = situation
    if (chunk.holders.includes(layout.self)) {
      if (suspects.has(name) && !(await this.#isGood(chunk))) {
        mark('repair: a lost copy is reported')
        if (await this.#list(situation, false)) suspects.delete(name)
        return 'lost'
      }
      suspects.delete(name)
      return layout.isSurplus(chunk, targets) ? this.#giveUp(situation) : 'done'
    }
    if (unlisted.has(name) && (await this.#isGood(chunk))) {
      mark('repair: an unlisted copy is found')
      await this.#list(situation, true)
      await this.#throttle.take(chunk.size)
      return 'done'
    }
    if (targets.includes(layout.self)) return this.#fetch(situation)
    // Even a damaged file is deleted only when the targets have good copies.
    return unlisted.has(name) && layout.isSurplus(chunk, targets) ? this.#giveUp(situation) : 'done'
  }

  /**
   * Whether this node's copy is intact. Rejects if the read failed because of the whole disk or the
   * process, so that the copies on a failed disk stay listed.
   */
  async #isGood(file: ChunkFile): Promise<boolean> {
    const { own } = this.#copies
    const { generation } = own.disk
    try {
      await own.read(file)
      return true
    } catch (error) {
      await own.disk.examineAnew()
      if (own.disk.generation !== generation || EXHAUSTED.test(`${error}`)) throw error
      const isAbsent = (error as NodeJS.ErrnoException).code === 'ENOENT'
      if (isAbsent && own.unlisted.get(file.name) === 0) own.unlisted.delete(file.name)
      return false
    }
  }

  async #fetch(situation: Situation): Promise<StepResult> {
    const copies = this.#copies
    const { chunk, layout, targets } = situation
    const reachable = reachableIds(layout.members)
    const sources = reachable.filter((one) => chunk.holders.includes(one))
    if (sources.length === 0) return 'blocked'
    if (sources.every((one) => layout.isFar(one))) {
      // One target in this zone fetches the chunk from the other zone, and the rest copy it from
      // there.
      const { zone } = layout.member(layout.self)
      if (
        targets.find((one) => layout.isSound(one) && layout.member(one).zone === zone) !==
        layout.self
      ) {
        mark('repair: a copy waits for another in its zone')
        return 'blocked'
      }
    }
    if (sources.every((one) => layout.isFar(one) || layout.member(one).isDistant)) {
      const senders = await Promise.all(reachable.map((one) => copies.isSending(one, chunk.name)))
      if (senders.includes(true)) return 'again'
    }
    await this.#throttle.take(chunk.size)
    mark('repair: a missing copy is fetched')
    const bytes = await copies.fetch(layout, chunk, { start: 0, end: chunk.size }, true)
    await copies.own.write(chunk, checked(chunk, bytes))
    await this.#list(situation, true)
    return 'done'
  }

  async #giveUp(situation: Situation): Promise<StepResult> {
    const { chunk, targets, layout } = situation
    invariant(!layout.store.isHeld, 'no copy may be given up while collection is held')
    invariant(
      targets.filter((one) => one !== layout.self && chunk.holders.includes(one)).length >=
        layout.copiesWanted(chunk.isOfApp),
      'a copy may be given up only if all wanted copies are listed on other members',
    )
    if (!targets.every((one) => layout.isSound(one))) return 'blocked'
    await this.#throttle.take(chunk.size)
    const verified = await Promise.all(targets.map((member) => this.#copies.verify(member, chunk)))
    if (!verified.every(Boolean)) {
      mark('repair: a surplus copy stays because a target cannot read its own')
      return 'again'
    }
    if (await this.#list(situation, false)) {
      mark('repair: a surplus copy is deleted')
      await this.#copies.own.remove(chunk)
    }
    return 'done'
  }

  /**
   * Adds this node to the holders or removes it, and drops former members. Returns false if the
   * holders have changed meanwhile. Either way this node has applied the newer row afterwards.
   */
  async #list(
    { chunk, layout: { self, members } }: Situation,
    isHolder: boolean,
  ): Promise<boolean> {
    const host = this.#host
    const { name, version } = chunk
    const holders = members
      .map(({ memberId }) => memberId)
      .filter((one) => (one === self ? isHolder : chunk.holders.includes(one)))
    const outcome = await propose(host, { type: 'setHolders', chunk: name, version, holders })
    if (outcome === 'outdated') mark('repair: a change of holders is outdated')
    if (await host.read((catalog) => catalog.chunk(name)?.version === version)) await host.catchUp()
    return outcome === 'done'
  }

  /**
   * Returns null for a chunk that no object or part needs. It also removes the chunk from this
   * node's sets of possibly damaged copies (`suspects`) and of files that the catalog does not list
   * (`unlisted`), if it no longer belongs in them.
   */
  #situationOf(name: string): Promise<Situation | null> {
    const { suspects, unlisted } = this.#copies.own
    return this.#host.read((catalog) => {
      const chunk = catalog.chunk(name)
      const layout = this.#layoutIn(catalog)
      const isListed = chunk?.holders.includes(layout.self)
      const isNeeded = chunk !== null && !catalog.has(KEYS.garbage(blobOf(name)))
      if (isListed) unlisted.delete(name)
      if (!isListed || !isNeeded) suspects.delete(name)
      return isNeeded
        ? { layout, chunk: { ...chunk, store: layout.store.id }, targets: layout.targetsOf(chunk) }
        : null
    })
  }
}
