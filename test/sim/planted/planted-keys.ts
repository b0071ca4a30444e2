/** Planted bugs of transactions, counters, leases and the history of changes (docs/guide/keys.md). */
import type { PlantedBug } from './planted-bugs.ts'

export const KEY_BUGS: readonly PlantedBug[] = [
  {
    name: 'a transaction runs up to the step that is refused',
    file: 'node/state/kv/transactions.ts',
    find: "    if (typeof plan === 'string') return refusedTransaction(plan)\n",
    replace: "    if (typeof plan === 'string') break\n",
    breaks: 'docs/guide/keys.md, transactions',
  },
  {
    name: 'each change of a transaction has a revision of its own',
    file: 'node/state/kv/transactions.ts',
    find: 'writeKey(keyspace, step, { after, place, revision })',
    replace: 'writeKey(keyspace, step, { after, place, revision: keyspace.revision + 1 })',
    breaks: 'docs/guide/keys.md, transactions',
  },
  {
    name: 'the queries of a transaction see its own writes',
    file: 'node/state/kv/transactions.ts',
    find: "      return isTooLong(keyspace.items.find(step.key).item) ? 'too-long' : answer(keyspace, step)\n",
    replace: '      return () => answer(keyspace, step)\n',
    breaks: 'docs/guide/keys.md, transactions',
  },
  {
    name: 'an increment of an absent key counts nothing',
    file: 'node/state/kv/key-operations.ts',
    find: '  const before = present.length === 0 ? 0 : wholeNumberOf(present)\n',
    replace: '  const before = present.length === 0 ? -1 : wholeNumberOf(present)\n',
    breaks: 'docs/guide/keys.md, counters',
  },
  {
    name: 'a lease begins at the time of the last entry, not now',
    file: 'node/replica/write-intake.ts',
    find: 'if (estimateMs < this.#stampedUntilMs) return true',
    replace: 'if (estimateMs >= 0) return true',
    breaks: 'docs/guide/keys.md, leases',
    check: 'lease',
  },
  {
    name: 'a lease that is kept alive ends when it would have ended before',
    file: 'node/state/kv/leases.ts',
    find: 'this.#set(id, { ...lease, endsMs: this.#endOf(lease.ttlMs) })',
    replace: 'this.#set(id, { ...lease })',
    breaks: 'docs/guide/keys.md, leases',
  },
  {
    name: 'a lease that ends leaves a key behind',
    file: 'node/state/kv/leases.ts',
    find: '    return keys\n',
    replace: '    return keys.slice(1)\n',
    breaks: 'docs/guide/keys.md, leases',
  },
  {
    name: 'a deletion is missing in the history',
    file: 'node/state/kv/keyspace.ts',
    find: "    this.history.append('delete', ",
    replace: "    if (revision < 0) this.history.append('delete', ",
    breaks: 'docs/guide/keys.md, history',
    check: 'history',
  },
]
