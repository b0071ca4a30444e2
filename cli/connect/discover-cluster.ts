/**
 * Finds nodes of a topic on the local network and in the DHT, for a client without a node on its own machine. The addresses are hints,
 * and the client connects to them. Discovery works only for nodes that announce themselves, so it announces a temporary key and port 0,
 * which other nodes ignore.
 */
import { discover } from '../../discovery/all.ts'
import { discoveryOptions } from '../../node/local/from-options.ts'
import { type GivenOptions, resolveOptions } from '../../node/options/config.ts'
import { newKeyPair } from '../../node/options/key-pair.ts'
import type { DerivedTopic } from '../../node/options/topic.ts'
import { loadNativeCode } from '../../protocol/native-code.ts'

/** The longest search, and how long it continues after the first address: the other nodes answer soon after it. */
const SEARCH_MS_MAX = 8000
const MORE_MS = 500

const DISCOVERY_FLAGS = ['dht', 'bootstrap', 'no-lan', 'peer']

/** The addresses of the first of these topics that has any. `given`: the options of `join`, which mean the same here. */
export async function discoverUrls(
  topics: readonly DerivedTopic[],
  given: GivenOptions,
): Promise<string[]> {
  // The DHT and the link need it. Without it the search would only report that it found nothing.
  await loadNativeCode()
  const own = new Map([...given].filter(([flag]) => DISCOVERY_FLAGS.includes(flag)))
  const searches = topics.map((derived) => {
    const options = resolveOptions(own, { topic: '', isPhrase: derived.isPhrase, isTty: false })
    const discovery = discover(discoveryOptions({ ...options, local: false }, ''))
    return { derived, discovery, found: new Set<string>() }
  })
  await new Promise<void>((resolve) => {
    const limit = setTimeout(resolve, SEARCH_MS_MAX)
    const soon = (): void => {
      clearTimeout(limit)
      setTimeout(resolve, MORE_MS)
    }
    for (const { derived, discovery, found } of searches) {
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
    }
  })
  await Promise.all(searches.map(({ discovery }) => discovery.close()))
  return [...(searches.find(({ found }) => found.size > 0)?.found ?? [])]
}
