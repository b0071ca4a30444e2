/**
 * Sums up the objects and their copies for `status`. It reads counters only, so its cost does not
 * grow with the data.
 */
import type { ObjectsStatus } from '../protocol/status.ts'
import type { Catalog, HolderSet } from './catalog/catalog.ts'
import { KEYS } from './catalog/records.ts'
import { copiesWanted, reachableIds } from './chunks/placement.ts'
import type { Member } from './host.ts'

/** Returns null before the first bucket. */
export function healthOf(catalog: Catalog, members: readonly Member[]): ObjectsStatus | null {
  const { store } = catalog
  if (store === null) return null
  const [sets, reachable, wanted] = [
    catalog.holderSets(),
    reachableIds(members),
    copiesWanted(members),
  ]
  const copiesOf = ({ holders }: HolderSet): number =>
    holders.filter((one) => reachable.includes(one)).length
  const sum = (of: (set: HolderSet) => number): number =>
    sets.reduce((total, set) => total + of(set), 0)
  const usage = catalog.counter(KEYS.usage(''))
  return {
    buckets: catalog.counter(KEYS.buckets).count,
    objects: usage.count,
    bytes: usage.bytes,
    inlineBytes: catalog.counter(KEYS.inline).bytes,
    chunks: sum(({ count }) => count),
    copiesWanted: wanted,
    fewestCopies: sets.reduce(
      (fewest, set) => Math.min(fewest, copiesOf(set)),
      Math.min(wanted, reachable.length),
    ),
    missingCopies: sum((set) => set.count * Math.max(0, wanted - copiesOf(set))),
    unreadableChunks: sum((set) => (copiesOf(set) === 0 ? set.count : 0)),
    isCollectionHeld: store.isHeld,
    disks: members.map(({ memberId }) => ({
      memberId,
      bytes: sum(({ holders, bytes }) => (holders.includes(memberId) ? bytes : 0)),
      isFull: store.full.includes(memberId),
    })),
  }
}
