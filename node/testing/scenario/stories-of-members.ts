/**
 * Stories (narrated runs of the simulator, see story.ts) of how nodes become members, and of the
 * snapshots that bring a member up to date.
 */
import type { Stage } from './stage.ts'
import type { StageNode } from './stage-node.ts'
import {
  add,
  cast,
  firstAs,
  names,
  type Script,
  type Story,
  settled,
  tell,
  until,
  wait,
} from './story.ts'

export const founding: Story = {
  source: 'Not in the paper',
  title: 'A cluster founds itself',
  nodes: 3,
  startsBlank: true,
  *script(stage) {
    yield* tell(
      stage,
      `Three blank nodes start with the same topic. They have no list of members,
      and none of them is the first.`,
    )
    const first = yield* until(() => stage.nodes.find(({ lastIndex }) => lastIndex > 0))
    yield* tell(
      stage,
      `One node has offered a list of members, and all have pledged to it on disk.
      ${first.name} knows all three pledges, and writes the list as entry 1.`,
    )
    const leader = yield* firstAs('leader', stage.nodes)
    yield* tell(stage, `From here on it is Raft: ${leader.name} wins an ordinary election.`)
  },
}

function isJoint({ configuration }: StageNode): boolean {
  return configuration !== null && configuration.votersOutgoing.length > 0
}

/**
 * Starts two more nodes, and waits until the leader has appended the joint configuration that makes
 * them voters. Returns the two nodes.
 */
function* growToFive(stage: Stage, leader: StageNode): Script<StageNode[]> {
  const added = [stage.addNode(), stage.addNode()]
  stage.apply('start', ...added)
  yield* settled(stage)
  yield* tell(
    stage,
    `The cluster grows from three voters to five. ${names(...added)} have joined
    as stand-bys: they get the log, but have no vote yet.`,
  )
  yield* until(() => isJoint(leader))
  return added
}

export const twoMajorities: Story = {
  source: 'Figure 10',
  title: 'The danger of two majorities',
  nodes: 3,
  *script(stage) {
    const [old, ...unaware] = cast(stage)
    const side = [old, ...(yield* growToFive(stage, old))]
    stage.apply('partition', ...unaware)
    yield* until(() => side.every(isJoint))
    yield* tell(
      stage,
      `The network splits in the middle of the change. ${names(...unaware)} are two
      of the old three, and ${names(...side)} are three of the new five. After a direct switch
      each side could have a leader.`,
    )
    const leader = yield* firstAs('leader', unaware)
    yield* add(stage, leader, 2)
    yield* until(() => old.role !== 'leader')
    yield* tell(
      stage,
      `Only ${leader.name} leads and commits. The other side has a joint
      configuration, which needs a majority of the old voters too.`,
    )
    stage.apply('heal', ...unaware)
    yield* until(
      () =>
        stage.isSettled && stage.nodes.every((node) => !isJoint(node) && node.role !== 'learner'),
    )
    yield* tell(stage, 'The network heals, and the leader makes the change again. Five nodes vote.')
  },
}

export const jointConsensus: Story = {
  source: 'Figure 11',
  title: 'From three voters to five',
  nodes: 3,
  *script(stage) {
    const [leader] = cast(stage)
    yield* growToFive(stage, leader)
    yield* wait(20)
    yield* tell(
      stage,
      `${leader.name} appends the joint configuration as entry ${leader.lastIndex}.
      Now each decision needs two of the old three voters, and three of the new five.`,
    )
    yield* until(() => !isJoint(leader))
    yield* wait(20)
    yield* tell(
      stage,
      `The joint entry is committed, so the old voters can never decide alone
      again. ${leader.name} appends the new configuration as entry ${leader.lastIndex}.`,
    )
    yield* settled(stage)
    yield* tell(
      stage,
      'That entry is committed too. Five nodes vote, and any two of them may fail.',
    )
  },
}

const EARLY_SNAPSHOTS = {
  snapshotEntries: 9,
  snapshotTailEntries: 1,
  snapshotChunkBytes: 512,
  snapshotPullsMax: 1,
}

function* addUntilCompacted(stage: Stage, leader: StageNode): Script {
  while (stage.nodes.some((node) => node.isUp && node.baseIndex === 0)) yield* add(stage, leader)
  yield* settled(stage)
}

export const compaction: Story = {
  source: 'Figure 12',
  title: 'A snapshot replaces the log',
  nodes: 3,
  limits: EARLY_SNAPSHOTS,
  *script(stage) {
    const [leader, follower] = cast(stage)
    yield* add(stage, leader, 3)
    yield* tell(stage, 'The log grows with each write, but the state is still one number.')
    yield* addUntilCompacted(stage, leader)
    yield* tell(
      stage,
      `Each node has saved its state as a snapshot, and dropped old entries. The
      log of ${leader.name} now begins with entry ${leader.baseIndex + 1}.`,
    )
    stage.apply('cut', follower)
    yield* wait(300)
    stage.apply('start', follower)
    yield* until(() => follower.counter === leader.counter)
    yield* tell(
      stage,
      `${follower.name} has lost power and started again. It loads its snapshot
      and applies the entries behind it: x is ${follower.counter} again.`,
    )
  },
}

export const snapshotSent: Story = {
  source: 'Figure 13',
  title: 'Too far behind for the log',
  nodes: 3,
  limits: EARLY_SNAPSHOTS,
  *script(stage) {
    const [leader, late] = cast(stage)
    stage.apply('kill', late)
    yield* addUntilCompacted(stage, leader)
    yield* tell(
      stage,
      `${late.name} is down, and needs entry ${late.lastIndex + 1} next. The leader
      has replaced that entry with a snapshot.`,
    )
    stage.apply('start', late)
    yield* until(() =>
      stage.flights.some(({ frames }) => frames.some(({ type }) => type === 'snapshotChunk')),
    )
    yield* wait(15)
    yield* tell(
      stage,
      `${late.name} is back, and gets the snapshot in chunks. In the paper the
      leader pushes them. Here the follower pulls them at its own pace.`,
    )
    yield* settled(stage)
    yield* tell(
      stage,
      `${late.name} has replaced its log with the snapshot, and follows again. Its
      x is ${late.counter}, as on the other nodes.`,
    )
  },
}
