/**
 * The helpers with which stories are written. A *story* is a scripted run of the simulator, with
 * narration. It only causes faults, makes calls and waits for what the nodes do. It must never
 * write a log or pick a winner, so it works with any seed.
 */
import type { Stage, StageOptions } from './stage.ts'
import type { StageNode } from './stage-node.ts'

/** Each `yield` lets one millisecond pass. */
export type Script<Result = void> = Generator<void, Result, void>

export interface Story extends Omit<StageOptions, 'seed'> {
  /** The figure or section of the extended Raft paper that the story illustrates. */
  readonly source: string
  readonly title: string
  /** The story begins before the founding. */
  readonly startsBlank?: boolean
  script(stage: Stage): Script
}

/** Adds narration to the journal. The simulator page pauses here and shows the text. */
export function* tell(stage: Stage, text: string): Script {
  stage.journal.write('story', text.replace(/\s+/g, ' '))
  yield
}

export function* until<Found>(find: () => Found | false | null | undefined): Script<Found> {
  for (;;) {
    const found = find()
    if (found) return found
    yield
  }
}

export function* wait(ms: number): Script {
  for (let left = ms; left > 0; left--) yield
}

/**
 * Waits until every running node has applied the leader's whole log and no client waits, and
 * returns the leader.
 */
export function settled(stage: Stage): Script<StageNode> {
  return until(() => stage.isSettled && stage.leader)
}

export function firstAs(role: StageNode['role'], nodes: readonly StageNode[]): Script<StageNode> {
  return until(() => nodes.find((node) => node.role === role))
}

/**
 * Returns the leader, then its followers. With three nodes, only the first three elements are set.
 */
export function cast(stage: Stage): [StageNode, StageNode, StageNode, StageNode, StageNode] {
  const leader = stage.leader as StageNode
  return [leader, ...stage.others(leader)] as ReturnType<typeof cast>
}

/** Adds 1 to the counter x so many times, and waits for each answer. */
export function* add(stage: Stage, node: StageNode, times = 1): Script {
  for (let left = times; left > 0; left--) {
    const call = stage.clients.callOnce('add', node)
    yield* until(() => call.value !== null)
  }
}

/**
 * Asks the leader to add 1, and waits only until the entry is on the leader's own disk. Returns the
 * index of the entry.
 */
export function* propose(stage: Stage, leader: StageNode): Script<number> {
  const before = leader.lastIndex
  stage.clients.callOnce('add', leader)
  yield* until(() => leader.lastIndex > before && leader.stableIndex === leader.lastIndex)
  return leader.lastIndex
}

/** Joins the sorted names, as in `n1, n2 and n4`. */
export function names(...nodes: readonly StageNode[]): string {
  return nodes
    .map(({ name }) => name)
    .sort()
    .join(', ')
    .replace(/, (\w+)$/, ' and $1')
}
