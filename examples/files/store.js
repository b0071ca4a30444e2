/**
 * A file store that spreads itself over the machines of a cluster. The log holds the names; the machines hold the bytes, and send them to each other in
 * streams. Every file has several copies, and a machine that is lost has its chunks copied again.
 */
import { join } from 'node:path'
import { createNode } from 'raft-p2p'
import { catalog, ranking } from './catalog.js'
import { Chunks, hashOf } from './chunks.js'

const DEFAULTS = {
  copies: 3,
  chunkBytes: 4 * 1024 * 1024,
  /** A machine that was away for so long is replaced. */
  awayMsMax: 30_000,
  /** A chunk that no file needs goes after this time without a question for it. An upload asks more often. */
  keepMs: 60_000,
  repairMs: 2000,
}

export class FileStore {
  #node
  #db
  #chunks
  #settings
  /** The memberId of this machine. */
  #self = null
  #state = { version: -1, files: {}, stores: [] }
  /** The chunks of all files, and those of them that belong on this machine. */
  #needed = new Set()
  #own = new Set()
  /** When this machine, as the leader, last saw each member. */
  #seenMs = new Map()
  #scrubbed = 0
  #repairing = Promise.resolve()
  #isOpen = true

  /** `options` as for createNode. */
  static async open(options, settings = {}) {
    const node = await createNode(options, { machine: catalog })
    const chunks = new Chunks(join(node.directory, 'chunks'))
    return new FileStore(node, await node.client(), chunks, settings)
  }

  constructor(node, db, chunks, settings) {
    this.#node = node
    this.#db = db
    this.#chunks = chunks
    this.#settings = { ...DEFAULTS, ...settings }
    this.#handle('files/read', (id) => chunks.read(`${id}`))
    this.#handle('files/write', (bytes) => chunks.write(bytes))
    this.#handle('files/missing', (ids) =>
      `${ids}`
        .split('\n')
        .filter((id) => !chunks.use(id))
        .join('\n'),
    )
    this.#repairing = this.#repairAlways()
  }

  /** Resolves when files can be stored. */
  async ready() {
    await this.#node.ready()
    while (this.#state.stores.length === 0) await pause(50)
  }

  /** `source`: pieces of bytes, such as a stream. The file is there as a whole or not at all. */
  async put(name, source) {
    const { chunkBytes, keepMs } = this.#settings
    const chunks = []
    let bytes = 0
    // Also while the source is silent, the machines must keep what it has sent.
    const keeping = setInterval(() => this.#missing(chunks), keepMs / 4)
    try {
      for await (const chunk of inChunks(source, chunkBytes)) {
        chunks.push(await this.#spread(chunk))
        bytes += chunk.length
      }
      // One copy is enough for `repair`.
      if ((await this.#missing(chunks)).size > 0)
        throw new Error('machines were lost: upload again')
      const at = new Date().toISOString()
      await this.#db.call('add', [name, { bytes, chunkBytes, chunks, at }])
    } finally {
      clearInterval(keeping)
    }
  }

  /** Null: there is no such file. */
  find(name) {
    return this.#db.ask('find', [name])
  }

  /** The bytes of a file that `find` returned, from `start` up to `end`. */
  async *read({ bytes, chunkBytes, chunks }, start = 0, end = bytes) {
    for (let at = start; at < end; ) {
      const chunk = await this.#fetch(chunks[Math.floor(at / chunkBytes)])
      const from = at % chunkBytes
      const piece = chunk.subarray(from, Math.min(chunk.length, from + end - at))
      yield piece
      at += piece.length
    }
  }

  /** False: there was no such file. */
  remove(name) {
    return this.#db.call('remove', [name])
  }

  /** All files, and the names of the machines that hold them. */
  async list() {
    const { files, stores } = await this.#db.ask('everything')
    const names = new Map(this.#node.members.map(({ memberId, name }) => [memberId, name]))
    return Object.entries(files).map(([key, { bytes, chunks, at }]) => {
      const holders = new Set(chunks.flatMap((chunk) => this.#holders(chunk, stores)))
      return { name: key.slice(1), bytes, at, on: [...holders].map((id) => names.get(id)).sort() }
    })
  }

  /** Resolves when the node has stopped. */
  get stopped() {
    return this.#node.stopped
  }

  /** What lies on this machine. */
  holdings() {
    const { list } = this.#chunks
    return { chunks: list.length, bytes: list.reduce((sum, { bytes }) => sum + bytes, 0) }
  }

  async close() {
    this.#isOpen = false
    await this.#node.stop()
    await this.#repairing
  }

  // --- chunks on other machines -------------------------------------------------------------------------------------

  /** Answers a question with bytes. An error reaches the machine that has asked. */
  #handle(protocol, answer) {
    this.#node.handle(protocol, async (stream) => {
      try {
        stream.end(await answer(await bytesOf(stream)))
      } catch (error) {
        stream.destroy(error)
      }
    })
  }

  async #ask(store, protocol, question) {
    const stream = await this.#node.connect(store, protocol)
    stream.end(question)
    return bytesOf(stream)
  }

  #holders(chunk, stores = this.#state.stores) {
    return ranking(chunk, stores).slice(0, this.#settings.copies)
  }

  /** The next machine in the ranking stands in for a holder that does not answer. */
  async #spread(chunk) {
    const id = hashOf(chunk)
    const waiting = ranking(id, this.#state.stores)
    const wanted = Math.min(this.#settings.copies, waiting.length)
    let failure = new Error('no machine is ready')
    let copies = 0
    const copy = async () => {
      while (waiting.length > 0) {
        const store = waiting.shift()
        try {
          if (store === this.#self) await this.#chunks.write(chunk, id)
          else await this.#ask(store, 'files/write', chunk)
          return copies++
        } catch (error) {
          failure = error
        }
      }
    }
    await Promise.all(Array.from({ length: wanted }, copy))
    // With one of three machines away, two copies must do.
    if (copies > 0 && copies >= Math.min(2, wanted)) return id
    throw failure
  }

  async #fetch(id) {
    const own = await this.#chunks.read(id).catch(() => null)
    if (own !== null) return own
    // Behind the holders come the machines that held it before.
    for (const store of ranking(id, this.#state.stores)) {
      const bytes = await this.#ask(store, 'files/read', id).catch(() => null)
      if (bytes !== null && hashOf(bytes) === id) return bytes
    }
    throw new Error(`no machine that answers has chunk ${id}`)
  }

  /** The chunks with fewer copies among `storesOf(id)`. Those machines keep theirs for `keepMs`. */
  async #missing(ids, copiesMin = 1, storesOf = () => this.#state.stores) {
    const copies = new Map(ids.map((id) => [id, 0]))
    await Promise.all(
      this.#state.stores.map(async (store) => {
        const held = [...copies.keys()].filter((id) => storesOf(id).includes(store))
        if (held.length === 0) return
        const answer = await this.#ask(store, 'files/missing', held.join('\n')).catch(() => null)
        if (answer === null) return
        const missing = new Set(`${answer}`.split('\n'))
        for (const id of held) if (!missing.has(id)) copies.set(id, copies.get(id) + 1)
      }),
    )
    const wanted = Math.min(copiesMin, this.#settings.copies, this.#state.stores.length)
    return new Set([...copies].flatMap(([id, count]) => (count < wanted ? [id] : [])))
  }

  // --- repair -------------------------------------------------------------------------------------------------------

  async #repairAlways() {
    while (this.#isOpen) {
      // Without a quorum, or while a machine is away, the next round does it.
      await this.#repair().catch(() => {})
      await pause(this.#state.stores.length === 0 ? 50 : this.#settings.repairMs)
    }
  }

  async #repair() {
    await this.#place()
    await this.#plan()
    for (const id of this.#own) {
      if (!this.#isOpen) return
      if (this.#chunks.has(id)) continue
      const bytes = await this.#fetch(id).catch(() => null)
      if (bytes !== null) await this.#chunks.write(bytes, id)
    }
    await this.#scrub()
    await this.#removeIdle()
  }

  async #plan() {
    if ((await this.#db.ask('version')) === this.#state.version) return
    this.#state = await this.#db.ask('everything')
    this.#self = this.#node.status().memberId
    this.#needed = new Set(Object.values(this.#state.files).flatMap(({ chunks }) => chunks))
    this.#own = new Set([...this.#needed].filter((id) => this.#holders(id).includes(this.#self)))
  }

  /** The leader decides which machines store files. */
  async #place() {
    const { members, memberId, leaderId } = this.#node.status()
    if (memberId === null || leaderId !== memberId) return this.#seenMs.clear()
    const nowMs = performance.now()
    const present = members.filter(({ memberId: id, link }) => {
      // A new leader gives each store its time anew, but does not take a lost one back.
      const isUnseen = !this.#seenMs.has(id) && this.#state.stores.includes(id)
      if (link !== 'down' || isUnseen) this.#seenMs.set(id, nowMs)
      return this.#seenMs.has(id) && nowMs - this.#seenMs.get(id) < this.#settings.awayMsMax
    })
    const stores = present.map((member) => member.memberId).sort((a, b) => a - b)
    if (`${stores}` !== `${this.#state.stores}`) await this.#db.call('place', [stores])
  }

  /** One chunk a round is compared with its hash. */
  async #scrub() {
    const { list } = this.#chunks
    const chunk = list[this.#scrubbed++ % list.length]
    if (chunk !== undefined) await this.#chunks.read(chunk.id).catch(() => {})
  }

  /** Chunks of no file, and those that other machines hold now. */
  async #removeIdle() {
    const isIdle = (id) => !this.#own.has(id) && this.#chunks.idleMs(id) > this.#settings.keepMs
    const idle = this.#chunks.list.map(({ id }) => id).filter(isIdle)
    if (idle.length === 0) return
    // The plan of this round may be minutes old, and lack the files that were added since.
    await this.#plan()
    const moved = idle.filter((id) => this.#needed.has(id))
    const missing = await this.#missing(moved, this.#settings.copies, (id) => this.#holders(id))
    for (const id of idle) {
      // A holder may have asked for it while this machine asked the holders.
      if (isIdle(id) && !missing.has(id)) await this.#chunks.remove(id)
    }
  }
}

async function bytesOf(stream) {
  const pieces = []
  for await (const piece of stream) pieces.push(piece)
  return Buffer.concat(pieces)
}

async function* inChunks(source, chunkBytes) {
  let parts = []
  let size = 0
  for await (const piece of source) {
    for (let at = 0; at < piece.length; ) {
      const part = piece.subarray(at, at + chunkBytes - size)
      parts.push(part)
      size += part.length
      at += part.length
      if (size < chunkBytes) continue
      yield Buffer.concat(parts)
      parts = []
      size = 0
    }
  }
  if (size > 0) yield Buffer.concat(parts)
}

function pause(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms))
}
