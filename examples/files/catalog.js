/**
 * What all machines agree on: the files with their chunks, and the machines that store them. Each
 * machine runs it, on its own copy. The state and the results of `add`, `remove` and `place` must
 * stay as they are: stored logs have them.
 */
import { createHash } from 'node:crypto'
import { defineMachine } from 'raft-p2p'

/**
 * @typedef {object} File
 * @property {number} bytes
 * @property {number} chunkBytes
 * @property {string[]} chunks The SHA-256 of each.
 * @property {string} at When it was stored, in ISO 8601.
 * @property {true} [sharesDate] The version that it replaced was not from an earlier second.
 *
 * @typedef {{ version: number, name?: string, file?: File | null, stores?: number[] }} Change
 */

/** The size of one answer to `page`, roughly. */
const PAGE_CHARS = 2_000_000

/**
 * @param {(change: Change) => void} onChange Hears each command that this machine applies. It must
 * not throw.
 */
export function catalogOf(onChange) {
  const count = (state, change) => {
    state.version++
    // A command with a missing argument is refused after it has run.
    if (!Object.values(change).includes(undefined)) onChange({ ...change, version: state.version })
  }
  const add = (state, name, file) => {
    state.files[keyOf(name)] = file
    count(state, { name: `${name}`, file })
  }
  const remove = (state, name) => {
    const isThere = keyOf(name) in state.files
    delete state.files[keyOf(name)]
    count(state, { name: `${name}`, file: null })
    return isThere
  }
  const find = (state, name) => state.files[keyOf(name)] ?? null
  return defineMachine({
    name: 'files',
    initial: { version: 0, files: {}, stores: [] },
    commands: {
      add,
      remove,
      /** Compare-and-swap; null is no file. */
      swap(state, name, stamp, file) {
        if (stampOf(find(state, name)) !== stamp) return false
        if (file === null) remove(state, name)
        else add(state, name, file)
        return true
      },
      place(state, stores) {
        state.stores = stores
        count(state, { stores })
      },
    },
    queries: {
      find,
      version: (state) => state.version,
      everything: (state) => state,
      /** The first files whose names sort behind `after`; null starts at the first. */
      page({ version, stores, files }, after) {
        const from = after === null ? '' : keyOf(after)
        const keys = Reflect.ownKeys(files).filter((key) => key > from)
        const entries = []
        let chars = 0
        for (const key of keys.sort()) {
          entries.push([key.slice(1), files[key]])
          chars += key.length + 100 + 67 * files[key].chunks.length
          if (chars > PAGE_CHARS) break
        }
        return { version, stores, entries, more: entries.length < keys.length }
      },
    },
  })
}

export const catalog = catalogOf(() => {})

/** For `--machine` of `raft-p2p recover` and `snapshot restore`. */
export default catalog

/** A file may be called `__proto__`. */
function keyOf(name) {
  return `/${name}`
}

/**
 * Equal only for equal content.
 * @param {File} file
 */
export function digestOf({ chunks }) {
  return createHash('sha256').update(chunks.join()).digest('hex').slice(0, 32)
}

/**
 * Tells the versions of a file apart.
 * @param {File | null} file
 */
export function stampOf(file) {
  return file === null ? null : `${file.at} ${digestOf(file)}`
}

/**
 * All stores, the best for this chunk first (rendezvous hashing). The first ones keep its copies.
 * When a store goes, only its chunks get a new place; one that comes takes its share, and no other
 * chunk moves.
 */
export function ranking(chunk, stores) {
  const scores = new Map(
    stores.map((store) => [store, createHash('sha1').update(`${chunk} ${store}`).digest('hex')]),
  )
  return [...stores].sort((a, b) => (scores.get(a) < scores.get(b) ? -1 : 1))
}
