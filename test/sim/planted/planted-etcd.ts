/** Planted bugs of etcd's semantics: the callers of apps/etcd-callers.ts find them. */
import type { PlantedBug } from './planted-bugs.ts'

const BUGS: readonly Omit<PlantedBug, 'breaks' | 'preset'>[] = [
  {
    name: 'etcd: a noisy neighbour ends the watches on other keys',
    file: 'node/state/kv/reading/lost-changes.ts',
    find: '  if (first > last) return false\n',
    replace: '  return first <= last\n',
    seed: 240,
  },
  {
    name: 'etcd: a watch skips the changes that a noisy neighbour has pushed out',
    file: 'node/state/kv/reading/lost-changes.ts',
    find: 'if (first > last) return false',
    replace: 'return false',
    seed: 229,
  },
  {
    name: 'etcd: a read beside a noisy neighbour sees half of a large write',
    file: 'node/replica/replica.ts',
    find: 'return this.#applier.isMidEntry',
    replace: 'return false',
    seed: 121,
  },
  {
    name: 'users: a node keeps the rights of a revoked user',
    file: 'node/state/kv/users/users.ts',
    find: '    this.#rights.clear()\n',
    replace: '',
    seed: 260,
  },
  {
    name: 'users: a replaced token stays valid',
    file: 'node/state/kv/users/users.ts',
    find: 'generation === known.generation',
    replace: 'generation <= known.generation',
    seed: 306,
  },
  {
    name: 'users: a watch outlives its grant',
    file: 'node/gateway/requests/users/user-service.ts',
    find: 'this.mayRead(scope?.range ?? rangeOfCursor(cursor))',
    replace: 'this.rank !== null',
    check: 'users',
    seed: 306,
  },
  {
    name: 'etcd: an outage extends a lease again and again',
    file: 'node/state/kv/leases.ts',
    find: 'lease.isExtended || ',
    replace: '',
    seed: 30,
  },
  {
    name: 'etcd: a read does not see the put before it in its transaction',
    file: 'node/state/kv/etcd/transactions.ts',
    find: '    this.#view.set(item.key, item)\n',
    replace: '',
    seed: 521,
  },
  {
    name: 'etcd: a past read shows the state before the last change, not the first',
    file: 'node/state/kv/reading/past-view.ts',
    find: ' || previousRevision > this.#revision',
    replace: '',
    check: 'etcd',
    seed: 513,
  },
  {
    name: 'etcd: a read-only request is answered without a quorum',
    file: 'node/gateway/requests/etcd/etcd-store.ts',
    find: "return isStale ? 'stale' : 'linearizable'",
    replace: "return 'stale'",
    seed: 248,
  },
  {
    name: 'etcd: a snapshot loses which lease has a chosen id',
    file: 'node/state/kv/etcd/lease-ids.ts',
    find: '      if (leases.has(lease)) this.#leases.set(String(alias.chosen), lease)\n',
    replace: '',
    seed: 107,
  },
  {
    name: 'etcd: a watch reports progress before it has read its events',
    file: 'node/gateway/requests/etcd/etcd-watch.ts',
    find: 'const quiet = this.#isWaiting ?',
    replace: 'const quiet = this.revision > 0 ?',
    check: 'etcd-watch',
    seed: 305,
  },
  {
    name: 'etcd: a watch tells the whole prefix of its range',
    file: 'node/replica/watch-history.ts',
    find: 'scope?.range ?? rangeOfCursor',
    replace: 'rangeOfCursor',
    check: 'etcd-watch',
    seed: 305,
  },
]

export const ETCD_BUGS: readonly PlantedBug[] = BUGS.map((bug) => ({
  ...bug,
  breaks: "etcd's semantics (node/state/kv/etcd/)",
  preset: 'apps',
}))
