/**
 * Mutants of the diagnosis and of retries: the operated cluster finds them
 * (operated/operated-cluster.ts).
 */
import type { PlantedBug } from './planted-bugs.ts'

const breaks = 'docs/operating/troubleshooting.md'

export const OPERATED_BUGS: readonly PlantedBug[] = [
  {
    name: 'operated: a voter that is behind counts as ready',
    file: 'diagnosis/diagnosis.ts',
    find: 'isFull || backlogOf(status, voter) !== undefined',
    replace: 'isFull',
    breaks,
    check: 'tolerance',
    seed: 332,
  },
  {
    name: 'operated: empty disks are taken for stopped nodes',
    file: 'node/runtime/monitors/lost-quorum.ts',
    find: 'successorsOf(gone, applicants)',
    replace: 'successorsOf(gone, applicants.slice(0, 0))',
    breaks,
    check: 'remedy',
    seed: 113,
  },
  {
    name: 'operated: recover is advised on the shortest log',
    file: 'node/runtime/monitors/lost-quorum.ts',
    find: 'b.term - a.term || b.index - a.index',
    replace: 'a.term - b.term || a.index - b.index',
    breaks,
    check: 'remedy',
    seed: 114,
  },
  {
    name: 'operated: a refused copy forgets it at a restart',
    file: 'node/runtime/monitors/own-copy.ts',
    find: 'identity.update({ isCopy: true })',
    replace: 'identity.update({})',
    breaks: 'rule 37',
    check: 'copy',
    seed: 346,
  },
  {
    name: 'operated: an interrupted transfer begins the newest snapshot',
    file: 'node/snapshots/snapshot-fetching.ts',
    find: 'if (position > 0) this.#interrupted',
    replace: 'if (position < 0) this.#interrupted',
    breaks: 'docs/internals/snapshots.md',
    check: 'transfer',
    seed: 112,
  },
  {
    name: 'operated: a --peer address is given up',
    file: 'node/transport/carriers/dialer.ts',
    find: 'return isMember || isConfigured',
    replace: 'return isMember',
    breaks: 'docs/internals/links.md',
    check: 'late-network',
    seed: 39,
  },
  {
    name: 'operated: only the first address of a name is dialled',
    file: 'discovery/seeds.ts',
    find: 'isSeveral ? addresses : []',
    replace: 'isSeveral ? addresses.slice(0, 0) : []',
    breaks: 'docs/internals/links.md',
    check: 'late-network',
    seed: 346,
  },
]
