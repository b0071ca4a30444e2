/**
 * The faults and repairs that a scenario's URL, a button of the simulator page or a story
 * (story.ts) can apply to a node, and the text that the journal of events shows for each.
 */
import type { Stage } from './stage.ts'
import { SLOW_DISK_MS, type StageNode } from './stage-node.ts'

interface Fault {
  /** The journal's text, which follows the name of the node. */
  readonly told: string
  readonly isHarm: boolean
  /** Returns false when the fault would change nothing. */
  applies(node: StageNode, stage: Stage): boolean
  apply(node: StageNode, stage: Stage): void
}

export type Verb =
  | 'cut'
  | 'kill'
  | 'start'
  | 'freeze'
  | 'thaw'
  | 'partition'
  | 'heal'
  | 'slow'
  | 'fast'
  | 'wipe'
  | 'stale'
  | 'fresh'

export const FAULTS: Readonly<Record<Verb, Fault>> = {
  cut: {
    told: 'loses power',
    isHarm: true,
    applies: (node) => node.isUp,
    apply: (node) => node.machine.kill('powerCut'),
  },
  kill: {
    told: 'is killed',
    isHarm: true,
    applies: (node) => node.isUp,
    apply: (node) => node.machine.kill('killed'),
  },
  start: {
    told: 'starts',
    isHarm: false,
    applies: (node) => !node.isUp,
    apply: (node) => node.machine.start(),
  },
  freeze: {
    told: 'freezes',
    isHarm: true,
    applies: (node) => node.isUp && !node.isFrozen,
    apply: (node) => node.machine.process?.pause(),
  },
  thaw: {
    told: 'runs again',
    isHarm: false,
    applies: (node) => node.isFrozen,
    apply: (node) => node.machine.process?.resume(),
  },
  partition: {
    told: 'is behind the partition',
    isHarm: true,
    applies: (node) => !node.isApart,
    apply: (node, stage) => stage.setApart(node, true),
  },
  heal: {
    told: 'is connected again',
    isHarm: false,
    applies: (node, stage) =>
      node.isApart ||
      stage.others(node).some((other) => !other.isApart && stage.isCut(node, other)),
    apply: (node, stage) => stage.setApart(node, false),
  },
  slow: {
    told: `needs ${SLOW_DISK_MS} ms for each write to its disk`,
    isHarm: true,
    applies: (node) => !node.isSlow,
    apply: (node) => node.setSlow(true),
  },
  fast: {
    told: 'has a fast disk again',
    isHarm: false,
    applies: (node) => node.isSlow,
    apply: (node) => node.setSlow(false),
  },
  wipe: {
    told: 'starts with an empty disk',
    isHarm: true,
    applies: () => true,
    apply: (node) => node.wipe(),
  },
  stale: {
    told: 'is asked for stale reads',
    isHarm: true,
    applies: (node) => node.reads !== 'stale',
    apply: (node) => {
      node.reads = 'stale'
    },
  },
  fresh: {
    told: 'is asked for linearizable reads',
    isHarm: false,
    applies: (node) => node.reads === 'stale',
    apply: (node) => {
      node.reads = 'linearizable'
    },
  },
}
