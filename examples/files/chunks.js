/**
 * The chunks on this machine's disk: one file each, named by its hash. Only a wrong hash or
 * `remove` deletes one.
 */
import { createHash } from 'node:crypto'
import { readdirSync, rmSync, statSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { ChunkFiles } from 'raft-p2p/chunks'
import { warn } from './problem.js'

const ID = /^[0-9a-f]{64}$/

const RESERVE_BYTES_MAX = 256 * 1024 * 1024

export class Chunks {
  /** @type {(id: string) => void} Called when a chunk comes, goes or cannot be read. */
  onChunk = () => {}
  #files
  /** The same folder in each archive of the node, from before a `rejoin`. They are only read. */
  #archives
  /** @type {Map<string, { bytes: number, usedMs: number, isReadable: boolean }>} */
  #all = new Map()
  /**
   * @type {Map<string, Promise<unknown>>} The last operation on each chunk that has one under way.
   */
  #busy = new Map()

  /** @param {string} folder In the node's data directory. */
  constructor(folder) {
    this.#files = new ChunkFiles(folder, RESERVE_BYTES_MAX)
    this.#archives = readdirSync(dirname(folder))
      .filter((name) => /^archive-\d+$/.test(name))
      .map((name) => join(dirname(folder), name, basename(folder)))
    for (const name of readdirSync(folder)) {
      if (ID.test(name)) this.#note(name, statSync(join(folder, name)).size)
      else if (name.startsWith('part-')) rmSync(join(folder, name))
    }
  }

  /** The iterator also yields chunks that come later. */
  get ids() {
    return this.#all.keys()
  }

  get totals() {
    let bytes = 0
    for (const chunk of this.#all.values()) bytes += chunk.bytes
    return { chunks: this.#all.size, bytes }
  }

  /** How long ago it was written or asked for; 0 when it is not here. */
  idleMs(id) {
    return this.isOnDisk(id) ? performance.now() - this.#all.get(id).usedMs : 0
  }

  isOnDisk(id) {
    return this.#all.has(id)
  }

  /** A chunk whose last read failed does not count as a copy. */
  has(id) {
    return this.#all.get(id)?.isReadable === true
  }

  /** A machine that asks for a chunk relies on it for a while. Returns `has(id)`. */
  use(id) {
    const chunk = this.#all.get(id)
    if (chunk !== undefined) chunk.usedMs = performance.now()
    return this.has(id)
  }

  /** What chunks may still take of the disk; below 0 within the reserve. */
  roomBytes() {
    return this.#files.roomBytes()
  }

  /**
   * Resolves with the id when a good copy is on the disk.
   * @param {Buffer} bytes
   */
  write(bytes, id = hashOf(bytes)) {
    return this.#inTurn(id, async () => {
      // The copy that is here may have rotted since it was written.
      if (this.use(id) && (await this.#read(id).catch(() => null)) !== null) return id
      await this.#files.write(id, bytes).catch((error) => {
        warn('a chunk cannot be written', error.message)
        throw error
      })
      this.#note(id, bytes.length)
      return id
    })
  }

  /**
   * Rejects when it is not here, unreadable or damaged. Repair then copies it from another machine.
   * @param {string} id
   * @returns {Promise<Buffer>}
   */
  async read(id) {
    if (!ID.test(id)) throw new Error('that is no id of a chunk')
    return this.#inTurn(id, () => this.#read(id))
  }

  /** As `read`, but an archived copy will do. */
  async readAnywhere(id) {
    try {
      return await this.read(id)
    } catch (error) {
      for (const folder of ID.test(id) ? this.#archives : []) {
        const bytes = await readFile(join(folder, id)).catch(() => null)
        if (bytes !== null && hashOf(bytes) === id) return bytes
      }
      throw error
    }
  }

  /** Does nothing if the chunk was used within `keepMs`. */
  remove(id, keepMs) {
    return this.#inTurn(id, () => (this.idleMs(id) > keepMs ? this.#delete(id) : undefined))
  }

  /** It looks at the disk even for an unknown chunk, which an operator may have put back. */
  async #read(id) {
    const known = this.#all.get(id)
    const bytes = await this.#files.read(id).catch((error) => {
      if (known === undefined) throw new Error(`chunk ${id} is not here`)
      warn('a chunk cannot be read', error.message)
      if (error.code === 'ENOENT') this.#all.delete(id)
      known.isReadable = false
      this.onChunk(id)
      throw error
    })
    if (hashOf(bytes) !== id) {
      warn('a damaged chunk is deleted', id)
      await this.#delete(id)
      throw new Error(`chunk ${id} is damaged`)
    }
    if (!this.has(id)) this.#note(id, bytes.length)
    return bytes
  }

  async #delete(id) {
    const known = this.#all.get(id)
    // First, so that no machine is told to rely on it meanwhile.
    this.#all.delete(id)
    try {
      await this.#files.remove(id)
    } catch (error) {
      warn('a chunk cannot be deleted', error.message)
      if (known !== undefined) this.#all.set(id, { ...known, isReadable: false })
    }
    this.onChunk(id)
  }

  #note(id, bytes) {
    this.#all.set(id, { bytes, usedMs: performance.now(), isReadable: true })
    this.onChunk(id)
  }

  /**
   * One operation on a chunk at a time, or a deletion could hit the copy that a write has just
   * acknowledged.
   */
  async #inTurn(id, operation) {
    const turn = (this.#busy.get(id) ?? Promise.resolve()).then(operation, operation)
    this.#busy.set(id, turn)
    try {
      return await turn
    } finally {
      if (this.#busy.get(id) === turn) this.#busy.delete(id)
    }
  }
}

/** @param {Uint8Array} bytes */
export function hashOf(bytes) {
  return createHash('sha256').update(bytes).digest('hex')
}
