/** A program that changes a volume at random, with a plain model of what the volume must hold. */
import { constants } from 'node:fs'
import { crc32 } from 'node:zlib'
import type { Dice } from '../../../node/testing/dice.ts'
import type { Place } from '../../../volumes/copy/changes.ts'
import { PIECE_BYTES } from '../../../volumes/copy/dirty.ts'
import type { LocalCopy } from '../../../volumes/copy/local-copy.ts'
import { type Inode, isFile, ROOT_ID } from '../../../volumes/copy/tree.ts'
import type { FileSystem } from '../../../volumes/fuse/file-system.ts'
import { seededBytes } from '../../support/seeded-bytes.ts'

const { S_IFDIR, S_IFLNK, S_IFREG } = constants
const BLOCK_BYTES = 16 * 1024
const NAMES = ['a', 'b', 'c', 'd', '\xff\n']
const NOISE = seededBytes(8 * PIECE_BYTES)
const NONE = Buffer.alloc(0)

const keyOf = ({ parent, name }: Place): string => JSON.stringify([parent, name])

/** The model replaces a file's buffer at each change, so a sum stays valid. */
const sums = new WeakMap<Buffer, number>()

function lineOf(key: string, inode: Inode, bytes: Buffer): string {
  const { id, mode, size, links, atimeUs, mtimeUs, ctimeUs, target, uid, gid } = inode
  const attributes = [id, mode, size, links, atimeUs, mtimeUs, ctimeUs, target, uid, gid]
  if (!sums.has(bytes)) sums.set(bytes, crc32(bytes))
  return `${key} ${attributes} has ${bytes.length} bytes with the sum ${sums.get(bytes)}`
}

function* namesIn(folder: Inode): Generator<[string, Inode]> {
  for (const [name, inode] of folder.entries ?? []) {
    yield [keyOf({ parent: folder.id, name }), inode]
    yield* namesIn(inode)
  }
}

const bytesOf = ({ contents }: LocalCopy, inode: Inode): Buffer =>
  isFile(inode) ? contents.read(inode, 0, inode.size) : NONE

/** Returns the copy's state as a text, which is equal for equal states. */
export function stateOf(copy: LocalCopy): string {
  const names = [...namesIn(copy.tree.get(ROOT_ID))]
  const lines = names.map(([key, inode]) => lineOf(key, inode, bytesOf(copy, inode)))
  return [copy.tree.nextId, ...lines.sort()].join('\n')
}

export class RandomProgram {
  readonly #files: FileSystem
  readonly #dice: Dice
  readonly #names = new Map<string, Inode>()
  readonly #bytes = new Map<Inode, Buffer>()
  #lastWrite: readonly [Inode, end: number] | undefined

  constructor(files: FileSystem, dice: Dice) {
    this.#files = files
    this.#dice = dice
    // Some files stay open, and so outlast their last name.
    files.copy.isInUse = (id) => id % 4 === 0
    for (const [key, inode] of namesIn(files.copy.tree.get(ROOT_ID))) {
      this.#names.set(key, inode)
      if (isFile(inode)) this.#bytes.set(inode, bytesOf(files.copy, inode))
    }
  }

  /** As `stateOf`, but names and contents are the model's. Only attributes are the primary's. */
  get state(): string {
    const lines = [...this.#names].map(([key, inode]) =>
      lineOf(key, inode, this.#bytes.get(inode) ?? NONE),
    )
    return [this.#files.copy.tree.nextId, ...lines.sort()].join('\n')
  }

  /** Makes at most one change. */
  step(): void {
    const dice = this.#dice
    const files = [...this.#bytes.keys()].filter(({ id }) => this.#files.copy.tree.inodes.has(id))
    if (files.length < 3 || dice.below(5) === 0) return this.#changeName()
    const [last, lastEnd] = this.#lastWrite ?? []
    const goesOn = files.includes(last as Inode) && dice.below(4) === 0
    const inode = goesOn ? (last as Inode) : dice.pick(files)
    const old = this.#bytes.get(inode) as Buffer
    const border = dice.pick([dice.below(4) * PIECE_BYTES, dice.below(24) * BLOCK_BYTES])
    const at = goesOn
      ? (lastEnd as number)
      : Math.max(0, border + dice.pick([0, 0, -1, 1, -dice.below(3000)]))
    if (dice.below(3) === 0) {
      this.#files.set(inode, { size: at })
      this.#bytes.set(inode, Buffer.concat([old], at))
      return
    }
    const length =
      dice.magnitude(1, dice.pick([6000, 6000, 6000, 5 * PIECE_BYTES])) +
      dice.pick([0, 0, 0, 0, 40_000])
    const bytes = dice.below(8) ? NOISE.subarray(dice.below(PIECE_BYTES)) : Buffer.alloc(length)
    const changed = Buffer.concat([old], Math.max(old.length, at + length))
    bytes.copy(changed, at, 0, length)
    this.#files.write(inode, at, bytes.subarray(0, length))
    this.#bytes.set(inode, changed)
    this.#lastWrite = [inode, (at + length) % (6 * PIECE_BYTES)]
  }

  #changeName(): void {
    const dice = this.#dice
    const from = this.#anyPlace()
    const to = this.#anyPlace()
    const inode = this.#names.get(keyOf(from))
    const replaced = this.#names.get(keyOf(to))
    if (inode === undefined) {
      const type = dice.pick([S_IFREG, S_IFREG, S_IFREG, S_IFREG, S_IFLNK, S_IFDIR])
      const target = type === S_IFLNK ? 'x\xfe' : undefined
      const made = this.#files.create(from, type | 0o644, target, { uid: dice.pick([null, 7]) })
      this.#names.set(keyOf(from), made)
      if (type === S_IFREG) this.#bytes.set(made, NONE)
    } else if (inode.entries?.size || inode === replaced || dice.below(4) === 0) {
      this.#files.set(inode, {
        mode: dice.below(0o10000),
        atimeUs: dice.next(),
        gid: dice.pick([null, 8]),
      })
    } else if (inode.entries !== undefined || replaced?.entries || dice.below(3) === 0) {
      this.#files.remove(from)
      this.#names.delete(keyOf(from))
    } else if (replaced === undefined && dice.below(2) === 0) {
      this.#names.set(keyOf(to), this.#files.link(to, inode.id))
    } else {
      this.#files.rename(from, to)
      this.#names.set(keyOf(to), inode).delete(keyOf(from))
    }
  }

  #anyPlace(): Place {
    const folders = [...this.#names.values()].filter(({ entries }) => entries !== undefined)
    const parent = this.#dice.pick([ROOT_ID, ROOT_ID, ...folders.slice(0, 1).map(({ id }) => id)])
    return { parent, name: this.#dice.pick(NAMES) }
  }
}
