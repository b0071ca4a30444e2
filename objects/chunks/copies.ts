/**
 * Reads and writes single copies of chunks, on this node or another, and answers the other members.
 * Every read is checked against the chunk's CRC.
 */

import { crc32 } from 'node:zlib'
import { invariant } from '../../base/pure/assert.ts'
import { mark } from '../../base/pure/marks.ts'
import { integer, listOf, objectOf, oneOf } from '../../base/pure/shapes.ts'
import { decodeMessage, encodeMessage } from '../../protocol/objects.ts'
import { BATCH_MAX } from '../catalog/changes.ts'
import { CHUNK_BYTES, type Chunk, isChunkName, isId } from '../catalog/records.ts'
import { ObjectError } from '../errors.ts'
import type { Host } from '../host.ts'
import { ranked, reachableIds } from './placement.ts'

/**
 * A chunk with the id of its store. A question carries all of it, because the asked member's
 * catalog may lag.
 */
export interface ChunkFile extends Pick<Chunk, 'name' | 'size' | 'crc'> {
  readonly store: string
}

/** The bytes from `start` up to, but without, `end`. */
export interface ByteRange {
  readonly start: number
  readonly end: number
}

const isOffset = integer(0, CHUNK_BYTES)
const isFile = objectOf({ store: isId, name: isChunkName, size: isOffset, crc: integer(0) })
const isWrite = objectOf({ type: oneOf(['write']), file: isFile })
const isRead = objectOf({ type: oneOf(['read']), file: isFile, start: isOffset, end: isOffset })
const isConfirm = objectOf({ type: oneOf(['confirm']) })
const isPinned = objectOf({ type: oneOf(['pinned']), blobs: listOf(isId, BATCH_MAX) })

/** The chunks are spread over 256 folders, the *shards*, by the first two digits of their names. */
export function pathOf({ store, name }: Pick<ChunkFile, 'store' | 'name'>): string {
  return `${store}/${name.slice(0, 2)}/${name}`
}

export class Copies {
  /**
   * The chunks of which this node should have a copy, but could not read one. Repair takes them
   * from here.
   */
  readonly suspects = new Set<string>()
  /** Counts the files that this node has written, so that repair knows when to look again. */
  writeCount = 0
  /**
   * Repair sets this after its first pass. Until then the catalog may list copies that were lost
   * while this node was down.
   */
  isCompared = false
  readonly #host: Host
  /** The number of this node's downloads that read each blob. Invariant: it is positive. */
  readonly #pins = new Map<string, number>()

  constructor(host: Host) {
    this.#host = host
  }

  /**
   * Keeps the blobs from being freed until the returned function is called. Call it in the same
   * `Host.read` that has found them.
   */
  pin(blobs: readonly string[]): () => void {
    const add = (step: number): void => {
      for (const blob of blobs) {
        const count = (this.#pins.get(blob) ?? 0) + step
        invariant(count >= 0, 'a blob must be pinned before it is released')
        if (count === 0) this.#pins.delete(blob)
        else this.#pins.set(blob, count)
      }
    }
    add(1)
    let isHeld = true
    return () => {
      // A second release would take the pin of another download.
      invariant(isHeld, 'a pin must be released only once')
      isHeld = false
      add(-1)
    }
  }

  /**
   * Returns those of the garbage blobs that the member still reads. It catches up first, so it
   * cannot begin to read the others later.
   */
  async pinnedOn(member: number, blobs: readonly string[]): Promise<readonly string[]> {
    return decodeMessage(await this.#ask(member, { type: 'pinned', blobs })).head as string[]
  }

  /**
   * Whether the member answers that, as far as it can tell, it has every copy that the catalog
   * lists for it.
   */
  isConfirmed(member: number): Promise<boolean> {
    return this.#ask(member, { type: 'confirm' }).then(
      (answer) => decodeMessage(answer).head === true,
      () => false,
    )
  }

  async write(member: number, file: ChunkFile, bytes: Uint8Array): Promise<void> {
    await this.#ask(member, { type: 'write', file: isFile.pick(file) }, bytes)
  }

  /**
   * Like `write`, for bytes from which this node has just computed the CRC. It does not compute
   * that again for its own copy.
   */
  writeNew(member: number, file: ChunkFile, bytes: Uint8Array): Promise<void> {
    return member === this.#host.view().self
      ? this.#writeOwn(file, () => bytes)
      : this.write(member, file, bytes)
  }

  /** Whether the member can read a whole copy now. */
  verify(member: number, file: ChunkFile): Promise<boolean> {
    return this.#read(member, file, { start: 0, end: 0 }).then(
      () => true,
      () => false,
    )
  }

  /**
   * Reads from this node if it is a holder, then from the other holders, then from any member: one
   * may have a copy that is not listed yet.
   */
  async fetch(file: ChunkFile & Pick<Chunk, 'holders'>, range: ByteRange): Promise<Uint8Array> {
    const { self, members } = this.#host.view()
    const cost = (member: number): number =>
      (file.holders.includes(member) ? 0 : 2) + (member === self ? 0 : 1)
    for (const member of ranked(file.name, reachableIds(members)).sort(
      (a, b) => cost(a) - cost(b),
    )) {
      const bytes = await this.#read(member, file, range).catch(() => null)
      if (bytes?.length === range.end - range.start) return bytes
      mark('copies: a member cannot serve a read')
    }
    throw new ObjectError(
      'ServiceUnavailable',
      `no reachable member has a whole copy of chunk ${file.name}; start the members that are down, and see \`raft-p2p files check\``,
    )
  }

  /** Answers another member's question. */
  answer(question: Uint8Array): Promise<Uint8Array> {
    const { head, body } = decodeMessage(question)
    return this.#serve(head, body)
  }

  #read(member: number, file: ChunkFile, { start, end }: ByteRange): Promise<Uint8Array> {
    return this.#ask(member, { type: 'read', file: isFile.pick(file), start, end })
  }

  #ask(member: number, head: object, body: Uint8Array = new Uint8Array(0)): Promise<Uint8Array> {
    return member === this.#host.view().self
      ? this.#serve(head, body)
      : this.#host.ask(member, [encodeMessage(head), body])
  }

  async #serve(head: unknown, body: Uint8Array): Promise<Uint8Array> {
    if (isRead(head)) return (await this.#readOwn(head.file)).subarray(head.start, head.end)
    if (isWrite(head)) {
      await this.#writeOwn(head.file, () => checked(head.file, body))
      return new Uint8Array(0)
    }
    if (isConfirm(head)) return encodeMessage(this.isCompared && this.suspects.size === 0)
    if (!isPinned(head))
      throw new Error('a request for chunks is malformed; run the same version on all members')
    await this.#host.catchUp()
    return encodeMessage(head.blobs.filter((blob) => this.#pins.has(blob)))
  }

  async #writeOwn(file: ChunkFile, contentOf: () => Uint8Array): Promise<void> {
    try {
      await this.#host.disk.write(pathOf(file), contentOf())
    } catch (error) {
      this.#host.warn('a chunk cannot be written', (error as Error).message)
      throw error
    } finally {
      this.writeCount++
    }
  }

  async #readOwn(file: ChunkFile): Promise<Uint8Array> {
    const host = this.#host
    try {
      return checked(file, await host.disk.read(pathOf(file)))
    } catch (error) {
      if (
        await host.read((catalog) => catalog.chunk(file.name)?.holders.includes(host.view().self))
      ) {
        host.warn(
          'a chunk cannot be read, and will be copied from another member',
          (error as Error).message,
        )
        mark('copies: a listed copy is unreadable')
        this.suspects.add(file.name)
      }
      throw error
    }
  }
}

function checked({ name, size, crc }: ChunkFile, bytes: Uint8Array): Uint8Array {
  if (bytes.length === size && crc32(bytes) === crc) return bytes
  throw new Error(`chunk ${name} does not match its checksum; check this machine's disk and memory`)
}
