/**
 * Mutants of the rules above the log, whose code runs in no simulated world. The test file that
 * holds the rule must fail with each.
 */
import type { PlantedBug } from './planted-bugs.ts'

export const HELD_BUGS: readonly PlantedBug[] = [
  {
    name: 'plans: an item is changed although it has another version than planned',
    file: 'backup/undo/planned.ts',
    find: 'if (this.versionOf(name) === version) return true',
    replace: 'if (this.versionOf(name) === version || version >= 0) return true',
    breaks: 'rule 63',
    heldBy: 'test/process/cli/confirmed.test.ts',
  },
  {
    name: 'successor: the only voter goes on beside its successor',
    file: 'node/runtime/monitors/own-successor.ts',
    find: 'if (this.#believes(replica, nodeKey)) return',
    replace: 'if (this.#believes(replica, nodeKey) && nowMs < 0) return',
    breaks: 'rule 64',
    heldBy: 'test/process/data/successor.test.ts',
  },
  {
    name: 'successor: the copy of a linked stand-by stops the voter',
    file: 'node/runtime/monitors/own-successor.ts',
    find: 'return this.#parts.peers.linkTo(peerIdOf(member)) === null',
    replace: 'return peerIdOf(member) !== null',
    breaks: 'rule 64',
    heldBy: 'test/process/data/successor.test.ts',
  },
  {
    name: 'fence: a write goes on although its caller has gone',
    file: 'objects/fenced-write.ts',
    find: "    if (hasGivenUp?.()) return ['overtaken']\n",
    replace: '',
    breaks: 'rule 65',
    heldBy: 'test/unit/objects/late-writes.test.ts',
  },
  {
    name: 'fallbacks: the version with two copies is not kept',
    file: 'objects/catalog/objects.ts',
    find: "  if (change.type !== 'putInline') yield* keepFallback(catalog, change, extents)\n",
    replace: '',
    breaks: 'rule 66',
    heldBy: 'test/sim/objects/losses.test.ts',
  },
  {
    name: 'fallbacks: the stand-by deletes the files of one',
    file: 'objects/chunks/copies.ts',
    find: ' && !isRetained(catalog, one, head.asker ?? 0)',
    replace: '',
    breaks: 'rule 66',
    heldBy: 'test/sim/objects/losses.test.ts',
  },
  {
    name: 'backups: the second copy of a damaged file is not read',
    file: 'backup/repository.ts',
    find: '      if (twin === null) throw error\n',
    replace: '      if (twin !== path) throw error\n',
    breaks: 'rule 67',
    heldBy: 'test/sim/backup/damage.test.ts',
  },
  {
    name: 'backups: a prune takes the files of a run that is under way',
    file: 'backup/prune.ts',
    find: 'isRunning && !gone.has(',
    replace: 'false && !gone.has(',
    breaks: 'rule 67',
    heldBy: 'test/sim/backup/pruning.test.ts',
  },
  {
    name: 'full disk: the only voter reads before it has applied its log',
    file: 'node/replica/replica.ts',
    find: 'Math.max(log.stableIndex, log.configuration?.index ?? 0)',
    replace: '0',
    breaks: 'rule 69',
    heldBy: 'test/unit/node/replica/full-disk-reads.test.ts',
  },
  {
    name: 'full disk: one of three voters reads without a leader',
    file: 'node/replica/replica.ts',
    find: 'isSoleVoter = tracker.selfIsVoter && tracker.voters.length === 1',
    replace: 'isSoleVoter = tracker.selfIsVoter',
    breaks: 'rule 69',
    heldBy: 'test/unit/node/replica/full-disk-reads.test.ts',
  },
  {
    name: 'empty objects: a folder is deleted although it has changed',
    file: 'objects/catalog/objects.ts',
    find: "    if (!namesAll(catalog, { bucket, key: folder }, objects)) return ['PreconditionFailed']\n",
    replace: '',
    breaks: 'rule 70',
    heldBy: 'test/unit/objects/empty-databases.test.ts',
  },
]
