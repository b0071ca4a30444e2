/**
 * One seeded run of the packs of one node. Writes, reads, deletions and compaction overlap, while
 * the process dies and its disk fills, fails and rots. Besides, a power cut is tried in the middle
 * and at the end of every change of a file.
 */
import { crc32 } from 'node:zlib'
import { chunkName } from '../../../node/state/catalog/records.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { SECTOR_BYTES } from '../../../node/testing/sim-disk.ts'
import { sizeOf } from '../../../objects/chunks/file-parts.ts'
import { type ChunkFile, OwnCopies } from '../../../objects/chunks/own-copies.ts'
import type { ChunkDisk } from '../../../objects/host.ts'
import { BLOCK_BYTES, blockCountOf, INDEX_BLOCKS, scanPack } from '../../../objects/packs/format.ts'
import { Compactor } from '../../../objects/upkeep/compactor.ts'
import { Throttle } from '../../../objects/upkeep/throttle.ts'
import { FakeHost } from '../../unit/objects/fake-host.ts'
import { SimFailure, wrong } from '../failure.ts'
import { absent, CachedFiles, namesIn } from './cached-files.ts'

const store = 'a'.repeat(24)
const ROUNDS = 25
const EIO = Object.assign(new Error('EIO: i/o error'), { code: 'EIO' })

/** The data repeats the name, so that any sector of it can be recognised. */
const dataOf = ({ name, size }: Pick<ChunkFile, 'name' | 'size'>) => Buffer.alloc(size, name)

function checkErased(files: Map<string, Uint8Array>, isKnown: (name: string) => boolean): void {
  const bytes = Buffer.concat([...files.values()])
  for (let at = 0; at < bytes.length; at += SECTOR_BYTES) {
    const name =
      bytes[at + 32] &&
      /[0-9a-f]{24}-[0-9a-f]{4}/.exec(bytes.toString('latin1', at + 32, at + 90))?.[0]
    if (name && !isKnown(name)) wrong('erasure', `the data of ${name} stays on the disk`)
  }
}

/** A restarted node must find each live chunk, and must erase all data that it does not list. */
async function checkRecovery({ shown }: CachedFiles, live: readonly ChunkFile[]): Promise<void> {
  const host = new FakeHost()
  for (const [path, bytes] of shown) host.files.set(path, bytes)
  const own = new OwnCopies(host)
  const writer = await own.packsOf(store).loaded()
  const { table } = writer.reader
  for (const pack of table.packs) if (!writer.isSettled(pack)) await writer.settle(pack)
  for (const file of live)
    await own.read(file).catch(({ message }) => wrong('last-copy', `after a power cut: ${message}`))
  const listed = new Set(table.packs.flatMap(({ places }) => places.map(({ name }) => name)))
  checkErased(host.files, (name) => listed.has(name))
}

class PackWorld {
  readonly counts = new Map<string, number>()
  readonly #dice: Dice
  /** The chunks that were acknowledged, and neither deleted nor damaged since. */
  readonly #live = new Map<string, ChunkFile>()
  readonly #unacknowledged = new Map<string, ChunkFile>()
  readonly #cuts: { files: CachedFiles; live: ChunkFile[] }[] = []
  #files = new CachedFiles()
  #faults = { capacity: Infinity, deathPpm: 0, errorPpm: 0 }
  #badSector: { path: string; at: number } | null = null
  #nowMs = 0

  constructor(seed: number) {
    this.#dice = new Dice(seed)
  }

  async run(): Promise<void> {
    const dice = this.#dice
    let node = this.#start()
    for (let round = 0; round < ROUNDS; round++) {
      this.#faults = {
        capacity: dice.below(4) === 0 ? this.#usedBytes + BLOCK_BYTES * dice.below(9) : Infinity,
        deathPpm: dice.pick([0, 0, 60_000]),
        errorPpm: dice.pick([0, 0, 0, 100_000]),
      }
      if ((await Promise.race([this.#round(node), node.died])) !== 'died') continue
      if (dice.below(2) === 0) this.#files = this.#files.afterPowerCut(dice)
      this.#rot()
      node = this.#start()
    }
    this.#faults = { capacity: Infinity, deathPpm: 0, errorPpm: 0 }
    this.#badSector = null
    node = this.#start()
    await this.#sweep(node.own)
    for (let left = 4; left > 0; left--, this.#nowMs += 6000)
      await node.compactor.run({ id: store })
    this.#checkRest()
    this.#cut()
    for (const { files, live } of this.#cuts) await checkRecovery(files, live)
  }

  get #usedBytes(): number {
    return sizeOf([...this.#files.shown.values()])
  }

  async #round({ own, compactor }: { own: OwnCopies; compactor: Compactor }): Promise<void> {
    const dice = this.#dice
    this.#nowMs += dice.pick([1000, 6000])
    await this.#sweep(own)
    const chosen = dice.shuffle([...this.#live.values()]).slice(0, dice.below(9))
    const fresh = Array.from({ length: dice.below(6) }, () => {
      // Few prefixes make the names share their chains in the table.
      const name = chunkName(dice.pick(['0000', 'ffff']) + dice.hex(20), dice.pick([0, 65_535]))
      const size = dice.pick([1, 4064, 4065, dice.between(100, 12_000)])
      return { store, name, size, crc: crc32(dataOf({ name, size })) }
    })
    const write = async (file: ChunkFile) => {
      if (!this.#live.has(file.name)) this.#unacknowledged.set(file.name, file)
      if ((await own.write(file, dataOf(file)).catch(() => null)) === null) return
      this.#unacknowledged.delete(file.name)
      this.#live.set(file.name, file)
    }
    const read = (file: ChunkFile) =>
      own.read(file).catch(({ message }) => this.#badSector ?? wrong('download', message))
    const remove = async (file: ChunkFile) => {
      this.#live.delete(file.name)
      await own.remove(file).catch(() => {})
    }
    await Promise.all([
      compactor.run({ id: store }),
      ...fresh.map((file) => this.#dawdle(300).then(() => write(file))),
      ...chosen.map(async (file) => {
        await this.#dawdle(1000)
        await dice.pick([remove, remove, read, read, write])(file)
      }),
    ])
  }

  /** Like a full pass of repair, it lists the whole copies that it finds, and deletes the rest. */
  async #sweep(own: OwnCopies): Promise<void> {
    await own.disk.examine()
    const { table } = (await own.packsOf(store).refreshed()).reader
    for (const name of ['00', 'ff'].flatMap((shard) => table.namesIn(shard))) {
      if (this.#live.has(name)) continue
      const file = !table.find(name)?.pack.isDoubted && this.#unacknowledged.get(name)
      this.#unacknowledged.delete(name)
      if (file && (await own.read(file).catch(() => null))) this.#live.set(name, file)
      else await own.remove({ store, name }).catch(() => {})
    }
  }

  /** Damages an index or one record, or makes a sector unreadable until the next start. */
  #rot(): void {
    const dice = this.#dice
    const { shown } = this.#files
    this.#badSector = null
    if (shown.size === 0 || dice.below(2) === 0) return
    const [path, bytes] = dice.pick([...shown])
    const block = dice.below(bytes.length / BLOCK_BYTES)
    const at = block * BLOCK_BYTES
    if (dice.below(2) === 0) {
      this.#count('a sector is unreadable')
      this.#badSector = { path, at }
      return
    }
    for (const one of scanPack(path.slice(-24), bytes).records)
      if (block >= one.block && block < one.block + blockCountOf(one.size))
        this.#live.delete(one.name)
    const from = at + dice.below(40)
    shown.set(path, Buffer.from(bytes).fill(0xa5, from, from + 1))
    this.#count('a block is damaged')
  }

  #checkRest(): void {
    checkErased(this.#files.shown, (name) => this.#live.has(name))
    const blocks = [...this.#live.values()].reduce((sum, { size }) => sum + blockCountOf(size), 0)
    if (this.#usedBytes > (1.25 * blocks + INDEX_BLOCKS) * BLOCK_BYTES)
      wrong('space', `${blocks} blocks take ${this.#usedBytes} bytes`)
  }

  #start() {
    const dice = this.#dice
    let isDead = false
    let die = () => {}
    const died = new Promise<'died'>((resolve) => {
      die = () => resolve('died')
    })
    const boundary = async () => {
      await this.#dawdle(60)
      isDead ||= dice.chance(this.#faults.deathPpm)
      if (isDead) await new Promise(die)
    }
    const change = async (path: string, growth: number, apply: () => void) => {
      await boundary()
      if (isDead) await boundary()
      if (growth > 0 && this.#usedBytes + growth > this.#faults.capacity) {
        this.#count('the disk is full')
        throw new Error('ENOSPC: the simulated disk is full')
      }
      apply()
      this.#cut()
      await boundary()
      if (dice.chance(this.#faults.errorPpm)) throw EIO
      if (this.#files.shown.has(path)) this.#files.sync(path)
      this.#cut()
    }
    const disk: Partial<ChunkDisk> = {
      write: async (path, pieces) => {
        const bytes = Buffer.concat(pieces)
        if (!path.endsWith('probe'))
          await change(path, bytes.length, () => this.#files.set(path, bytes))
      },
      edit: (path, edit) => {
        if (edit.claim === 'all') this.#count('records are moved')
        const growth = edit.claim ? sizeOf(edit.writes.flatMap(({ pieces }) => pieces)) : 0
        return change(path, growth, () => this.#files.edit(path, edit))
      },
      remove: (path) => change(path, 0, () => this.#files.set(path)),
      list: async (folder) => namesIn(this.#files.shown.keys(), folder).sort(),
      read: async (path, { start, end } = { start: 0, end: 0 }) => {
        if (path.endsWith('probe')) return new Uint8Array(1)
        await this.#dawdle(dice.pick([10, 1000]))
        const bad = this.#badSector
        if (bad?.path === path && bad.at >= start && bad.at < end) throw EIO
        return (this.#files.shown.get(path) ?? absent(path)).subarray(start, end)
      },
    }
    const host = Object.assign(new FakeHost(), {
      randomId: () => dice.hex(24),
      nowMs: () => this.#nowMs,
      sleep: async () => {},
    })
    Object.assign(host.disk, disk)
    const own = new OwnCopies(host)
    this.#count('the node starts')
    // The requests of a dead process that need no disk end before the next one starts.
    const ended = died.then((word) => new Promise((resolve) => setImmediate(resolve, word)))
    return { own, compactor: new Compactor(host, own, new Throttle(host)), died: ended }
  }

  #cut(): void {
    this.#count('a power cut is tried')
    this.#cuts.push({
      files: this.#files.afterPowerCut(this.#dice),
      live: [...this.#live.values()],
    })
  }

  #count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1)
  }

  /** Lets other tasks take some steps. */
  async #dawdle(stepsMax: number): Promise<void> {
    for (let left = this.#dice.below(stepsMax); left > 0; left--) await null
  }
}

export async function runPackWorld(seed: number) {
  const world = new PackWorld(seed)
  const failure = await world.run().then(
    () => null,
    (error) =>
      error instanceof SimFailure ? error : new SimFailure('crash', 'exception', error.stack),
  )
  return { failure, counts: world.counts }
}
