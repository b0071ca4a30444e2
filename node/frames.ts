/**
 * The frames that travel between nodes, above links and below consensus. Each entry of PEER_FRAMES
 * lists the fields of a frame in wire order. The types are derived from that table, so that the
 * pure replica can use frames without depending on links.
 */
import { type Field, type FrameOf, flag, hex, oneOf, rest, u32, u64 } from './raft/fields.ts'
import type { RaftMessage } from './raft/messages.ts'

const OUTCOMES = [
  'done',
  'not-leader',
  'overloaded',
  'disk-full',
  'closing',
  'bad-request',
  'too-large',
  'quota',
] as const

export interface ForwardReply {
  /** The `requestId` of the `forward` frame that this answers. */
  readonly requestId: number
  /** The position of the write among those of its `forward` frame; 0 for other requests. */
  readonly position: number
  readonly outcome: (typeof OUTCOMES)[number]
  readonly index: number
  /**
   * The encoded result of a `command`, the ChangeAnswer of a `change`, or empty for `readIndex`.
   * `command` and `readIndex` also set `index`.
   */
  readonly body: Uint8Array
}

/**
 * Replies fill the rest of the frame. Each is u64 request, u32 position, u8 outcome, u64 index, u32
 * body length, and the body.
 */
const REPLY_HEADER_BYTES = 8 + 4 + 1 + 8 + 4
const replyOutcome = oneOf(OUTCOMES)
const replies: Field<readonly ForwardReply[]> = {
  bytes: (all) => all.reduce((sum, { body }) => sum + REPLY_HEADER_BYTES + body.length, 0),
  write: (into, all) => {
    for (const { requestId, position, outcome, index, body } of all) {
      u64.write(into, requestId)
      u32.write(into, position)
      replyOutcome.write(into, outcome)
      u64.write(into, index)
      u32.write(into, body.length)
      rest.write(into, body)
    }
  },
  read: (from, before) => {
    const all: ForwardReply[] = []
    while (from.at < from.end) {
      all.push({
        requestId: u64.read(from, before),
        position: u32.read(from, before),
        outcome: replyOutcome.read(from, before),
        index: u64.read(from, before),
        body: from.raw(u32.read(from, before)),
      })
    }
    return all
  },
}

/** A forwarded write that the leader has put into an entry. */
export interface PlacedWrite extends Pick<ForwardReply, 'requestId' | 'position'> {
  /** The position of the write among the commands of that entry. */
  readonly slot: number
}

/** The writes fill the rest of the frame. */
const placedWrites: Field<readonly PlacedWrite[]> = {
  bytes: (all) => all.length * (8 + 4 + 4),
  write: (into, all) => {
    for (const { requestId, position, slot } of all) {
      u64.write(into, requestId)
      u32.write(into, position)
      u32.write(into, slot)
    }
  },
  read: (from, before) => {
    const all: PlacedWrite[] = []
    while (from.at < from.end) {
      all.push({
        requestId: u64.read(from, before),
        position: u32.read(from, before),
        slot: u32.read(from, before),
      })
    }
    return all
  },
}

/** A renewal of a lease that is not in the log yet (replica/lease-renewals.ts). */
export interface SentRenewal {
  readonly lease: number
  /**
   * The leader's last index at the time of the renewal. The first time entry after that index logs
   * the renewal.
   */
  readonly index: number
  readonly ageMs: number
}

/** Renewals fill the rest of the frame. */
const renewals: Field<readonly SentRenewal[]> = {
  bytes: (all) => all.length * (8 + 8 + 4),
  write: (into, all) => {
    for (const { lease, index, ageMs } of all) {
      u64.write(into, lease)
      u64.write(into, index)
      u32.write(into, ageMs)
    }
  },
  read: (from, before) => {
    const all: SentRenewal[] = []
    while (from.at < from.end) {
      all.push({
        lease: u64.read(from, before),
        index: u64.read(from, before),
        ageMs: u32.read(from, before),
      })
    }
    return all
  },
}

/** SHA-256 of a snapshot file. */
const checksum = hex(32)

/**
 * Everything one node says to another, besides the messages of consensus. Frames about requests are
 * only accepted between nodes of one clusterId; `founding` frames travel between any two nodes of a
 * topic.
 */
export const PEER_FRAMES = {
  /**
   * JSON text of a founding message (founding/record.ts): the nodes' durable pledges, and the
   * sender's options and links.
   */
  founding: { code: 16, fields: { body: rest } },
  /**
   * Requests forwarded to the leader; never forwarded again. `command`: a batch of client writes
   * (command-batch.ts). `readIndex`: the sender's term, or empty. `change`: an encoded
   * ChangeRequest.
   */
  forward: {
    code: 17,
    fields: { requestId: u64, request: oneOf(['command', 'readIndex', 'change']), body: rest },
  },
  /**
   * The answers that became ready in one event-loop turn. They may belong to different `forward`
   * frames.
   */
  forwardReply: { code: 18, fields: { replies } },
  /**
   * The leader's view of the members, sent with heartbeats at a low rate; JSON, shown by `status`.
   */
  leaderView: { code: 19, fields: { term: u64, body: rest } },
  /**
   * The receiver was removed from the cluster by a configuration that is committed. It stops when
   * enough voters say so.
   */
  removed: { code: 20, fields: {} },
  /**
   * A follower's answer to a `leaderView` that names voters the leader has lost: which of them it
   * has links to; JSON (autopilot-driver.ts).
   */
  reach: { code: 21, fields: { term: u64, body: rest } },
  /**
   * Shows that the sender holds the members' secret (member-proof.ts): 32 bytes for each epoch that
   * it knows. An empty list means that the sender does not know the receiver, and asks for its
   * proofs.
   */
  memberProof: { code: 22, fields: { proofs: rest } },
  /** The invitation key that a newcomer got from `raft-p2p invite`. */
  invitation: { code: 23, fields: { key: hex(16) } },
  /** Asks for bytes of the snapshot file that the leader offered, identified by its checksum. */
  snapshotPull: { code: 24, fields: { checksum, offset: u64, lengthBytes: u32 } },
  /** Answers a `snapshotPull`. Empty `bytes` mean that the sender no longer has the file. */
  snapshotChunk: { code: 25, fields: { checksum, offset: u64, bytes: rest } },
  /**
   * One event of a byte stream between members (member-streams.ts), or of a *post*, a one-way
   * message that is confirmed by a receipt (member-posts.ts).
   */
  stream: {
    code: 27,
    fields: {
      streamId: u32,
      /** Whether the sender of this frame is the side that opened the stream. */
      isOpener: flag,
      /**
       * `open` has the name of the protocol as its body, `reset` and `receipt` any error. A `post`
       * has the first piece, and a `sequel` each further one.
       */
      event: oneOf(['open', 'accept', 'more', 'data', 'end', 'reset', 'post', 'sequel', 'receipt']),
      /**
       * A byte offset: how far the other side may send (`open`, `accept`, `more`), where the body
       * begins (`data`), or the total length (`end`). For a post it is the number of
       * bytes still to come.
       */
      at: u64,
      body: rest,
    },
  },
  /**
   * A follower sends the leader its state hash at `index`. The leader sends the quorum's hash at
   * that index to a member whose hash differs.
   */
  stateHash: { code: 26, fields: { index: u64, hashVersion: u32, hash: hex(8) } },
  /**
   * The sender's health and load, which the receiver shows in its status; JSON (member-reports.ts).
   */
  report: { code: 28, fields: { body: rest } },
  /**
   * The leader's renewals of leases up to the number `serial`, which the receiver keeps in memory.
   * With `serial` 0, a new leader asks for those that the receiver has.
   */
  renewals: { code: 29, fields: { term: u64, serial: u64, renewals } },
  /** Answers `renewals`. The sender has forgotten no renewal that is younger than `completeMs`. */
  renewalsReply: { code: 30, fields: { term: u64, serial: u64, completeMs: u64, renewals } },
  /**
   * The leader has put these forwarded writes into the entry of this term and index, so that the
   * receiver can answer them when it applies that entry (replica/early-answers.ts).
   */
  placed: { code: 31, fields: { term: u64, index: u64, writes: placedWrites } },
}

export type PeerFrame =
  { readonly type: 'raft'; readonly message: RaftMessage } | FrameOf<typeof PEER_FRAMES>

export type StreamFrame = PeerFrame & { readonly type: 'stream' }
