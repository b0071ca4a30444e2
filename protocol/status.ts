/** What a node tells its clients: its status, its leader, and what a change did. Types only. */

export interface NodeStatus {
  readonly version: string
  /** Null before the cluster is founded; so are memberId, leaderId, leaderUrl, state and stateHash. */
  readonly clusterId: string | null
  /** Masked. */
  readonly topic: string
  /** 64 hex digits. */
  readonly nodeId: string
  readonly memberId: number | null
  readonly name: string
  readonly runtime: string
  /** The name of its own state machine; null: the key-value store. */
  readonly machine: string | null
  readonly role: 'follower' | 'preCandidate' | 'candidate' | 'leader' | 'learner' | 'blank'
  readonly term: number
  readonly leaderId: number | null
  readonly leaderUrl: string | null
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly firstIndex: number
  readonly lastIndex: number
  readonly snapshotIndex: number
  /** In use by the whole cluster; rises when every member has been upgraded. */
  readonly featureLevel: number
  /** Null while the node is blank. */
  readonly snapshot: SnapshotStatus | null
  /** What keys, values and sessions take, and the most that `max-state` leaves for them. */
  readonly state: { readonly bytes: number; readonly bytesMax: number } | null
  readonly stateHash: StateHash | null
  readonly stateHashes: readonly StateHash[]
  readonly quorum: { readonly needed: number; readonly alive: number }
  readonly founding: {
    readonly have: number
    readonly need: number
    readonly missing: readonly string[]
  } | null
  readonly members: readonly MemberStatus[]
  /** The nodes that wait for admission and have a link to this one. Older nodes do not tell. */
  readonly applicants?: readonly Pick<MemberStatus, 'nodeId' | 'name' | 'url'>[]
  readonly alarms: readonly Alarm[]
  /** Of this node and of each member that it has a link to. Absent on a simulated node. */
  readonly reports?: readonly MemberReport[]
  readonly uptimeMs: number
}

/** What a member said of itself, about a second ago. */
export interface MemberReport extends Load {
  readonly memberId: number
  /** Its time of day minus that of the node that shows the status. Null in the first seconds. */
  readonly clockOffsetMs: number | null
  readonly leaderId: number | null
  readonly appliedIndex: number
  /** How long it has applied nothing, although its leader has committed more. */
  readonly stalledMs: number
  readonly missingLinks: readonly MissingLink[]
  readonly alarms: readonly Alarm[]
  /** Its data directory, and the room that is left there; null when the system does not tell. */
  readonly directory: string
  readonly freeBytes: number | null
  readonly clients: number
}

/** Writes, reads and commits are those of the member's own clients. Null: there was none. */
export interface Load {
  readonly writesPerSecond: number
  readonly readsPerSecond: number
  readonly fsync: Durations | null
  readonly commit: Durations | null
}

/** Of about the last ten seconds. `p99Ms` is rounded up to a power of two. */
export interface Durations {
  readonly count: number
  readonly meanMs: number
  readonly p99Ms: number
}

export interface MissingLink {
  readonly memberId: number
  readonly forMs: number
  /** How the last attempt to connect failed; null when that is unknown. */
  readonly dial: DialFailure | null
}

/**
 * `refused`: the machine answers, and no program listens on the port. `silent`: the port accepts
 * the connection, and the program does not answer. `unreachable`: the machine does not answer.
 */
export type DialFailure = 'refused' | 'silent' | 'unreachable'

/** What the node does with a snapshot. `index`: what the snapshot covers, null while idle. `sizeBytes`: null while it is unknown. */
export interface SnapshotStatus {
  readonly state: 'idle' | 'writing' | 'receiving' | 'loading' | 'sending'
  readonly index: number | null
  readonly bytes: number
  readonly sizeBytes: number | null
}

export interface StateHash {
  readonly index: number
  readonly hash: string
}

export interface MemberStatus {
  readonly memberId: number
  readonly nodeId: string
  readonly name: string
  readonly url: string | null
  readonly role: 'voter' | 'learner'
  readonly isLeader: boolean
  readonly matchIndex: number | null
  readonly lag: number | null
  readonly link: 'direct' | 'down' | 'self'
  readonly rttMs: number | null
}

export interface Alarm {
  readonly kind: string
  readonly detail: string
  /** ISO 8601, UTC. */
  readonly since: string
}

export type LeaderInfo = Pick<NodeStatus, 'leaderId' | 'leaderUrl' | 'term'>

/** What a change of members or settings did, or would do. */
export interface ChangeResult {
  /** Where the configuration that holds now stands in the log. */
  readonly configIndex: number
  /** One sentence each. */
  readonly changes: readonly string[]
  readonly dryRun: boolean
  readonly voters: readonly number[]
  readonly learners: readonly number[]
}
