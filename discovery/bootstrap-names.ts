/**
 * Remembers the addresses of bootstrap nodes that are given by name. In a small DHT, dht-rpc looks
 * each name up before each query, one after the other, so a slow name server would use up the
 * query's deadline. Here only the first use of a name waits for the resolver.
 */
import { lookup } from 'node:dns/promises'

/**
 * How long a look-up's answer counts as fresh. A later caller still gets the old answer, and starts
 * a new look-up for the callers after it.
 */
const FRESH_MS = { found: 10_000, missing: 1000 }

const known = new Map<string, { address: Promise<string | null>; freshUntilMs: number }>()

/** Returns the IPv4 address of the host, or null if it has none. */
export function bootstrapAddress(host: string): Promise<string | null> {
  const before = known.get(host)
  if (before !== undefined && performance.now() < before.freshUntilMs) return before.address
  const looking = lookup(host, 4).then(
    ({ address }) => address,
    () => null,
  )
  const address = before?.address ?? looking
  known.set(host, { address, freshUntilMs: Number.POSITIVE_INFINITY })
  void looking.then((found) => {
    const freshUntilMs = performance.now() + FRESH_MS[found === null ? 'missing' : 'found']
    known.set(host, { address: looking, freshUntilMs })
  })
  return address
}
