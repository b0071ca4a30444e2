/** The chunks on this machine's disk: one file each, named by its hash. */
import { createHash } from 'node:crypto'
import { mkdirSync, readdirSync, rmSync, statSync } from 'node:fs'
import { open, readFile, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'

export class Chunks {
  #folder
  #all = new Map()
  #temporary = 0

  constructor(folder) {
    this.#folder = folder
    mkdirSync(folder, { recursive: true })
    for (const name of readdirSync(folder)) {
      if (/^[0-9a-f]{64}$/.test(name)) this.#note(name, statSync(join(folder, name)).size)
      else if (name.startsWith('part-')) rmSync(join(folder, name))
    }
  }

  /** The hash and the size of each chunk. */
  get list() {
    return [...this.#all].map(([id, { bytes }]) => ({ id, bytes }))
  }

  /** How long ago it was written or asked for; 0 when it is not here. */
  idleMs(id) {
    return this.has(id) ? performance.now() - this.#all.get(id).usedMs : 0
  }

  has(id) {
    return this.#all.has(id)
  }

  /** A machine that asks for a chunk relies on it for a while. False: it is not here. */
  use(id) {
    const chunk = this.#all.get(id)
    if (chunk !== undefined) chunk.usedMs = performance.now()
    return chunk !== undefined
  }

  async write(bytes, id = hashOf(bytes)) {
    if (this.use(id)) return id
    const temporary = join(this.#folder, `part-${this.#temporary++}`)
    const file = await open(temporary, 'w')
    try {
      await file.writeFile(bytes)
      await file.sync()
    } finally {
      await file.close()
    }
    await rename(temporary, join(this.#folder, id))
    // Without this, a power cut could take the name back.
    const folder = await open(this.#folder, 'r')
    await folder.sync().finally(() => folder.close())
    this.#note(id, bytes.length)
    return id
  }

  /** Throws when it is not here, or damaged. Then it is gone, and will be copied from another machine. */
  async read(id) {
    if (!this.has(id)) throw new Error(`chunk ${id} is not here`)
    const bytes = await readFile(join(this.#folder, id)).catch(() => null)
    if (bytes !== null && hashOf(bytes) === id) return bytes
    await this.remove(id)
    throw new Error(`chunk ${id} is damaged`)
  }

  async remove(id) {
    this.#all.delete(id)
    await rm(join(this.#folder, id), { force: true })
  }

  #note(id, bytes) {
    this.#all.set(id, { bytes, usedMs: performance.now() })
  }
}

export function hashOf(bytes) {
  return createHash('sha256').update(bytes).digest('hex')
}
