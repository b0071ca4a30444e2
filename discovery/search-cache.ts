/**
 * What a command has learned about the DHT, kept for the next one: which DHT nodes hold the topic's
 * records, and which relay handshakes to each node. They are only asked first, and the usual
 * search follows. So a file that is stale, damaged or cannot be written never fails a command.
 *
 * The file is in `raft-p2p/dht` of the user's cache folder. It is named by a hash of the discovery
 * key and the DHT, and holds no secret. Nodes and programs keep none.
 */
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { writeWhole } from '../base/files/atomic-file.ts'
import { makeOwnedDirectory } from '../base/files/owner.ts'
import { type Endpoint, isHostIPv4, isPort } from './addresses.ts'

/**
 * The most DHT nodes that are kept in each list. A query asks ten DHT nodes at once, and adds the
 * three bootstrap nodes if it is given fewer than 20 to start from. So with this many cached ones
 * the bootstrap nodes are still asked at once, and nothing is delayed even if all cached ones are
 * dead.
 */
const ENDPOINTS_MAX = 6
const NODES_MAX = 16

export interface Learned {
  readonly holders: readonly Endpoint[]
  /** By node key. */
  readonly relays: ReadonlyMap<string, readonly Endpoint[]>
}

const NOTHING: Learned = { holders: [], relays: new Map() }

export class SearchCache {
  readonly #path: string

  /**
   * `scope` must name the topic and the DHT, because a private DHT must never learn of the public
   * one's nodes.
   */
  constructor(folder: string, scope: readonly string[]) {
    this.#path = join(folder, createHash('sha256').update(scope.join()).digest('hex'))
  }

  load(): Learned {
    try {
      return decodeLearned(readFileSync(this.#path))
    } catch {
      return NOTHING
    }
  }

  save(learned: Learned): void {
    try {
      makeOwnedDirectory(dirname(this.#path))
      writeWhole(this.#path, encodeLearned(learned))
    } catch {
      // The next command searches from the start.
    }
  }
}

export function encodeLearned(learned: Learned): Uint8Array {
  const { holders, relays } = bounded(learned)
  return Buffer.from(JSON.stringify({ holders, relays: [...relays] }))
}

/** Drops endpoints that are not valid, and returns nothing for a file of another shape. */
export function decodeLearned(bytes: Uint8Array): Learned {
  try {
    const { holders, relays } = JSON.parse(Buffer.from(bytes).toString())
    return bounded({ holders, relays: new Map(relays) })
  } catch {
    return NOTHING
  }
}

function bounded({ holders, relays }: Learned): Learned {
  const valid = (endpoints: readonly Endpoint[]): Endpoint[] =>
    endpoints
      .filter(({ host, port }) => typeof host === 'string' && isHostIPv4(host) && isPort(port))
      .slice(0, ENDPOINTS_MAX)
      .map(({ host, port }) => ({ host, port }))
  const some = [...relays].filter(([key]) => typeof key === 'string').slice(0, NODES_MAX)
  return { holders: valid(holders), relays: new Map(some.map(([key, all]) => [key, valid(all)])) }
}
