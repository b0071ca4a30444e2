/**
 * A file store that spreads itself over the machines of a cluster. The log holds the names; the
 * machines hold the bytes, and send them to each other in streams. Every file has several copies,
 * and a machine that is lost has its chunks copied again.
 */
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { createNode } from 'raft-p2p'
import { inChunks } from 'raft-p2p/chunks'
import { stampOf } from './catalog.js'
import { Chunks } from './chunks.js'
import { Copies } from './copies.js'
import { Mirror } from './mirror.js'
import { Peers } from './peers.js'
import { Placement } from './placement.js'
import { problem, warn } from './problem.js'
import { Repair } from './repair.js'

/**
 * @typedef {import('./catalog.js').File} File
 * @typedef {(current: File | null) => void} Condition Throws to refuse a change. It is atomic with
 * the change.
 *
 * @typedef {object} Parts
 * @property {import('raft-p2p').LocalNode} node
 * @property {import('raft-p2p/client').Client} db
 * @property {Chunks} chunks
 * @property {Mirror} mirror
 * @property {Peers} peers
 * @property {typeof DEFAULTS} settings
 */

const DEFAULTS = {
  copies: 3,
  chunkBytes: 4 * 1024 * 1024,
  /** A machine that was away for so long is replaced. */
  awayMsMax: 30_000,
  /**
   * A chunk that no file needs goes after this time without a question for it. Uploads and
   * downloads ask more often.
   */
  keepMs: 60_000,
  repairMs: 2000,
}

/**
 * A download tries again after each of these pauses: its chunk may just be moving, or a link may be
 * coming back.
 */
const RETRY_MS = [200, 1000]

export class FileStore {
  #parts
  #copies
  #closing = new AbortController()
  #repairing

  /** `options` as for createNode. */
  static async open(options, settings = {}) {
    const mirror = new Mirror()
    const node = await createNode(options, { machine: mirror.machine, folders: ['chunks'] })
    try {
      const chunks = new Chunks(join(node.directory, 'chunks'))
      const db = await node.client()
      const peers = new Peers(node)
      return new FileStore({
        node,
        db,
        chunks,
        mirror,
        peers,
        settings: { ...DEFAULTS, ...settings },
      })
    } catch (error) {
      await node.stop()
      throw error
    }
  }

  /** @param {Parts} parts */
  constructor(parts) {
    this.#parts = parts
    this.#copies = new Copies(parts)
    void parts.node.stopped.then(() => this.#closing.abort())
    this.#repairing = this.#repairAlways()
  }

  /** Resolves when files can be stored. */
  async ready() {
    const { signal } = this.#closing
    await this.#parts.node.ready()
    while (this.#parts.mirror.stores.length === 0) await pause(50, null, { signal })
  }

  /**
   * The file is there as a whole or not at all.
   * @param {string} name
   * @param {AsyncIterable<Uint8Array>} source
   * @param {Condition} [condition]
   * @returns {Promise<File>}
   */
  async put(name, source, condition) {
    const { db, settings } = this.#parts
    const { chunkBytes } = settings
    // Before the upload too, which may take hours.
    if (condition) await this.#check(name, condition)
    const chunks = []
    let bytes = 0
    // Also while the source is silent, the machines must keep what it has sent.
    const unpin = this.#copies.pin(chunks)
    try {
      for await (const chunk of inChunks(source, chunkBytes)) {
        chunks.push(await this.#copies.spread(chunk))
        bytes += chunk.length
      }
      await this.#secure(chunks)
      const next = (current) => ({ bytes, chunkBytes, chunks, ...dateAfter(current) })
      const file = condition ? await this.#swap(name, condition, next) : next(await this.find(name))
      if (!condition) await db.call('add', [name, file])
      // If this process was frozen before the commit, its pins have run out.
      await this.#secure(chunks).catch(({ message }) => {
        throw problem(
          503,
          `the file is listed, but may be incomplete: upload it again (${message})`,
        )
      })
      return file
    } finally {
      unpin()
    }
  }

  /** @returns {Promise<File | null>} */
  find(name) {
    return this.#parts.db.ask('find', [name])
  }

  /**
   * The bytes of a file that `find` has just returned, from `start` up to `end`. It may be replaced
   * or removed meanwhile.
   * @param {File} file
   */
  async *read({ bytes, chunkBytes, chunks }, start = 0, end = bytes) {
    const unpin = this.#copies.pin(chunks.slice(start / chunkBytes, Math.ceil(end / chunkBytes)))
    try {
      for (let at = start; at < end;) {
        const chunk = await this.#fetch(chunks[Math.floor(at / chunkBytes)])
        const from = at % chunkBytes
        const piece = chunk.subarray(from, Math.min(chunk.length, from + end - at))
        yield piece
        at += piece.length
      }
    } finally {
      unpin()
    }
  }

  /**
   * False: there was no such file.
   * @param {string} name
   * @param {Condition} [condition]
   */
  async remove(name, condition) {
    if (!condition) return this.#parts.db.call('remove', [name])
    let isThere = false
    await this.#swap(name, condition, (current) => {
      isThere = current !== null
      return null
    })
    return isThere
  }

  /**
   * All files, each with the names of the reachable machines that hold chunks of it, and whether
   * they have all of them.
   */
  async list() {
    const { node, db, mirror } = this.#parts
    await mirror.refresh(db)
    const files = [...mirror.files]
    const names = new Map(node.members.map(({ memberId, name }) => [memberId, name]))
    const found = await this.#copies.locate(mirror.chunks, 'peek')
    return files.map(([name, { bytes, chunks, at }]) => {
      const places = chunks.map((id) => found.get(id))
      const on = [...new Set(places.flat())].map((id) => names.get(id)).sort()
      const copies = places.reduce((least, { length }) => Math.min(least, length), names.size)
      return { name, bytes, at, on, copies }
    })
  }

  /** Resolves when the node has stopped. */
  get stopped() {
    return this.#parts.node.stopped
  }

  /** What lies on this machine. */
  holdings() {
    return this.#parts.chunks.totals
  }

  async close() {
    this.#closing.abort()
    await this.#parts.node.stop()
    await this.#repairing
  }

  /** Copies again what has lost copies since it was written. */
  async #secure(ids) {
    for (const [id, stores] of await this.#copies.locate(ids)) {
      if (stores.length < this.#copies.least) await this.#copies.spread(await this.#fetch(id))
    }
  }

  async #fetch(id) {
    for (const pauseMs of RETRY_MS) {
      const bytes = await this.#copies.fetch(id).catch(() => pause(pauseMs, null))
      if (bytes !== null) return bytes
    }
    return this.#copies.fetch(id)
  }

  /** Resolves with the current file, if it meets the condition. */
  async #check(name, condition) {
    const current = await this.find(name)
    condition(current)
    return current
  }

  async #swap(name, condition, next) {
    for (;;) {
      const current = await this.#check(name, condition)
      const file = next(current)
      if (await this.#parts.db.call('swap', [name, stampOf(current), file])) return file
    }
  }

  async #repairAlways() {
    const { db, mirror, settings } = this.#parts
    const { signal } = this.#closing
    const placement = new Placement(this.#parts)
    const repair = new Repair(this.#parts, this.#copies)
    while (!signal.aborted) {
      try {
        await mirror.refresh(db)
        // The leader's log may refuse it, and repair must go on.
        await placement.update().catch(() => {})
        await repair.round(signal)
      } catch (error) {
        // The node itself reports a lost quorum.
        if (!error.retriable && !signal.aborted) warn('repair has failed', error.message)
        await repair.roundWithoutCatalog()
      }
      const pauseMs = mirror.stores.length === 0 ? 50 : settings.repairMs
      await pause(pauseMs, null, { signal }).catch(() => {})
    }
  }
}

/** @param {File | null} previous */
function dateAfter(previous) {
  const at = new Date().toISOString()
  const secondOf = (date) => Math.floor(Date.parse(date) / 1000)
  return previous !== null && secondOf(previous.at) >= secondOf(at)
    ? { at, sharesDate: true }
    : { at }
}
