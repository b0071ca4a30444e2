/**
 * Compares the disks with the newest catalog that any node has applied. Each check is a row of "Why
 * nothing is lost" in docs/internals/objects.md.
 */
import type { Member } from '../../../node/raft/types.ts'
import { type Catalog, headOf } from '../../../node/state/catalog/catalog.ts'
import {
  blobOf,
  CHUNK_BYTES,
  type Chunk,
  chunkName,
  KEYS,
  type Part,
} from '../../../node/state/catalog/records.ts'
import type { SimProcess } from '../../../node/testing/sim-machine.ts'
import { pathOf } from '../../../objects/chunks/own-copies.ts'
import { wrong } from '../failure.ts'
import type { SimChunkDisk } from './chunk-disk.ts'

const ALL = Number.POSITIVE_INFINITY

export interface Download {
  readonly node: string
  /** The chunks of the object, once it is open. */
  chunks: readonly string[]
  /** Whether its node was away or removed meanwhile, so that the leader need not wait for it. */
  isExcused: boolean
  /** Whether the process that reads is alive. */
  isRunning(): boolean
}

export class Oracle {
  catalog: Catalog | null = null
  members: readonly Member[] = []
  /** The disks by the names of their machines, without those of removed members. */
  readonly disks = new Map<string, SimChunkDisk>()
  readonly downloads = new Set<Download>()
  /** The chunks that the snapshot of each point names. */
  readonly points = new Map<string, readonly string[]>()
  /** It is true from a restore until the operator agrees. */
  isHeld = false
  #index = 0
  voters: readonly number[] = []
  /** While one member votes, an upload may have one copy. */
  fewestVoters = ALL
  /**
   * The fewest failures of voters that the keys would have survived; 0 once a disk was full or
   * failed.
   */
  #fewestTolerated = ALL
  readonly #count: (what: string) => void

  constructor(count: (what: string) => void) {
    this.#count = count
  }

  /** The chunks that an object, a part or a point needs. */
  get chunks(): (Chunk & { readonly path: string })[] {
    const { catalog } = this
    const store = catalog?.store?.id
    if (catalog === null || store === undefined) return []
    return catalog
      .chunks('', '', ALL)
      .filter(({ name }) => !catalog.has(KEYS.garbage(blobOf(name))))
      .map((chunk) => ({ ...chunk, path: pathOf({ store, name: chunk.name }) }))
  }

  /** The index of that catalog. */
  get index(): number {
    return this.#index
  }

  /** Returns 0 for a machine that is no member. */
  idOf(name: string): number {
    return this.members.find((one) => one.name === name)?.memberId ?? 0
  }

  holdersOf({ holders }: Chunk): string[] {
    return this.members.filter(({ memberId }) => holders.includes(memberId)).map(({ name }) => name)
  }

  /** Call it after each turn of a process. */
  observe({ runtime }: SimProcess): void {
    const replica = runtime?.replica
    if (!replica?.committed || replica.isMidEntry || replica.raft.log.appliedIndex <= this.#index)
      return
    const before = this.members
    this.#index = replica.raft.log.appliedIndex
    this.catalog = replica.keyHistory?.catalog ?? null
    this.members = replica.committed.configuration.members
    const { voters } = replica.committed.configuration
    this.voters = voters
    this.fewestVoters = Math.min(this.fewestVoters, voters.length)
    if (this.members.some((one) => one.isOftenAway && voters.includes(one.memberId)))
      wrong('away', 'a member that is often away has a vote')
    const tolerated =
      this.catalog?.store?.full.length ||
      this.members.some(({ memberId }) => this.catalog?.member(memberId).fault)
        ? 0
        : (voters.length - 1) >> 1
    this.#fewestTolerated = Math.min(this.#fewestTolerated, tolerated)
    for (const { name } of this.isHeld ? [] : before) {
      if (this.idOf(name) !== 0) continue
      this.#count('a member is removed')
      this.disks.delete(name)
      this.checkCopies()
    }
    for (const download of this.downloads) this.checkDownload(download)
  }

  checkDownload(download: Download): void {
    const { catalog } = this
    const id = this.idOf(download.node)
    if (id === 0 || catalog?.store?.away.includes(id)) download.isExcused = true
    const lost = download.chunks.find((name) => !catalog?.has(KEYS.chunk(name)))
    if (lost !== undefined && !download.isExcused && download.isRunning())
      wrong('download', `chunk ${lost} was freed while ${download.node} was reading its object`)
  }

  /** Call it before a node removes a file. */
  checkRemoval(node: string, path: string): void {
    const name = path.slice(path.lastIndexOf('/') + 1)
    const chunk = this.catalog?.chunk(name) ?? null
    if (this.isHeld) wrong('held', `${node} deletes ${name} while collection is held`)
    if (this.catalog?.has(KEYS.pending(blobOf(name))))
      wrong('upload', `${node} deletes ${name}, which belongs to an upload in progress`)
    this.#count(chunk === null ? 'a file is collected' : 'a surplus copy is given up')
    if (chunk === null || !this.disks.has(node)) return
    if (this.holdersOf(chunk).includes(node))
      wrong('holders', `${node} deletes ${name}, but is listed as its holder`)
    const isKept = [...this.disks].some(([other, disk]) => other !== node && disk.hasGood(path))
    if (!isKept && !this.catalog?.has(KEYS.garbage(blobOf(name))))
      wrong('last-copy', `${node} deletes the last good copy of ${name}`)
  }

  /** Checks what must hold for each chunk at all times. */
  checkCopies(): void {
    const { chunks } = this
    for (const [point, names] of this.points) {
      const lost = names.find((name) => !chunks.some((one) => one.name === name))
      if (lost !== undefined && this.catalog?.point(point))
        wrong('point', `${lost} is garbage or unknown, but point ${point} names it`)
    }
    for (const chunk of chunks) {
      const { name, path, version, holders } = chunk
      if (![...this.disks.values()].some((disk) => disk.hasGood(path)))
        wrong('last-copy', `no member has a good copy of ${name}, whose holders are ${holders}`)
      if (version === 0 && holders.length < Math.min(2, this.fewestVoters))
        wrong('majority', `${name} was committed with the holders ${holders}`)
      if (version === 0 && chunk.isOfApp && holders.length <= this.#fewestTolerated)
        wrong('majority', `${name} of an app was committed with the holders ${holders}`)
      for (const holder of this.holdersOf(chunk)) {
        const disk = this.disks.get(holder)
        if (!disk?.has(path))
          wrong('holders', `${holder} is listed as a holder of ${name}, but has no file`)
      }
    }
  }

  /** A member whose removal has failed gets no copies until its mark has ended. */
  get stillLeaving(): string | null {
    const leaving = this.members.find((one) => this.catalog?.store?.leaving.includes(one.memberId))
    return leaving === undefined ? null : `${leaving.name} is marked as leaving`
  }

  /** Names a chunk that a file or a point needs, and whose file is on too few disks. */
  get underReplicated(): string | null {
    const steady = this.#steady
    for (const { name, path } of this.chunks) {
      const having = steady.filter((one) => this.disks.get(one)?.has(path))
      if (having.length < Math.min(3, steady.length)) return `${name} is only on ${having}`
    }
    return null
  }

  get #steady(): string[] {
    return this.members.flatMap(({ name, memberId, isOftenAway }) =>
      isOftenAway || this.catalog?.member(memberId).capacity === 0 ? [] : name,
    )
  }

  /**
   * Returns what background work has still to do, or null if each chunk has exactly its wanted
   * copies and nothing is left over.
   */
  get unsettled(): string | null {
    const { catalog, members, chunks } = this
    if (!catalog?.store) return 'there is no bucket'
    const [pending] = catalog.pendingBlobs()
    if (pending !== undefined) return `blob ${pending.blob} of member ${pending.writer} is pending`
    const [garbage] = catalog.garbage('', 1)
    if (garbage !== undefined) return `blob ${garbage} is garbage`
    const { away, full, leaving } = catalog.store
    const marked = members.find(({ memberId }) => [...away, ...full, ...leaving].includes(memberId))
    if (marked !== undefined) return `${marked.name} has a mark in ${JSON.stringify(catalog.store)}`
    const used = usedChunks(catalog)
    const steady = this.#steady
    for (const chunk of chunks) {
      const holders = this.holdersOf(chunk)
      const blob = blobOf(chunk.name)
      const isOfPoint = catalog.point(blob) || (catalog.kept(blob) && catalog.points().length > 0)
      if (!used.delete(chunk.name) && !isOfPoint) return `no object uses ${chunk.name}`
      const counted = steady.length < 3 ? holders.filter((one) => steady.includes(one)) : holders
      if (
        counted.length !== Math.min(3, steady.length) ||
        counted.some((one) => !steady.includes(one))
      )
        return `${chunk.name} is on ${holders}`
      const bad = holders.find((name) => !this.disks.get(name)?.hasGood(chunk.path))
      if (bad !== undefined) return `${bad} has no good copy of ${chunk.name}`
    }
    for (const name of used)
      wrong('last-copy', `an object uses ${name}, which is garbage or unknown`)
    for (const [name, { copies }] of this.disks) {
      const own = chunks.filter((one) => this.holdersOf(one).includes(name)).map(({ path }) => path)
      const left = copies.find((path) => !own.includes(path) && !path.endsWith('probe'))
      if (left !== undefined) return `${name} has the file ${left} left over`
    }
    return null
  }
}

export function chunksOf(extents: readonly { blob: string; size: number }[]): string[] {
  return extents.flatMap(({ blob, size }) =>
    Array.from({ length: Math.ceil(size / CHUNK_BYTES) }, (_, index) => chunkName(blob, index)),
  )
}

/** Finds the chunks in use from the objects and parts, without the reference counts. */
function usedChunks(catalog: Catalog): Set<string> {
  const objects = catalog.buckets().flatMap(({ name }) => {
    const prefix = KEYS.object(name, '')
    const keys = Array.from(catalog.table.scan(prefix), ({ key }) => key.slice(prefix.length))
    return keys.flatMap((key) => catalog.object(name, key)?.extents ?? [])
  })
  const parts = Array.from(catalog.table.scan(KEYS.parts('')), ({ value }) => headOf<Part>(value))
  return new Set(chunksOf([...objects, ...parts]))
}
