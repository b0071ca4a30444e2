/**
 * Finds nodes of a topic on the local network and in the DHT, for a client without a node on its
 * own machine. The addresses are unverified until the client connects to them. The search announces
 * nothing, and never accepts a connection.
 */
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type GivenOptions, resolveOptions } from '../../options/config.ts'
import type { Locator } from '../../protocol/secure/roaming-token.ts'
import type { OpenFinder } from '../connection/node-finder.ts'
import { discoveryOptions } from './discovery-options.ts'
import type { Discovered } from './known-cluster.ts'
import { NodeSearch } from './node-search.ts'

const DISCOVERY_FLAGS = ['dht', 'bootstrap', 'no-lan', 'no-punch', 'peer']
/**
 * A search is closed if no client has used it within this time, so that a command that never
 * connects can exit.
 */
const UNUSED_MS = 2000

/**
 * Searches for all `topics` at once. Once any search has found nodes or timed out, it returns the
 * first topic that has nodes by then, or null. `given` holds the discovery options, as for `join`.
 * `isPatient` is true if the user set no timeout, so that hole punching may take longer. `caches`
 * is the user's folder for caches, or null to keep nothing for the next search.
 */
export async function discoverCluster(
  topics: readonly Locator[],
  given: GivenOptions,
  isPatient: boolean,
  caches: string | null,
): Promise<Discovered | null> {
  const own = new Map([...given].filter(([flag]) => DISCOVERY_FLAGS.includes(flag)))
  // A user without a home folder gets no cache.
  const hasPlace = caches !== null && existsSync(dirname(caches))
  const cacheFolder = hasPlace ? join(caches, 'raft-p2p', 'dht') : undefined
  const start = ({ isPhrase, discoveryKey }: Locator): NodeSearch => {
    const options = resolveOptions(own, { topic: '', isPhrase, isTty: false })
    const where = { ...discoveryOptions({ ...options, local: false }, ''), cacheFolder }
    return new NodeSearch({ where, discoveryKey, punches: options.punch, isPatient })
  }
  const searches = topics.map(start)
  await Promise.race(searches.map((search) => search.settled))
  const index = searches.findIndex((search) => search.urls().length > 0)
  for (const other of searches) if (other !== searches[index]) other.release()
  const topic = topics[index]
  const found = searches[index]
  if (topic === undefined || found === undefined) return null
  let search = found
  let unused: NodeJS.Timeout | null = setTimeout(() => {
    unused = null
    found.release()
  }, UNUSED_MS)
  const finder: OpenFinder = async () => {
    if (unused !== null) clearTimeout(unused)
    else if (!search.hold()) search = start(topic)
    unused = null
    const held = search
    await held.settled
    return held
  }
  return { index, urls: found.urls(), finder, ended: async () => search.ending ?? undefined }
}
