/**
 * Writes the chunks of a backup or a snapshot file into the folder of a node that does not run yet.
 *
 * Small chunks go into *packs*, files that hold many of them (docs/internals/packs.md).
 */
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { crc32 } from 'node:zlib'
import { nullIfAbsent } from '../../base/files/absent.ts'
import { isDiskFull } from '../../base/files/disk-full.ts'
import { inheritOwner } from '../../base/files/owner.ts'
import { inParallel } from '../../base/in-parallel.ts'
import { PARALLEL_CHUNKS } from '../../client/admin/cluster-calls.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { setHolders } from '../../node/state/catalog/blobs.ts'
import type { Catalog } from '../../node/state/catalog/catalog.ts'
import type { Chunk } from '../../node/state/catalog/records.ts'
import { ChunkFiles } from '../../objects/chunks/chunk-files.ts'
import { readPart } from '../../objects/chunks/file-parts.ts'
import { pathOf } from '../../objects/chunks/own-copies.ts'
import type { ByteRange, FileEdit, Pieces } from '../../objects/host.ts'
import { PACKED_BYTES_MAX, type PackedChunk } from '../../objects/packs/format.ts'
import { PackReader } from '../../objects/packs/pack-reader.ts'
import { PackWriter } from '../../objects/packs/pack-writer.ts'
import { ID_DIGITS, isChunkName } from '../../protocol/object-names.ts'
import { CommandError } from '../command.ts'

/**
 * Chunks are restored in groups of this size. The small chunks of a group are appended to a pack
 * together, and so share its writes and syncs.
 */
const GROUP_CHUNKS = 128

interface ChunkSource {
  readonly chunks: readonly Chunk[]
  /** Returns null if the source lacks the chunk, or its copy is damaged. */
  readonly read: (chunk: Chunk) => Promise<Uint8Array | null>
}

interface Restoring {
  readonly folder: string
  /** The member id that the restored node will have. */
  readonly member: number
  readonly advance: (bytes: number) => void
}

/** The file operations on the objects folder that `PackReader` and `PackWriter` need. */
class ChunkFolder {
  readonly fault = null
  readonly files: ChunkFiles
  readonly #root: string

  constructor(root: string) {
    this.#root = root
    this.files = new ChunkFiles(root)
  }

  async list(path: string): Promise<string[]> {
    return nodeDisk.list(join(this.#root, path))
  }

  read(path: string, range: ByteRange): Promise<Buffer> {
    return readPart(join(this.#root, path), range)
  }

  async write(path: string, pieces: Pieces): Promise<void> {
    await this.files.writeWithin(path, pieces, () => this.files.roomBytes())
    // Under sudo, give the new file and its folders to the node's user.
    const names = path.split('/')
    for (const at of names.keys()) inheritOwner(join(this.#root, ...names.slice(0, at + 1)))
  }

  async edit(path: string, edit: FileEdit): Promise<void> {
    // Only an append takes more disk space, and only an append has a `claim` on it. So other edits
    // skip the check of the free space.
    await this.files.editWithin(path, edit, edit.claim ? await this.files.roomBytes() : Infinity)
  }

  remove(path: string): Promise<void> {
    return this.files.remove(path)
  }
}

async function packsIn(disk: ChunkFolder, catalog: Catalog): Promise<PackReader> {
  const reader = new PackReader(disk, `${catalog.store?.id}`)
  await reader.load()
  return reader
}

export async function hasOtherChunks(folder: string, catalog: Catalog): Promise<boolean> {
  const store = join(folder, `${catalog.store?.id}`)
  const paths = (await readdir(store, { recursive: true }).catch(nullIfAbsent)) ?? []
  const isOther = (name: string): boolean => isChunkName(name) && !catalog.chunk(name)
  const { packs } = (await packsIn(new ChunkFolder(folder), catalog)).table
  return (
    paths.some((one) => isOther(basename(one))) ||
    packs.some(({ isDoubted, places }) => isDoubted || places.some(({ name }) => isOther(name)))
  )
}

/**
 * Writes the chunks that the folder lacks, and records the member as their holder in the catalog.
 * All chunks are on disk when it returns. Returns the names of the chunks that the source could not
 * supply.
 */
export async function restoreChunks(
  { chunks, read }: ChunkSource,
  catalog: Catalog,
  { folder, member, advance }: Restoring,
): Promise<Set<string>> {
  const disk = new ChunkFolder(folder)
  const store = `${catalog.store?.id}`
  const mayHaveChunks = existsSync(join(folder, store))
  const packs = await packsIn(disk, catalog)
  const earlier = new Set(packs.table.packs)
  const writer = new PackWriter(packs, disk, () => randomBytes(ID_DIGITS / 2).toString('hex'))
  const lost = new Set<string>()
  const isPresent = async ({ name, crc }: Chunk): Promise<boolean> => {
    const isGood = (reading: Promise<Uint8Array | null>): Promise<boolean> =>
      reading.then(
        (bytes) => bytes !== null && crc32(bytes) === crc,
        () => false,
      )
    return (await isGood(packs.read(name))) || isGood(disk.files.read(pathOf({ store, name })))
  }
  const restoreGroup = async (group: readonly Chunk[]): Promise<void> => {
    const records: PackedChunk[] = []
    await inParallel(group, PARALLEL_CHUNKS, async (chunk) => {
      const { name, size, crc } = chunk
      if (!mayHaveChunks || !(await isPresent(chunk))) {
        const bytes = await read(chunk)
        if (bytes?.length !== size) lost.add(name)
        else if (size <= PACKED_BYTES_MAX) records.push({ name, size, crc, pieces: [bytes] })
        else await disk.write(pathOf({ store, name }), [bytes])
      }
      advance(size)
    })
    await Promise.all(records.map((record) => writer.append(record, 'files')))
    for (const { name, version } of group)
      if (!lost.has(name))
        setHolders(catalog, { type: 'setHolders', chunk: name, version, holders: [member] })
  }
  nodeDisk.makeDirectory(folder)
  try {
    for (let at = 0; at < chunks.length; at += GROUP_CHUNKS)
      await restoreGroup(chunks.slice(at, at + GROUP_CHUNKS))
    // Close the new packs and write their indexes. Otherwise the node would have to read each of
    // them in full at its first start.
    for (const pack of packs.table.packs.filter((one) => !earlier.has(one))) {
      await writer.close(pack)
      await writer.settle(pack)
    }
  } catch (error) {
    await writer.stop()
    if (!isDiskFull(error as Error)) throw error
    throw new CommandError(
      'disk-full',
      `${folder} has no room for the files`,
      'Use --objects-dir for a larger disk, or --state-only to spread them over several machines',
    )
  }
  return lost
}
