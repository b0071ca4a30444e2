/**
 * Finds a command's cluster: by the given addresses, among local nodes, or else by network
 * discovery, whose code is loaded only then.
 */
import { cachesFolder } from '../../base/files/home.ts'
import { loadNativeCode } from '../../base/native-code.ts'
import { findKnownCluster, type Target } from './known-cluster.ts'
import type { Wanted } from './wanted.ts'

export * from './known-cluster.ts'

/** Throws UsageError, TopicError, or CommandError `unreachable`. */
export function findCluster(wanted: Wanted): Promise<Target> {
  return findKnownCluster(wanted, async (...search) => {
    // The DHT and the encrypted link need the native addons. Load them first, or a failure would
    // look like an empty search.
    await loadNativeCode()
    // A command caches the results of its search in a file, for the next command. A program that
    // uses the library needs no cache, because its search stays open. Only a command passes
    // `stderr`, so that field tells the two apart.
    const caches = wanted.io.stderr === undefined ? null : cachesFolder(wanted.io.env)
    return (await import('./discover-cluster.ts')).discoverCluster(...search, caches)
  })
}
