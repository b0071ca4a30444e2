/**
 * Stories (narrated runs of the simulator, see story.ts) of how a cluster gets a leader, and why it
 * never has two in a term.
 */
import { ELECTION_MS } from './stage.ts'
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

export const splitBrain: Story = {
  source: 'Figure 3',
  title: 'A split, but no split brain',
  nodes: 5,
  *script(stage) {
    const [old, friend, ...majority] = cast(stage)
    stage.apply('partition', old, friend)
    yield* tell(
      stage,
      `The network splits. The leader ${old.name} reaches only ${friend.name}.
      Raft promises one leader a term, and that a committed entry never changes.`,
    )
    const index = yield* propose(stage, old)
    yield* until(() => friend.stableIndex >= index)
    yield* tell(
      stage,
      `${old.name} takes a write as entry ${index}. Two disks of five are no
      majority, so the entry is not committed, and the client gets no answer.`,
    )
    const leader = yield* firstAs('leader', majority)
    yield* add(stage, leader, 2)
    yield* tell(
      stage,
      `${names(...majority)} are a majority. They elect ${leader.name} for term
      ${leader.term}, and commit two writes. Their entry ${index} is another one.`,
    )
    stage.apply('heal', old, friend)
    yield* settled(stage)
    yield* tell(
      stage,
      `The network heals. ${names(old, friend)} drop their entry ${index} and
      take the log of the majority. No answer to a client was taken back.`,
    )
  },
}

export const roles: Story = {
  source: 'Figure 4',
  title: 'Follower, candidate, leader',
  nodes: 5,
  *script(stage) {
    const [old, ...others] = cast(stage)
    stage.apply('freeze', old)
    yield* tell(
      stage,
      `Followers stay followers while they hear heartbeats. Now the leader
      ${old.name} freezes, as in a long garbage collection.`,
    )
    const first = yield* firstAs('preCandidate', others)
    yield* wait(15)
    yield* tell(
      stage,
      `The random timer of ${first.name} runs out first. It asks whether it could
      win. This pre-vote is not in the figure; it keeps a lone node from raising the term.`,
    )
    const candidate = yield* firstAs('candidate', others)
    yield* wait(15)
    yield* tell(
      stage,
      `A majority would vote for ${candidate.name}. It becomes a candidate: it
      begins term ${candidate.term}, votes for itself, and asks for the other votes.`,
    )
    const leader = yield* firstAs('leader', others)
    yield* tell(
      stage,
      `${leader.name} has the votes of a majority, and leads. The frozen
      ${old.name} still believes that it leads too, but in the older term ${old.term}.`,
    )
    stage.apply('thaw', old)
    yield* settled(stage)
    yield* tell(stage, `${old.name} wakes up, sees a higher term, and becomes a follower.`)
  },
}

export const terms: Story = {
  source: 'Figure 5',
  title: 'A term without a leader',
  nodes: 3,
  *script(stage) {
    const [old, one, other] = cast(stage)
    yield* add(stage, old, 2)
    yield* settled(stage)
    yield* tell(
      stage,
      `Raft divides time into terms. Each begins with an election. ${old.name} won
      term ${old.term}, and its entries carry that number.`,
    )
    stage.apply('cut', old)
    yield* until(() => one.term > old.term && other.term > old.term)
    const candidate = yield* firstAs('candidate', [one, other])
    const { term } = candidate
    stage.apply('partition', candidate)
    yield* tell(
      stage,
      `${old.name} has lost power, and ${candidate.name} begins term ${term}. The
      network fails before a vote comes back. A split vote would have the same result.`,
    )
    yield* until(() => one.role !== 'candidate' && other.role !== 'candidate')
    stage.apply('heal', candidate)
    const leader = yield* settled(stage)
    yield* add(stage, leader, 2)
    yield* tell(
      stage,
      `The network is back, and ${leader.name} wins term ${leader.term}. Term
      ${term} never had a leader: no entry in any log carries its number.`,
    )
  },
}

export const overlap: Story = {
  source: 'Figure 9',
  title: 'Two majorities always meet',
  nodes: 5,
  *script(stage) {
    const [old, second, witness, ...absent] = cast(stage)
    stage.apply('cut', ...absent)
    yield* add(stage, old)
    const index = old.commitIndex
    yield* tell(
      stage,
      `Entry ${index} is committed on the smallest majority:
      ${names(old, second, witness)}. The client has its answer.`,
    )
    stage.apply('cut', old, second)
    stage.apply('start', ...absent)
    yield* tell(
      stage,
      `Two of them lose power, and ${names(...absent)} come back. Of the three
      running nodes only ${witness.name} has entry ${index}. Can the other two outvote it?`,
    )
    yield* firstAs('leader', stage.nodes)
    yield* tell(
      stage,
      `No. A winner needs all three votes, and ${witness.name} gives none to a log
      that is behind its own. So only ${witness.name} can win, and it does.`,
    )
    yield* settled(stage)
    yield* tell(
      stage,
      `Entry ${index} survives. The majority that commits and the majority that
      elects always share a node.`,
    )
  },
}

export const failover: Story = {
  source: 'Figure 16',
  title: 'How long without a leader?',
  nodes: 5,
  *script(stage) {
    const [first] = cast(stage)
    yield* tell(
      stage,
      `The paper measures the time to replace a leader. Here the election timeout
      is ${ELECTION_MS} to ${2 * ELECTION_MS} ms. First the process of ${first.name} is killed.`,
    )
    stage.apply('kill', first)
    const killedMs = stage.nowMs
    const second = yield* firstAs('leader', stage.nodes)
    yield* tell(
      stage,
      `${second.name} leads after ${stage.nowMs - killedMs} ms. The followers saw
      their links close, and did not wait for the timeout. Next the leader loses power.`,
    )
    stage.apply('cut', yield* settled(stage))
    const cutMs = stage.nowMs
    const third = yield* firstAs('leader', stage.nodes)
    yield* tell(
      stage,
      `${third.name} leads after ${stage.nowMs - cutMs} ms. A machine without
      power closes no link, so the followers had to wait for the timeout, as in the paper.`,
    )
  },
}
