/**
 * Combines all discovery sources. A source that fails causes a warning and never stops the others.
 * `swept` is called once, when every source has finished its first search. DHT nodes that LAN and
 * local discovery find are fed into the private DHT.
 */
import type { Endpoint } from './addresses.ts'
import { DhtDiscovery, type PunchEvents } from './dht.ts'
import type { Discovery, Hint } from './discovery.ts'
import { mayHint } from './hint-rules.ts'
import { LanDiscovery } from './lan.ts'
import { LocalDiscovery } from './local.ts'
import { type NetworkView, UNKNOWN_NAT } from './nat.ts'
import { failSoon, type Punched } from './punches.ts'
import { createSeedsDiscovery } from './seeds.ts'

export interface DiscoverOptions {
  readonly dht: 'private' | 'public' | 'off'
  /** `host:port` of DHT nodes. */
  readonly bootstrap: readonly string[]
  /** The UDP port of the DHT node. Null picks a free one. */
  readonly dhtPort: number | null
  readonly lan: boolean
  /**
   * The folder that the nodes of this topic on this machine share. Null turns local discovery off.
   */
  readonly local: string | null
  /** ws:// or wss:// URLs. */
  readonly seeds: readonly string[]
  /** Where a client keeps what it has learned about the DHT (search-cache.ts). */
  readonly cacheFolder?: string | undefined
}

/** Several discovery sources behind the interface of a single one, except for its `name`. */
export type CombinedDiscovery = Omit<Discovery, 'name'>

export interface NetworkDiscovery extends CombinedDiscovery {
  view(): NetworkView
  /**
   * Opens a hole-punched stream to the node with this key. Returns a function that aborts the
   * attempt.
   */
  punch(nodeKey: string, punched: Punched): () => void
  /**
   * Whether a hole punch through a NAT with random ports began so recently that it may still
   * succeed. Such a punch may take half a minute.
   */
  isGuessingPorts(): boolean
  /** Whether the public DHT answers, but its first search or a first punch has not ended yet. */
  isSearching(): boolean
}

/**
 * Creates the discovery sources that the options ask for. Nothing starts before `announce`. Without
 * `punch`, hole punching is off.
 */
export function discover(options: DiscoverOptions, punch?: PunchEvents): NetworkDiscovery {
  let dht: DhtDiscovery | null = null
  let lan: LanDiscovery | null = null
  let local: LocalDiscovery | null = null
  const onDhtNode = (host: string, port: number): void => dht?.addBootstrap(host, port)
  if (options.dht !== 'off') {
    dht = new DhtDiscovery({
      mode: options.dht,
      bootstrap: options.bootstrap,
      dhtPort: options.dhtPort,
      cacheFolder: options.cacheFolder,
      punch,
      onAddress: () => {
        lan?.refresh()
        local?.refresh()
      },
    })
  }
  const dhtAddress = (): Endpoint | null => dht?.address ?? null
  if (options.lan) lan = new LanDiscovery({ onDhtNode, dhtAddress })
  const lan6 = options.lan ? new LanDiscovery({ family: 6 }) : null
  if (options.local !== null) {
    local = new LocalDiscovery({ directory: options.local, onDhtNode, dhtAddress })
  }
  const seeds = options.seeds.length > 0 ? createSeedsDiscovery(options.seeds) : null
  // The fast sources come first, so that their hints (candidate addresses) are dialled while the
  // DHT still loads.
  const parts = [seeds, local, lan, lan6, dht].filter((part) => part !== null)
  return {
    ...createDiscovery(parts),
    view: () => dht?.view() ?? { nat: UNKNOWN_NAT, seen: [] },
    punch: (nodeKey, punched) => dht?.punch(nodeKey, punched) ?? failSoon(punched),
    isSearching: () => dht?.isSearching ?? false,
    isGuessingPorts: () => dht?.isGuessingPorts ?? false,
  }
}

/**
 * Combines sources and enforces the contract of `DiscoveryEvents`, so that no source has to
 * suppress repeated or late events itself.
 */
export function createDiscovery(parts: readonly Discovery[]): CombinedDiscovery {
  let closing: Promise<void> | null = null
  return {
    announce(self, events) {
      if (closing !== null) return
      const missing = new Set(parts)
      const warned = new Set<string>()
      const hint = (one: Hint): void => {
        if (closing === null && mayHint(one)) events.hint(one)
      }
      const warning = (code: string, detail: string): void => {
        if (closing !== null || warned.has(`${code} ${detail}`)) return
        warned.add(`${code} ${detail}`)
        events.warning(code, detail)
      }
      for (const part of parts) {
        const swept = (): void => {
          if (closing === null && missing.delete(part) && missing.size === 0) events.swept()
        }
        try {
          part.announce(self, { hint, warning, swept })
        } catch (error) {
          warning('discovery-failed', `${part.name}: ${String(error)}`)
          queueMicrotask(swept)
        }
      }
      if (parts.length === 0) queueMicrotask(() => closing ?? events.swept())
    },
    eager(wanted) {
      for (const part of parts) part.eager(wanted)
    },
    close(linksClosed) {
      closing ??= Promise.allSettled(parts.map((part) => part.close(linksClosed))).then(() => {})
      return closing
    },
  }
}
