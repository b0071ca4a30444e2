/**
 * The addresses that the operator gave: `--peer ws://...`. The keys of the nodes there are not
 * known. A name may stand for several nodes, as that of a Compose service or of a headless
 * Kubernetes service does, and a dial reaches only one of them. So each of its IP addresses is
 * reported too, as a hint: an address to dial.
 */
import { lookup } from 'node:dns/promises'
import { isIP } from 'node:net'
import { bareHost, isHintUrl } from './addresses.ts'
import type { Discovery, DiscoveryEvents } from './discovery.ts'
import { Pace, type PaceOptions } from './pace.ts'

/** Returns the IP addresses of a host name. */
export type Resolve = (name: string) => Promise<readonly string[]>

const PACE: PaceOptions = { eagerMs: 1000, quietMsMin: 10_000, quietMsMax: 60_000 }
/** The longest that founding waits for the first DNS answer. */
const FIRST_LOOK_MS_MAX = 2000

const resolveBySystem: Resolve = async (name) =>
  (await lookup(name, { all: true })).map(({ address }) => address)

/**
 * Reports each URL once, because the dialer keeps retrying it. Host names are resolved every second
 * while nodes are missing, and rarely otherwise.
 */
export function createSeedsDiscovery(
  urls: readonly string[],
  resolve: Resolve = resolveBySystem,
): Discovery {
  const valid = urls.filter(isHintUrl)
  const named = valid.filter((url) => isIP(bareHost(url)) === 0)
  const paces = named.map(() => new Pace(PACE))
  let timer: ReturnType<typeof setTimeout> | undefined
  return {
    name: 'seeds',
    announce(_self, events) {
      for (const url of urls.filter((one) => !isHintUrl(one))) {
        const shown = String(url).slice(0, 256)
        events.warning('seed-malformed', `${shown} is not a ws:// or wss:// URL`)
      }
      // The hints are deferred, because the caller of `announce` is still being constructed.
      queueMicrotask(async () => {
        for (const url of valid) events.hint({ nodeKey: null, url, source: 'seeds' })
        const looks = named.map(
          (url, at) =>
            new Promise<void>((looked) => {
              void followName(url, { resolve, pace: paces[at] as Pace, events, looked })
            }),
        )
        if (looks.length > 0 && paces[0]?.closed === false) {
          timer = setTimeout(() => events.swept(), FIRST_LOOK_MS_MAX)
          await Promise.all(looks)
          clearTimeout(timer)
        }
        events.swept()
      })
    },
    eager(wanted) {
      for (const pace of paces) pace.eager(wanted)
    },
    async close() {
      clearTimeout(timer)
      for (const pace of paces) pace.close()
    },
  }
}

interface Following {
  readonly resolve: Resolve
  readonly pace: Pace
  readonly events: DiscoveryEvents
  /** Called after each look-up, found or not. */
  readonly looked: () => void
}

/**
 * Resolves the URL's host name repeatedly, and reports its IP addresses as hints. It reports none
 * while the name has only ever had one address of each IP version, because that may be a proxy that
 * routes by name.
 */
async function followName(
  url: string,
  { resolve, pace, events, looked }: Following,
): Promise<void> {
  const { hostname } = new URL(url)
  const firstByVersion = new Map<number, string>()
  let isSeveral = false
  for (; !pace.closed; await pace.wait()) {
    const addresses = await resolve(hostname).catch(() => [])
    for (const address of addresses) {
      firstByVersion.getOrInsert(isIP(address), address)
      isSeveral ||= firstByVersion.get(isIP(address)) !== address
    }
    for (const address of isSeveral ? addresses : []) {
      const direct = new URL(url)
      direct.hostname = isIP(address) === 6 ? `[${address}]` : address
      events.hint({ nodeKey: null, url: direct.href, source: 'dns' })
    }
    looked()
  }
}
