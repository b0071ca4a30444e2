/** Gathers the signs of other nodes from discovery, for the founding rule F11. */
import type { Hint } from '../../discovery/discovery.ts'
import type { SeenNode } from '../../discovery/nat.ts'
import type { Sighting } from '../founding/hold.ts'
import { dropOldest } from '../transport/links/known-starts.ts'
import type { WebSocketTransport } from '../transport/web-socket-transport.ts'

/**
 * How long a node counts as heard by mDNS. A blank node asks every second, but wireless networks
 * lose many multicast packets.
 */
const HEARD_MS = 10_000
/**
 * A node that mDNS has heard for a long time may just be rebooting when it falls silent. So it
 * still counts for half as long as it was heard, but at most this long.
 */
const REBOOT_MS = 120_000
/**
 * How long an answer through the DHT counts. A hole punch that keeps failing is repeated within
 * this time.
 */
const ANSWER_MS = 90_000
const NODES_MAX = 128

export class Sightings {
  readonly #heard = new Map<string, { sighting: Sighting; sinceMs: number; atMs: number }>()
  /** The first address in each node's DHT record. */
  readonly #listed = new Map<string, string>()

  hint({ nodeKey, url, source, isProved }: Hint): void {
    if (nodeKey === null) return
    if (source === 'dht' && !this.#listed.has(nodeKey)) this.#listed.set(nodeKey, url)
    if (source === 'lan') {
      // A node with several addresses keeps its first, so that the notice does not change.
      const shown = this.#heard.get(nodeKey)?.sighting.url ?? url
      const sighting: Sighting = {
        nodeKey,
        url: shown,
        source,
        sign: isProved ? 'proved' : 'running',
      }
      const atMs = performance.now()
      this.#heard.set(nodeKey, {
        sighting,
        sinceMs: this.#heard.get(nodeKey)?.sinceMs ?? atMs,
        atMs,
      })
    }
    dropOldest(this.#heard, NODES_MAX)
    dropOldest(this.#listed, NODES_MAX)
  }

  /** `seen` are the nodes that the DHT lists. */
  all(
    seen: readonly SeenNode[],
    dials: Pick<WebSocketTransport, 'silentPeers' | 'dialFailure'>,
  ): Sighting[] {
    for (const [nodeKey, { sinceMs, atMs }] of this.#heard) {
      const keptMs = Math.max(HEARD_MS, Math.min(REBOOT_MS, (atMs - sinceMs) / 2))
      if (performance.now() - atMs > keptMs) this.#heard.delete(nodeKey)
    }
    const all = [...this.#heard.values()].map(({ sighting }) => sighting)
    for (const { nodeKey, nat, answeredMsAgo } of seen) {
      const own = this.#listed.get(nodeKey)
      if (own === undefined || this.#heard.has(nodeKey)) continue
      const url = nat.address === null ? own : `${own} behind ${nat.address}`
      const sign = (answeredMsAgo ?? ANSWER_MS) < ANSWER_MS ? 'running' : 'named'
      all.push({ nodeKey, url, source: 'dht', sign })
    }
    for (const url of dials.silentPeers) {
      const isUnresolved = dials.dialFailure(url, Number.POSITIVE_INFINITY) === 'unresolved'
      all.push({ nodeKey: null, url, source: 'seeds', sign: 'named', isUnresolved })
    }
    return all
  }
}
