/** How a command finds its cluster: known-cluster.ts with discovery, which the client library must not load. */
import { findKnownCluster, type Target } from './known-cluster.ts'
import type { Wanted } from './wanted.ts'

export * from './known-cluster.ts'

/** Throws UsageError, TopicError, or CommandError `unreachable`. */
export function findCluster(wanted: Wanted): Promise<Target> {
  return findKnownCluster(wanted, async (...search) =>
    (await import('./discover-cluster.ts')).discoverUrls(...search),
  )
}
