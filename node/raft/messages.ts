/**
 * The messages between consensus cores. Each carries the sender's term and no time. None names its
 * sender: the receiver knows it from the link. RAFT_FRAMES lists the fields of each message in wire
 * order, and the types are derived from it.
 */
import { decodeConfigurationRecord } from './configuration.ts'
import { ENTRY_HEADER_BYTES, entryBytes, readEntry, writeEntry } from './entry-codec.ts'
import {
  always,
  checked,
  type Field,
  type FrameOf,
  flag,
  hex,
  MalformedFrame,
  u32,
  u64,
} from './fields.ts'
import { type Entry, type EntryId, type Index, type PeerId, TERM_MAX, type Term } from './types.ts'

const term = checked(u64, (value) => value <= TERM_MAX, 'a term is out of range')
const snapshotTerm: Field<Term> = checked(
  u64,
  (value, offer) => value <= (offer as { readonly term: Term }).term,
  "a snapshot's term must not exceed the term of its message",
)

/**
 * `granted` and `leaderAlive` share one byte of a pre-vote response: 1 granted, 2 refused because a
 * leader is alive, 0 refused otherwise.
 */
const granted: Field<boolean> = {
  bytes: () => 0,
  write: ({ view, at }, value) => view.setUint8(at, value ? 1 : 0),
  read: ({ view, at, end }) => at < end && view.getUint8(at) === 1,
}
const leaderAlive: Field<boolean> = {
  bytes: () => 1,
  write: (body, value) => {
    const at = body.take(1)
    if (value) body.view.setUint8(at, 2)
  },
  read: (body) => {
    const answer = body.view.getUint8(body.take(1))
    if (answer > 2)
      throw new MalformedFrame(
        `an enum in a peer's frame is out of range: it must be 0 to 2, but is ${answer}`,
      )
    return answer === 2
  },
}

const entries: Field<readonly Entry[]> = {
  bytes: (all) => all.reduce((sum, entry) => sum + entryBytes(entry), 4),
  write: (body, all) => {
    u32.write(body, all.length)
    for (const entry of all) body.at = writeEntry(body.view, body.bytes, body.at, entry)
  },
  /**
   * Checks what the core relies on: the entries follow prevIndex without gaps, and their terms
   * never decrease or exceed the leader's.
   */
  read: (body, append) => {
    const { term, prevIndex, prevTerm } = append as Pick<Append, 'term' | 'prevIndex' | 'prevTerm'>
    const count = u32.read(body, append)
    if (count > (body.end - body.at) / ENTRY_HEADER_BYTES) {
      throw new MalformedFrame(
        `a peer's Append announces ${count} entries, more than fit into its frame`,
      )
    }
    const all: Entry[] = []
    let last: EntryId = { term: prevTerm, index: prevIndex }
    for (let i = 0; i < count; i++) {
      const read = readEntry(body.view, body.bytes, body.at, body.end)
      if (read === null)
        throw new MalformedFrame(`the entry after ${last.index} in a peer's Append is malformed`)
      const { entry } = read
      if (entry.index !== last.index + 1 || entry.term < last.term || entry.term > term) {
        throw new MalformedFrame(
          `entry ${entry.index} of term ${entry.term} in a peer's Append is out of order`,
        )
      }
      // Validate it here: a configuration takes effect when it is appended, so a malformed one
      // would crash the core.
      if (entry.kind === 'configuration' && decodeConfigurationRecord(entry.payload) === null) {
        throw new MalformedFrame(
          `the configuration in entry ${entry.index} of a peer's Append is malformed`,
        )
      }
      all.push(entry)
      last = entry
      body.at = read.next
    }
    return all
  },
}

export const RAFT_FRAMES = {
  /**
   * Asks whether an election could be won, without raising any term (thesis 9.6). The election
   * would start in `term + 1`.
   */
  preVote: { code: 32, fields: { term, lastIndex: u64, lastTerm: u64 } },
  preVoteResponse: {
    code: 33,
    fields: {
      /** The responder's present term. */
      term,
      /** The term of the PreVote this answers. */
      askedTerm: u64,
      granted,
      /**
       * Refused because the responder hears a leader, so that asking again soon is useless. Never
       * set with `granted`.
       */
      leaderAlive,
    },
  },
  /**
   * `transfer` is set by a leadership transfer. Voters then consider the request even if they still
   * hear a leader (thesis 4.2.3).
   */
  requestVote: { code: 34, fields: { term, lastIndex: u64, lastTerm: u64, transfer: flag } },
  voteResponse: { code: 35, fields: { term, granted: flag } },
  append: { code: 36, fields: { term, prevIndex: u64, prevTerm: u64, commit: u64, entries } },
  /** The follower's log is durable and equal to the leader's up to `matchIndex`. */
  appendAccepted: {
    code: 37,
    type: 'appendResponse',
    fields: { term, accepted: always(true), matchIndex: u64 },
  },
  appendRejected: {
    code: 38,
    type: 'appendResponse',
    fields: {
      term,
      accepted: always(false),
      /**
       * The prevIndex that did not match. The leader uses it to recognise and ignore a stale
       * rejection.
       */
      rejectedIndex: u64,
      /**
       * For log backtracking (paper 5.3): the last index at which the follower's log could match,
       * and its term there.
       */
      hintIndex: u64,
      hintTerm: u64,
    },
  },
  /**
   * `commit` never exceeds the receiver's matchIndex. `readRound` numbers the leader's newest round
   * of heartbeats for linearizable reads, or is 0 before the first. The response confirms
   * leadership for every round up to it (thesis 6.4).
   */
  heartbeat: { code: 39, fields: { term, commit: u64, readRound: u64 } },
  heartbeatResponse: { code: 40, fields: { term, readRound: u64 } },
  /**
   * Leadership transfer (thesis 3.10): campaign now. Ignored unless the receiver still follows the
   * sender in `term`.
   */
  timeoutNow: { code: 41, fields: { term } },
  /**
   * A leader stepped down, and tells the members that it still reaches. They react as to its closed
   * link, and campaign early.
   */
  resigned: { code: 42, fields: { term } },
  /**
   * Offers a snapshot to a follower that needs entries from before the leader's log (paper, section
   * 7). It carries no bytes: the follower pulls them at its own pace, and can resume after a broken
   * link. Size and checksum are of the file.
   */
  installSnapshot: {
    code: 43,
    fields: {
      term,
      lastIncludedIndex: u64,
      lastIncludedTerm: snapshotTerm,
      sizeBytes: u64,
      checksum: hex(32),
    },
  },
  /**
   * The leader has synced its log up to `index`, and forms a quorum with the receiver. The receiver
   * may commit the entries of `term` up to there as soon as it has synced them (rule 72).
   */
  delegateCommit: { code: 44, fields: { term, index: u64 } },
  /**
   * Asks how far the receiver has synced its log, because the reads of `readRound` wait for an
   * entry whose commit was delegated to it (rule 73).
   */
  askStable: { code: 45, fields: { term, readRound: u64 } },
  stableResponse: { code: 46, fields: { term, readRound: u64, stableIndex: u64 } },
} as const

type Message<Name extends keyof typeof RAFT_FRAMES> = FrameOf<Pick<typeof RAFT_FRAMES, Name>>
export type PreVote = Message<'preVote'>
export type PreVoteResponse = Message<'preVoteResponse'>
export type RequestVote = Message<'requestVote'>
export type VoteResponse = Message<'voteResponse'>
export type Append = Message<'append'>
export type AppendRejected = Message<'appendRejected'>
export type AppendResponse = Message<'appendAccepted' | 'appendRejected'>
export type Heartbeat = Message<'heartbeat'>
export type HeartbeatResponse = Message<'heartbeatResponse'>
export type TimeoutNow = Message<'timeoutNow'>
export type InstallSnapshot = Message<'installSnapshot'>
export type DelegateCommit = Message<'delegateCommit'>
export type AskStable = Message<'askStable'>
export type StableResponse = Message<'stableResponse'>
export type RaftMessage = Message<keyof typeof RAFT_FRAMES>

/** A message with its destination. */
export interface Outgoing {
  readonly to: PeerId
  readonly message: RaftMessage
}

export function appendRejected(term: Term, rejectedIndex: Index, hint: EntryId): AppendRejected {
  return {
    type: 'appendResponse',
    term,
    accepted: false,
    rejectedIndex,
    hintIndex: hint.index,
    hintTerm: hint.term,
  }
}
