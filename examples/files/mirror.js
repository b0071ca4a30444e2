/**
 * A local copy of the catalog, with an index of the chunks that its files need. It follows the
 * commands that this machine applies, so a change costs the same in a catalog of any size. Only
 * after a snapshot does it read the whole catalog.
 */
import { catalogOf } from './catalog.js'

export class Mirror {
  /** @type {Map<string, import('./catalog.js').File>} */
  files = new Map()
  /** @type {number[]} The memberIds of the machines that store chunks. */
  stores = []
  /** The state machine for `createNode`. */
  machine = catalogOf((change) => this.#changes.push(change))
  /** @type {(id: string) => void} Called when a chunk begins or ceases to be needed. */
  onChunk = () => {}
  #version = 0
  /** @type {import('./catalog.js').Change[]} Applied by the node, and not yet here. */
  #changes = []
  /** @type {Map<string, number>} How often the files name each chunk. */
  #uses = new Map()
  #refreshing = Promise.resolve()

  /** @param {string} id */
  needs(id) {
    return this.#uses.has(id)
  }

  /** The chunks of all files. */
  get chunks() {
    return this.#uses.keys()
  }

  /**
   * Resolves when the copy has every change that was acknowledged before the call. Rejects without
   * a quorum.
   * @param {import('raft-p2p/client').Client} db A client of this machine's node.
   */
  async refresh(db) {
    const version = await db.ask('version')
    const catchUp = async () => {
      this.#follow()
      while (this.#version < version) await this.#load(db)
    }
    this.#refreshing = this.#refreshing.then(catchUp, catchUp)
    await this.#refreshing
  }

  /**
   * Versions are consecutive. At a gap the node has loaded a snapshot, and the copy stays behind.
   */
  #follow() {
    for (const { version, name, file, stores } of this.#changes.splice(0)) {
      if (version !== this.#version + 1) continue
      if (name === undefined) this.stores = stores
      else this.#set(name, file)
      this.#version = version
    }
  }

  /**
   * Later pages may be newer than the first. Replaying the changes since the first makes them
   * agree.
   */
  async #load(db) {
    const pages = [await db.ask('page', [null])]
    while (pages.at(-1).more) pages.push(await db.ask('page', [pages.at(-1).entries.at(-1)[0]]))
    const files = new Map(pages.flatMap(({ entries }) => entries))
    for (const name of this.files.keys()) if (!files.has(name)) this.#set(name, null)
    for (const [name, file] of files) this.#set(name, file)
    this.stores = pages[0].stores
    this.#version = pages[0].version
    this.#follow()
  }

  #set(name, file) {
    for (const id of file?.chunks ?? []) this.#count(id, 1)
    for (const id of this.files.get(name)?.chunks ?? []) this.#count(id, -1)
    if (file === null) this.files.delete(name)
    else this.files.set(name, file)
  }

  #count(id, by) {
    const before = this.#uses.get(id) ?? 0
    if (before + by === 0) this.#uses.delete(id)
    else this.#uses.set(id, before + by)
    if (before === 0 || before + by === 0) this.onChunk(id)
  }
}
