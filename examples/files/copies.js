/**
 * The copies of chunks on all machines: where they belong, and how they are written, fetched and
 * counted.
 */
import { isDiskFull } from 'raft-p2p/chunks'
import { ranking } from './catalog.js'
import { hashOf } from './chunks.js'
import { problem } from './problem.js'

const RENEW_MS_MAX = 15_000

export class Copies {
  #peers
  #chunks
  #mirror
  #settings

  /** @param {import('./store.js').Parts} parts */
  constructor({ peers, chunks, mirror, settings }) {
    this.#peers = peers
    this.#chunks = chunks
    this.#mirror = mirror
    this.#settings = settings
    peers.handle('files/read', (id) => chunks.readAnywhere(`${id}`))
    peers.handle('files/write', (bytes) => chunks.write(bytes))
    // Each of these takes a list of ids, and answers with those that this machine lacks.
    const lacking = (ids, has) =>
      linesOf(ids)
        .filter((id) => !has(id))
        .join('\n')
    peers.handle('files/missing', (ids) => lacking(ids, (id) => chunks.use(id)))
    peers.handle('files/peek', (ids) => lacking(ids, (id) => chunks.has(id)))
    peers.handle('files/verify', async (ids) => {
      for (const id of linesOf(ids)) await chunks.read(id).catch(() => {})
      return lacking(ids, (id) => chunks.use(id))
    })
  }

  /** An upload needs so many copies of each chunk. With one of three machines away, two must do. */
  get least() {
    return Math.max(1, Math.min(2, this.#settings.copies, this.#mirror.stores.length))
  }

  /**
   * The machines on which a chunk belongs.
   * @param {string} id
   * @returns {number[]}
   */
  holders(id) {
    const { stores } = this.#mirror
    const { copies } = this.#settings
    return stores.length <= copies ? stores : ranking(id, stores).slice(0, copies)
  }

  /**
   * Writes a chunk to its holders, and resolves with its id. The next machine in the ranking stands
   * in for one that fails.
   * @param {Buffer} chunk
   */
  async spread(chunk) {
    const id = hashOf(chunk)
    const waiting = ranking(id, this.#mirror.stores)
    const failures = []
    let copies = 0
    const copy = async () => {
      while (waiting.length > 0) {
        const store = waiting.shift()
        try {
          if (store === this.#peers.self) await this.#chunks.write(chunk, id)
          else await this.#peers.ask(store, 'files/write', chunk)
          return copies++
        } catch (error) {
          failures.push(error)
        }
      }
    }
    await Promise.all(this.holders(id).map(copy))
    if (copies >= this.least) return id
    const full = failures.find(isDiskFull)
    const { message = 'no machine is ready' } = full ?? failures[0] ?? {}
    throw problem(
      full ? 507 : 503,
      `only ${copies} of ${this.least} copies were written: ${message}`,
    )
  }

  /**
   * @param {string} id
   * @returns {Promise<Buffer>}
   */
  async fetch(id) {
    const own = await this.#chunks.readAnywhere(id).catch(() => null)
    if (own !== null) return own
    // Behind the holders come the machines that held it before.
    for (const store of ranking(id, this.#peers.reachable)) {
      if (store === this.#peers.self) continue
      const bytes = await this.#peers.ask(store, 'files/read', id).catch(() => null)
      if (bytes !== null && hashOf(bytes) === id) return bytes
    }
    throw problem(503, `no machine that answers can read chunk ${id}`)
  }

  /**
   * Asks the reachable machines which of these chunks they have. Unless `how` is `peek`, they keep
   * those for `keepMs`; with `verify` they check the hashes first.
   * @param {Iterable<string>} ids
   * @param {'missing' | 'peek' | 'verify'} how
   * @param {(id: string, store: number) => boolean} isAsked
   * @returns {Promise<Map<string, number[]>>} The machines that have each chunk.
   */
  async locate(ids, how = 'missing', isAsked = () => true) {
    const found = new Map(Array.from(ids, (id) => [id, []]))
    await Promise.all(
      this.#peers.reachable.map(async (store) => {
        const asked = [...found.keys()].filter((id) => isAsked(id, store))
        if (asked.length === 0) return
        const answer = await this.#peers
          .ask(store, `files/${how}`, asked.join('\n'))
          .catch(() => null)
        if (answer === null) return
        const lacking = new Set(linesOf(answer))
        for (const id of asked) if (!lacking.has(id)) found.get(id).push(store)
      }),
    )
    return found
  }

  /**
   * Makes all machines keep these chunks, whether or not a file needs them, until the returned
   * function is called.
   * @param {string[]} ids May grow meanwhile.
   */
  pin(ids) {
    const renew = () => void this.locate(ids).catch(() => {})
    const timer = setInterval(renew, Math.min(RENEW_MS_MAX, this.#settings.keepMs / 4))
    return () => clearInterval(timer)
  }
}

/** @param {Buffer} bytes */
export function linesOf(bytes) {
  return bytes.length === 0 ? [] : `${bytes}`.split('\n')
}
