/**
 * Stories (narrated runs of the simulator, see story.ts) of how an entry is copied, committed,
 * replaced and read.
 */
import type { Stage } from './stage.ts'
import {
  add,
  cast,
  firstAs,
  names,
  propose,
  type Story,
  settled,
  tell,
  until,
  wait,
} from './story.ts'

export const oneWrite: Story = {
  source: 'Figure 1',
  title: 'One write, end to end',
  nodes: 3,
  *script(stage) {
    const [leader] = cast(stage)
    yield* tell(
      stage,
      `Each node has a log and a state machine. The state is one counter, x, and
      it is 0 on all three. A client is about to add 1.`,
    )
    const index = yield* propose(stage, leader)
    yield* tell(
      stage,
      `The leader ${leader.name} appends the command as entry ${index}, and sends
      it to the followers. x is still 0.`,
    )
    yield* until(() => leader.commitIndex >= index)
    yield* tell(
      stage,
      `A majority has the entry on disk, so it is committed. ${leader.name}
      applies it, and answers the client: x is 1.`,
    )
    yield* settled(stage)
    yield* tell(
      stage,
      `The followers hear of the commit, and apply the entry too. The same
      commands in the same order make the same state.`,
    )
  },
}

export const durability: Story = {
  source: 'Figure 2',
  title: 'Save first, then answer',
  nodes: 3,
  *script(stage) {
    const [leader, ...followers] = cast(stage)
    stage.apply('slow', ...followers)
    const index = yield* propose(stage, leader)
    yield* wait(150)
    yield* tell(
      stage,
      `A node must save before it answers. The disks of ${names(...followers)} are
      slow, so they have entry ${index} only in memory. The client waits.`,
    )
    yield* until(() => leader.commitIndex >= index)
    stage.apply('cut', ...stage.nodes)
    yield* tell(
      stage,
      `A second disk has the entry, and the client is told that x is 1. In the
      same millisecond all three machines lose power.`,
    )
    stage.apply('fast', ...followers)
    stage.apply('start', ...stage.nodes)
    const read = stage.clients.callOnce('read', yield* settled(stage))
    yield* until(() => read.value !== null)
    yield* tell(
      stage,
      `The power is back. Each node reads term, vote and log from its disk. They
      elect a leader, and a client reads x: it is ${read.value}.`,
    )
  },
}

export const commit: Story = {
  source: 'Figure 6',
  title: 'What counts as committed',
  nodes: 5,
  *script(stage) {
    const [leader, second, third, fourth, fifth] = cast(stage)
    stage.apply('freeze', fifth)
    yield* add(stage, leader, 2)
    stage.apply('freeze', fourth)
    yield* add(stage, leader, 2)
    yield* tell(
      stage,
      `Logs may differ in length: ${names(fourth, fifth)} are frozen. Entry
      ${leader.lastIndex} is on three disks of five, so it is committed.`,
    )
    stage.apply('freeze', third)
    const index = yield* propose(stage, leader)
    yield* until(() => second.stableIndex >= index)
    yield* wait(50)
    yield* tell(
      stage,
      `${third.name} freezes too. Entry ${index} is on two disks only. It is not
      committed, and no node applies it.`,
    )
    stage.apply('thaw', fifth)
    yield* until(() => leader.commitIndex >= index)
    yield* tell(
      stage,
      `Any third disk is enough. ${fifth.name} wakes up and catches up, and entry
      ${index} is committed.`,
    )
  },
}

export const repair: Story = {
  source: 'Figure 7',
  title: 'Logs that disagree',
  nodes: 5,
  *script(stage) {
    const [old, short] = cast(stage)
    stage.apply('partition', old)
    for (let left = 3; left > 0; left--) yield* propose(stage, old)
    yield* tell(
      stage,
      `The leader ${old.name} is cut off. It takes three writes that reach no
      other node.`,
    )
    stage.apply('cut', old, short)
    stage.apply('heal', old)
    const leader = yield* settled(stage)
    yield* add(stage, leader, 4)
    yield* tell(
      stage,
      `${names(old, short)} lose power, and ${leader.name} leads the others. Now
      ${short.name} lacks entries, and ${old.name} has three that the leader does not have.`,
    )
    stage.apply('start', old, short)
    yield* settled(stage)
    yield* tell(
      stage,
      `Both come back. Each keeps its log up to the last entry that matches the
      leader's, and takes the rest from the leader. The three extra entries are gone.`,
    )
  },
}

/**
 * Limits each Append to one entry, so that an old entry can arrive without the new one after it.
 */
const SINGLE_ENTRIES = { appendBytesMax: 1 }

/**
 * Parts (a) to (c) of the Raft paper's figure 8: an entry of an old term reaches a majority, but is
 * not committed.
 */
function* oldEntryOnMajority(stage: Stage) {
  const [first, second, ...rest] = cast(stage)
  stage.apply('partition', first, second)
  const index = yield* propose(stage, first)
  yield* until(() => second.stableIndex >= index)
  yield* tell(
    stage,
    `(a) ${first.name} leads term ${first.term}. Its entry ${index} reaches only
    ${second.name}.`,
  )
  stage.apply('cut', first, second)
  const rival = yield* firstAs('leader', rest)
  yield* until(() => rival.stableIndex >= index)
  stage.apply('cut', rival)
  stage.apply('heal', first, second)
  yield* tell(
    stage,
    `(b) Both lose power. ${rival.name} wins term ${rival.term}, writes another
    entry ${index}, and loses power before that entry reaches any node.`,
  )
  stage.apply('start', first)
  const voters = stage.others(first, second, rival)
  while (!voters.every((voter) => stage.isCut(first, voter))) {
    yield
    for (const voter of voters) stage.setCut(first, voter, voter.lastIndex >= index)
  }
  // The acknowledgements are still on their way to the leader.
  yield* wait(70)
  yield* tell(
    stage,
    `(c) ${first.name} comes back, wins term ${first.term}, and copies its old
    entry before its links fail. Entry ${index} is on four disks of five, and yet
    ${first.name} does not commit it.`,
  )
  return { first, second, rival, index }
}

export const oldEntryLost: Story = {
  source: 'Figure 8',
  title: 'On a majority, and still lost',
  nodes: 5,
  limits: SINGLE_ENTRIES,
  *script(stage) {
    const { first, second, rival, index } = yield* oldEntryOnMajority(stage)
    stage.apply('cut', first)
    stage.apply('heal', first)
    stage.apply('start', rival)
    yield* settled(stage)
    stage.apply('start', first, second)
    yield* settled(stage)
    yield* tell(
      stage,
      `(d) ${first.name} fails again. ${rival.name} wins with its newer last entry,
      and overwrites entry ${index} everywhere. That is why a leader counts copies only for
      entries of its own term. No client was told that the lost write had succeeded.`,
    )
  },
}

export const oldEntryKept: Story = {
  source: 'Figure 8 (e)',
  title: 'The other ending',
  nodes: 5,
  limits: SINGLE_ENTRIES,
  *script(stage) {
    const { first, rival, index } = yield* oldEntryOnMajority(stage)
    stage.apply('heal', first)
    const leader = yield* settled(stage)
    yield* tell(
      stage,
      `(e) This time an entry of the leader's own term reaches a majority. That
      commits it, and entry ${index} before it.`,
    )
    stage.apply('cut', leader)
    stage.apply('start', rival)
    const next = yield* settled(stage)
    yield* tell(
      stage,
      `${leader.name} fails, and ${rival.name} comes back. Its log is behind now,
      so it cannot win. ${next.name} leads, and entry ${index} stays.`,
    )
  },
}

export const staleRead: Story = {
  source: 'Section 8',
  title: 'The check catches a stale read',
  nodes: 3,
  *script(stage) {
    const [leader, apart] = cast(stage)
    stage.apply('partition', apart)
    yield* add(stage, leader, 2)
    yield* tell(stage, `${apart.name} is cut off. The others have counted to 2, and its x is 0.`)
    const read = stage.clients.callOnce('read', apart)
    yield* until(() => read.endMs !== null)
    yield* tell(
      stage,
      `A client reads from ${apart.name}, and gets no value. A node answers a read
      only when the leader and a majority confirm that its state is current.`,
    )
    stage.apply('stale', apart)
    const stale = stage.clients.callOnce('read', apart)
    yield* until(() => stale.endMs !== null)
    stage.apply('fresh', apart)
    yield* tell(
      stage,
      `A client may ask for a stale read instead. It gets ${stale.value} at once,
      and the check of the history fails. That is why reads are linearizable by default.`,
    )
  },
}
