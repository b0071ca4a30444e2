/** What a node tells its clients: its status, its leader, and what a change did. Types only. */
import type { Carrier } from './carriers.ts'

export interface NodeStatus {
  /** Of raft-p2p on this node. */
  readonly version: string
  /** Null before the cluster is founded; so are memberId, leaderId, leaderUrl, state and stateHash. */
  readonly clusterId: string | null
  /** Masked. */
  readonly topic: string
  /** 64 hex digits. */
  readonly nodeId: string
  /** This node's number in the cluster; null until it is admitted. */
  readonly memberId: number | null
  /** From `--name`, or made from the host name. */
  readonly name: string
  /** The JavaScript runtime of this node. */
  readonly runtime: string
  /** The name of its own state machine; null: the key-value store. */
  readonly machine: string | null
  /** `learner`: has no vote, or waits for admission. `blank`: belongs to no cluster yet. */
  readonly role: 'follower' | 'preCandidate' | 'candidate' | 'leader' | 'learner' | 'blank'
  /** This node's Raft term. */
  readonly term: number
  /** The leader's memberId; null when this node knows no leader. */
  readonly leaderId: number | null
  /** The leader's address, if this node knows one. */
  readonly leaderUrl: string | null
  /** The last log entry that this node knows to be committed. */
  readonly commitIndex: number
  /** The last log entry that this node has applied. */
  readonly appliedIndex: number
  /** The first entry that this node's log still has. */
  readonly firstIndex: number
  /** The last entry of this node's log, committed or not. */
  readonly lastIndex: number
  /** The last entry that this node's snapshot covers; 0 without a snapshot. */
  readonly snapshotIndex: number
  /** In use by the whole cluster; rises when every member has been upgraded. */
  readonly featureLevel: number
  /** Null while the node is blank. */
  readonly snapshot: SnapshotStatus | null
  /** What keys, values and sessions take, and the most that `max-state` leaves for them. */
  readonly state: { readonly bytes: number; readonly bytesMax: number } | null
  /** Keys in the store. Absent on a blank node, with a state machine of your own, and on older nodes. */
  readonly keys?: number | undefined
  /** Log time as this node estimates it: the clock by which leases and keys expire. Absent on blank and older nodes. */
  readonly logTimeMs?: number
  /** Of the state that this node has applied. */
  readonly stateHash: StateHash | null
  /** Recent hashes, taken at the same log indexes on every member, so that they can be compared. */
  readonly stateHashes: readonly StateHash[]
  /** Voters that a write needs, and voters that are alive as the leader sees it. Without a leader: those that this node reaches. */
  readonly quorum: { readonly needed: number; readonly alive: number }
  /** Before the cluster forms: the nodes that are present, those that are needed, those that it waits for, and pairs of present ones without a link. */
  readonly founding: {
    readonly have: number
    readonly need: number
    readonly missing: readonly string[]
    readonly unlinked?: readonly (readonly string[])[]
  } | null
  /** The members of the committed configuration. */
  readonly members: readonly MemberStatus[]
  /** The nodes that wait for admission and have a link to this one. Older nodes do not tell. */
  readonly applicants?: readonly Pick<
    MemberStatus,
    'nodeId' | 'name' | 'url' | 'carrier' | 'relay'
  >[]
  /** Present while this node, or the member that it waits at, reaches no majority. Absent on older nodes. */
  readonly lostQuorum?: LostQuorum
  /** The alarms that stand on this node. */
  readonly alarms: readonly Alarm[]
  /** Of this node and of each member that it has a link to. Absent on a simulated node. */
  readonly reports?: readonly MemberReport[]
  /** The NAT in front of this node, and the nodes that it cannot reach. Absent on simulated and older nodes. */
  readonly network?: NetworkStatus
  /** The election timeout that this node uses. Absent on blank and older nodes. */
  readonly electionMs?: number | undefined
  /** Since this node started. */
  readonly uptimeMs: number
}

/** Why a majority of the voters is not there. Nodes are given by their names. */
export interface LostQuorum {
  /** Voters whose machines run a new node with an empty disk. */
  readonly lostDisks: readonly string[]
  /** The other voters without a link. */
  readonly missing: readonly string[]
  /** Further nodes that wait for admission. */
  readonly waiting: readonly string[]
  /** There is no majority without the lost disks. */
  readonly isFinal: boolean
  /** The linked member with the longest log; null when that is unknown. */
  readonly survivor: string | null
}

/** As the DHT shows it. */
export interface NetworkStatus {
  /** `open`: no NAT. `keeps-ports`: one outside port for all destinations. `random-ports`: another for each. `unknown` without a DHT on other machines. */
  readonly nat: 'open' | 'keeps-ports' | 'random-ports' | 'unknown'
  /** The IPv4 address at which other networks see this node. */
  readonly outsideAddress: string | null
  /** This machine's address in its own network. */
  readonly localAddress: string | null
  /** The TCP port of this node: the one to forward. */
  readonly port: number
  /** Nodes of the topic without a link to this one that run, or that it waits for and that are behind another router. */
  readonly unreached: readonly UnreachedStatus[]
}

export interface UnreachedStatus {
  /** Its public key, 64 hex digits. */
  readonly nodeId: string
  /** Null unless it is a member. */
  readonly name: string | null
  /** As it says of itself. */
  readonly nat: NetworkStatus['nat']
  /** That of its router; null without one. */
  readonly outsideAddress: string | null
  /** How long the link has been missing. */
  readonly forMs: number
  /** It has answered through the DHT for some seconds. False: it may have stopped, or it cannot answer, as on Bun and Deno. */
  readonly isRunning: boolean
  /** The alarm `unreachable` names it. */
  readonly isOverdue: boolean
}

/** What a member said of itself, about a second ago. */
export interface MemberReport extends Load {
  /** The member that reports. */
  readonly memberId: number
  /** Its time of day minus that of the node that shows the status. Null in the first seconds. */
  readonly clockOffsetMs: number | null
  /** The leader that it follows. */
  readonly leaderId: number | null
  /** The last log entry that it has applied. */
  readonly appliedIndex: number
  /** How long it has applied nothing, although its leader has committed more. */
  readonly stalledMs: number
  /** The term and index of the last entry of its log. Absent on older nodes. */
  readonly lastEntry?: { readonly term: number; readonly index: number } | undefined
  /** Its log has met a full disk. Absent on older nodes, where the alarm `disk-full` says so. */
  readonly isLogFull?: boolean | undefined
  /** Of a leader: the linked members that lack an entry which was committed two seconds ago. Absent on older nodes. */
  readonly behind?: readonly MemberBehind[] | undefined
  /** The members that it has no link to. */
  readonly missingLinks: readonly MissingLink[]
  /** Its own alarms, eight at most. */
  readonly alarms: readonly Alarm[]
  /** Its data directory. */
  readonly directory: string
  /** Free space in that directory; null when the system does not tell. */
  readonly freeBytes: number | null
  /** How many clients are connected to it. */
  readonly clients: number
}

export interface MemberBehind {
  /** The member that is behind. */
  readonly memberId: number
  /** Of the entries and the snapshot that it still needs. */
  readonly bytes: number
  /** How fast it got them in the last twenty seconds. */
  readonly bytesPerSecond: number
  /** Frames for it wait at the leader: the line is the limit, and not the member. */
  readonly isLineBusy: boolean
}

export interface Load {
  /** Of the member's own clients. */
  readonly writesPerSecond: number
  /** Of the member's own clients. */
  readonly readsPerSecond: number
  /** How long saves to the log took; null when there was none. */
  readonly fsync: Durations | null
  /** How long its clients' writes took; null when there was none. */
  readonly commit: Durations | null
}

/** Of about the last ten seconds. */
export interface Durations {
  /** How many were measured. */
  readonly count: number
  /** The arithmetic mean. */
  readonly meanMs: number
  /** The 99th percentile, rounded up to a power of two. */
  readonly p99Ms: number
}

export interface MissingLink {
  /** The member at the other end. */
  readonly memberId: number
  /** How long the link has been missing. */
  readonly forMs: number
  /** How the last attempt to connect failed; null when that is unknown. */
  readonly dial: DialFailure | null
}

/**
 * `refused`: the machine answers, and no program listens on the port. `silent`: the port accepts
 * the connection, and the program does not answer. `unreachable`: the machine does not answer.
 */
export type DialFailure = 'refused' | 'silent' | 'unreachable'

/** What the node does with a snapshot. */
export interface SnapshotStatus {
  /** `writing` its own, `receiving` one from a member, `loading` one into memory, or `sending` one to a member. */
  readonly state: 'idle' | 'writing' | 'receiving' | 'loading' | 'sending'
  /** The last log entry that the snapshot covers; null while idle. */
  readonly index: number | null
  /** How many are done. */
  readonly bytes: number
  /** The whole size; null while it is unknown. */
  readonly sizeBytes: number | null
}

export interface StateHash {
  /** The log index at which it was taken. */
  readonly index: number
  /** In hex. Members with the same state have the same hash. */
  readonly hash: string
}

export interface MemberStatus {
  /** A small number that is never reused. */
  readonly memberId: number
  /** Its public key, 64 hex digits. */
  readonly nodeId: string
  /** From its `--name`, or made from its host name. */
  readonly name: string
  /** Its address, if this node knows one. */
  readonly url: string | null
  /** A learner replicates the log, and has no vote. */
  readonly role: 'voter' | 'learner'
  /** As this node sees it. */
  readonly isLeader: boolean
  /** The last log entry that the leader knows it to have; null without a leader's report. */
  readonly matchIndex: number | null
  /** How many entries it is behind the leader's log; null without a leader's report. */
  readonly lag: number | null
  /** From this node to the member. `direct`: there is a link, over any carrier. */
  readonly link: 'direct' | 'down' | 'self'
  /** What that link runs over; null without a link. Absent on older nodes. */
  readonly carrier?: Carrier | null
  /** The name of the node that relays that link, if one does. Absent on older nodes. */
  readonly relay?: string | null
  /** The round-trip time of that link; null when there is no measurement. */
  readonly rttMs: number | null
}

export interface Alarm {
  /** A stable name, such as `no-quorum`. */
  readonly kind: string
  /** What is wrong, for an operator. */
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
  /** True: nothing was changed. */
  readonly dryRun: boolean
  /** Their memberIds after the change. */
  readonly voters: readonly number[]
  /** Their memberIds after the change. */
  readonly learners: readonly number[]
}
