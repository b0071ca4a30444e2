/**
 * Finds nodes of a topic on the local network and in the DHT, for a client without a node on its own machine. The addresses are hints,
 * and the client connects to them. Discovery works only for nodes that announce themselves, so it announces a temporary key and port 0,
 * which other nodes ignore.
 */
import { discover } from '../../discovery/all.ts'
import { newKeyPair } from '../../node/options/key-pair.ts'
import type { DerivedTopic } from '../../node/options/topic.ts'

/** The longest search, and how long it continues after the first address: the other nodes answer soon after it. */
const SEARCH_MS_MAX = 8000
const MORE_MS = 500

export async function discoverUrls(
  derived: DerivedTopic,
  env: Readonly<Record<string, string | undefined>>,
): Promise<string[]> {
  const wanted = env.RAFT_P2P_DHT
  const usual = derived.isPhrase || env.RAFT_P2P_BOOTSTRAP ? 'private' : 'public'
  const discovery = discover({
    dht: wanted === 'private' || wanted === 'public' || wanted === 'off' ? wanted : usual,
    bootstrap: env.RAFT_P2P_BOOTSTRAP ? env.RAFT_P2P_BOOTSTRAP.split(',') : [],
    dhtPort: null,
    lan: !/^(true|1|yes|on)$/i.test(env.RAFT_P2P_NO_LAN ?? ''),
    local: null,
    seeds: [],
  })
  const found = new Set<string>()
  await new Promise<void>((resolve) => {
    const limit = setTimeout(resolve, SEARCH_MS_MAX)
    const soon = (): void => {
      clearTimeout(limit)
      setTimeout(resolve, MORE_MS)
    }
    discovery.announce(
      {
        discoveryKey: derived.discoveryKey,
        keyPair: newKeyPair(),
        port: 0,
        host: '0.0.0.0',
        urls: [],
      },
      {
        hint({ url }) {
          if (found.size === 0) soon()
          found.add(url)
        },
        swept: () => {
          if (found.size > 0) soon()
        },
        warning: () => {},
      },
    )
    discovery.eager(true)
  })
  await discovery.close()
  return [...found]
}
