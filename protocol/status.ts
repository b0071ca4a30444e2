/** What a node tells its clients: its status, its leader, and what a change did. Types only. */

import type { CommandSpan } from './advice.ts'
import type { Carrier } from './carriers.ts'
import type { LastLaunch, Launch } from './launch.ts'

export interface NodeStatus {
  /** The version of raft-p2p on this node. */
  readonly version: string
  /**
   * The id of the cluster. It is null before the cluster forms, as are memberId, leaderId,
   * leaderUrl, state and stateHash.
   */
  readonly clusterId: string | null
  /** The topic, masked so that it is safe to show. */
  readonly topic: string
  /** This node's public key, 64 hex digits. */
  readonly nodeId: string
  /** This node's number in the cluster; null until it is admitted. */
  readonly memberId: number | null
  /** This node's name, from `--name` or derived from the host name. */
  readonly name: string
  /** The JavaScript runtime of this node. */
  readonly runtime: string
  /** The name of the custom state machine, or null for the key-value store. */
  readonly machine: string | null
  /**
   * This node's Raft role. A `learner` has no vote, or waits for admission. A `blank` node belongs
   * to no cluster yet.
   */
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
  /**
   * The feature level that the whole cluster uses. It rises when every member has been upgraded.
   */
  readonly featureLevel: number
  /** What this node is doing with a snapshot; null while the node is blank. */
  readonly snapshot: SnapshotStatus | null
  /**
   * The size of keys, values and sessions in bytes, and their limit. `limitedBy` is the id of the
   * voter whose memory sets that limit, and is absent if `max-state` does.
   */
  readonly state: {
    readonly bytes: number
    readonly bytesMax: number
    readonly limitedBy?: number
  } | null
  /** The number of keys in the store. Absent on a blank node, and with a custom state machine. */
  readonly keys?: number | undefined
  /**
   * Log time as this node estimates it: the clock by which leases and keys expire. Absent on a
   * blank node.
   */
  readonly logTimeMs?: number
  /** The hash of the state that this node has applied. */
  readonly stateHash: StateHash | null
  /** Recent hashes, taken at the same log indexes on every member, so that they can be compared. */
  readonly stateHashes: readonly StateHash[]
  /**
   * How many voters a write needs, and how many are alive as the leader sees it. Without a leader,
   * `alive` counts those that this node reaches.
   */
  readonly quorum: { readonly needed: number; readonly alive: number }
  /**
   * The progress of forming the cluster: how many nodes are present and needed, which are missing,
   * and up to three pairs of present nodes whose missing links prevent the forming. It is null
   * afterwards.
   */
  readonly founding: {
    readonly have: number
    readonly need: number
    readonly missing: readonly string[]
    readonly unlinked?: readonly (readonly string[])[]
    /** Names the nodes without a link for which this one waits, because they may have a cluster. */
    readonly heldBy?: string
  } | null
  /** The members of the committed configuration. */
  readonly members: readonly MemberStatus[]
  /** The nodes that wait for admission and have a link to this one. */
  readonly applicants?: readonly Pick<
    MemberStatus,
    'nodeId' | 'name' | 'url' | 'carrier' | 'relay'
  >[]
  /**
   * Set while this node reaches no majority, or waits for admission at a member that reaches none.
   */
  readonly lostQuorum?: LostQuorum
  /** The active alarms of this node. */
  readonly alarms: readonly Alarm[]
  /**
   * The reports of this node and of each member that it has a link to. Absent on a simulated node.
   */
  readonly reports?: readonly MemberReport[]
  /**
   * How each member that is missing from `reports` was run when this node last heard from it.
   * Absent if this node knows of none.
   */
  readonly lastLaunches?: readonly LastLaunch[]
  /**
   * The NAT in front of this node, and the nodes that it cannot reach. Absent on simulated nodes.
   */
  readonly network?: NetworkStatus
  /** The election timeout that this node uses. Absent on a blank node. */
  readonly electionMs?: number | undefined
  /** The values of this node's `--network-user`. Absent if it has none. */
  readonly networkUsers?: readonly string[]
  /**
   * The setting `access` on this node. `open` has `local-programs` if those need no token. During
   * an upgrade, `ending` names the callers that will be refused when it is done.
   */
  readonly access?: {
    readonly setting: string
    readonly open: readonly string[]
    readonly ending?: readonly string[]
  }
  /**
   * Present while the node replays its log after a start. Until the replay ends, the members, files
   * and backups in this status are those of an earlier time.
   */
  readonly entriesToReplay?: number | undefined
  /** The objects and their copies. Absent until the first bucket or restore point. */
  readonly objects?: ObjectsStatus
  /** What the loss of each zone would mean. Absent unless a member has a zone. */
  readonly zones?: readonly ZoneStatus[]
  /** The restore points. Absent with a custom state machine. */
  readonly points?: PointsStatus
  /** The backups. Absent until one is made or scheduled. */
  readonly backup?: BackupStatus
  /**
   * For a named user: the severity of the worst fault in the parts of the status that it may not
   * see.
   */
  readonly withheld?: 'warning' | 'critical' | 'down'
  /** Set in a copy that `backup restore --drill` has made. */
  readonly isDrill?: boolean
  /** The domains of `domain add`. Absent if there are none. */
  readonly domains?: readonly DomainStatus[]
  /** The volumes of `raft-p2p run`. Absent if there are none. */
  readonly volumes?: readonly VolumeStatus[]
  /** The host name of the webhook that gets alerts. Absent without one. */
  readonly alerts?: string
  /** The address of this node's S3 API. Absent without `--s3`. */
  readonly s3Url?: string
  /** The milliseconds since this node started. */
  readonly uptimeMs: number
}

/**
 * The object store as one node sees it. A copy counts only if it is on a working disk of a member
 * that this node reaches.
 */
export interface ObjectsStatus {
  /** The number of buckets. */
  readonly buckets: number
  /** The number of objects in all buckets. */
  readonly objects: number
  /** The size of all objects. */
  readonly bytes: number
  /**
   * The share of `buckets`, `objects` and `bytes` that is in the buckets of apps and volumes. It is
   * absent if there are none.
   */
  readonly ofApps?: { readonly buckets: number; readonly objects: number; readonly bytes: number }
  /** The size of the small objects that are stored in the replicated state, and need no chunks. */
  readonly inlineBytes: number
  /**
   * The number of chunks, including those of unfinished uploads, and of deleted objects until they
   * are collected.
   */
  readonly chunks: number
  /** How many copies each chunk should have: three, or one on each member of a smaller cluster. */
  readonly copiesWanted: number
  /**
   * The fewest copies that any chunk has. With 3, for example, the data survives the loss of any 2
   * members.
   */
  readonly fewestCopies: number
  /** How many copies are missing, over all chunks. */
  readonly missingCopies: number
  /**
   * The size of the missing copies, and the rate at which they are made, which is 0 at first.
   * Absent if none is missing. It is also absent if repair has stalled: for two
   * minutes it has made no copy, or has not reduced the chunks that have only one copy.
   */
  readonly repair?: { readonly bytesLeft: number; readonly bytesPerSecond: number }
  /**
   * The buckets that refuse uploads, because they require a second zone. Absent if there is none.
   */
  readonly bucketsWithoutZone?: readonly string[]
  /** The size of the chunks that have only one copy, even counting the members that are down. */
  readonly oneCopyBytes?: number
  /**
   * The members whose single copy is enough to acknowledge an upload if no second copy can be made.
   * A cluster has any only with one voter, or with three or more voters and only two members that
   * store files.
   */
  readonly soleHolders?: readonly number[]
  /** The number of chunks without any copy. */
  readonly unreadableChunks: number
  /** True from a restore or recovery until an operator lets garbage collection resume. */
  readonly isCollectionHeld: boolean
  /**
   * Set after a restore that did not pause garbage collection. For 7 days, a disk from before the
   * restore then keeps the chunks that are not in the catalog.
   */
  readonly keepsFoundChunks?: boolean
  /** Set while this node finds the chunks on its disk, after a restore or recovery. */
  readonly isListingChunks?: boolean
  /** Each member's disk for chunks. */
  readonly disks: readonly DiskStatus[]
  /**
   * Whether members get chunks in proportion to their capacities. In a store that was created at
   * feature level 3, it is false until a capacity is set, and all members get equal shares
   * meanwhile.
   */
  readonly isWeighted?: boolean
  /** The free space for further files. */
  readonly room?: RoomStatus
}

/** The restore points that `undo` can go back to. */
export interface PointsStatus {
  /** The setting `restore-points`; null if it was never set, as in an upgraded cluster. */
  readonly schedule: string | null
  /** The number of restore points. */
  readonly count: number
  /** The size of their snapshots, and of the deleted files that they keep, counting one copy. */
  readonly bytes: number
  /** The age of the newest restore point; null if there is none. */
  readonly newestAgeMs: number | null
  /**
   * How long ago a restore point was last removed early to free space, if that was within a day.
   */
  readonly evictedMsAgo?: number
}

/**
 * Where the folder of a backup is, and why it would not outlast the members. A target on S3 has
 * none of these fields.
 */
export interface FolderRisks {
  /** The member that has the folder. */
  readonly memberId?: number
  /** True if the folder is on the same file system as a member's data directory. */
  readonly isBesideData?: boolean
  /** True if the folder is on the machine of a removed member. */
  readonly isOfRemovedMember?: boolean
}

/** The last backup, and the schedule. */
export interface BackupStatus extends FolderRisks {
  /**
   * The age of the data in the last complete backup on the scheduled target, or on any target if
   * there is no schedule. It is null before the first backup.
   */
  readonly ageMs: number | null
  /**
   * The age of the last complete backup for each target without a schedule. Absent if there is
   * none.
   */
  readonly others?: readonly (FolderRisks & { readonly target: string; readonly ageMs: number })[]
  /**
   * The schedule's cron expression, in UTC. This field and the following ones are absent without a
   * schedule.
   */
  readonly cron?: string
  /** Where scheduled backups go. */
  readonly target?: string
  /** The schedule's `--keep`. */
  readonly keep?: string
  /** The schedule's `--rate`. Absent without a limit. */
  readonly bytesPerSecond?: number
  /** Whether a scheduled backup should have ended by now. */
  readonly isLate?: boolean
  /** Why the last scheduled backup failed, if it did. */
  readonly failure?: string
  /** True with `--prune off`. */
  readonly isAppendOnly?: boolean
  /**
   * True if the schedule is from before a restore or recovery, and waits until an operator
   * continues it with `--take-over`.
   */
  readonly isInherited?: boolean
  /** Why old backups could not be removed after the last run, if so. */
  readonly pruneFailure?: string
  /** Why files could not be read back after the last run, if so. */
  readonly readFailure?: string
  /**
   * Whether the last run lacked the space to store all keys and metadata twice, as backups normally
   * do.
   */
  readonly lacksRoom?: boolean
  /** Whether the schedule's prunes free no space, because the bucket keeps old versions. */
  readonly isVersioned?: boolean
  /** How many files on the target were found damaged and cannot be replaced, counted up to 100. */
  readonly damagedFiles?: number
}

/** A replicated folder of `raft-p2p run`. Its machines are known by their host names. */
export interface VolumeStatus {
  /** The name of the volume. */
  readonly name: string
  /** The size of its files, to three digits. It is null while no machine has a current copy. */
  readonly sizeBytes: number | null
  /** The size of its bucket, which holds them compressed, but lacks the latest small changes. */
  readonly storedBytes: number
  /** The machine that runs the program, or null. */
  readonly primary: string | null
  /** The ports at which the primary listens for `--port`. */
  readonly ports: readonly number[]
  /**
   * The machines that can take over. `behindMs` is the age of the oldest change that one lacks, in
   * steps of 5 s. `problem` says why it cannot fetch them.
   */
  readonly replicas: readonly {
    readonly machine: string
    readonly behindMs: number
    readonly problem?: string
  }[]
  /** The machines on which the program has kept failing within the last ten minutes. */
  readonly failures: readonly { readonly machine: string; readonly failure: string }[]
  /** For each machine, a file that another process has put into the folder, outside the volume. */
  readonly strays?: readonly { readonly machine: string; readonly path: string }[]
  /** The members that cannot run a project, and so are no replicas. */
  readonly unfit?: readonly { readonly machine: string; readonly reason: string }[]
  /** The machines whose disks lack that much space for a copy, and so are no replicas. */
  readonly cramped?: readonly { readonly machine: string; readonly lackBytes: number }[]
  /** The members that cannot listen on a port of a project. */
  readonly unserved?: readonly { readonly machine: string; readonly reason: string }[]
  /** Set if it holds the data of a project. */
  readonly isProject?: true
  /** Set if that project is no longer deployed. */
  readonly isLeftOver?: true
  /** Set after `functions stop`. */
  readonly isStopped?: true
}

/** A host name that the nodes with `--https` serve. */
export interface DomainStatus {
  /** The host name, or a wildcard such as `*.example.org`. */
  readonly name: string
  /** Whether it leads to an app, to the S3 API, to one bucket or to the program of a volume. */
  readonly kind: 'app' | 's3' | 'bucket' | 'volume'
  /** The name of that app, bucket or volume. */
  readonly to: string
  /**
   * The members' ports for HTTPS. It is present only for a user who may not read the members'
   * `reports`, which have these ports too.
   */
  readonly ports?: readonly number[]
  /** Set if a login stands before it. */
  readonly isPrivate?: true
  /** Set if `--call` does not open its private bucket, because a program has the same name. */
  readonly needsBucketGrant?: true
  /** The paths of a private domain that need no login. A named user does not get them. */
  readonly exempt?: readonly string[]
  /** Whether its certificate comes by ACME. */
  readonly isAutomatic: boolean
  /** It is present if the domain uses the DNS challenge. */
  readonly challenge?: 'dns'
  /** Whether it waits for a new certificate. */
  readonly isPending: boolean
  /** How long its certificate stays valid; negative after that, and null without one. */
  readonly validForMs: number | null
  /** Whether its app, bucket or volume has been removed. */
  readonly isOrphaned?: boolean
  /** Why the last order failed, if it did. */
  readonly failure?: string
  /** The time until that order is repeated. */
  readonly retryInMs?: number
}

/** The work of one function on one member, since its host started. */
export interface FunctionLoad {
  /** The name of the function. */
  readonly name: string
  /** Whether the member's ports serve it only to local callers. */
  readonly isPrivate?: boolean
  /** The HTTP requests that have ended. */
  readonly requests: number
  /** Those with a status of 500 or above. */
  readonly errors: number
  /** The sum of their durations. */
  readonly sumMs: number
  /** How often its process has crashed, or was killed at a limit. */
  readonly restarts: number
  /** Its preferred URL on the member's machine, and its URL under the path `/fn/`. */
  readonly urls?: readonly string[]
}

/** One member's disk for chunks. */
export interface DiskStatus {
  /** The member. */
  readonly memberId: number
  /** The size of its copies. */
  readonly bytes: number
  /** The size of its chunks that no other member in reach has. */
  readonly soleBytes?: number
  /** Whether it has no space for more chunks. */
  readonly isFull: boolean
  /** Its capacity, by default the size of the disk. Absent until that is known. */
  readonly capacityBytes?: number
  /** How much it can still take. Absent while it is out of reach. */
  readonly roomBytes?: number
  /** Whether it hands its chunks to the other members. */
  readonly isDraining?: boolean
  /** The folder and the cause, if the disk has failed. */
  readonly fault?: string
}

/** The free space for further files, counting all their copies. */
export interface RoomStatus {
  /** About how much data still fits; null until the members have reported their disks. */
  readonly bytes: number | null
  /**
   * Which limit is reached first. `chunks`: the disks or capacities of `memberIds`. `log`: the
   * disks of their logs. `max-state`: the share of that setting that metadata may take, assuming
   * that further files are like the present ones.
   */
  readonly limit: 'chunks' | 'log' | 'max-state'
  /** The members that set the limit. */
  readonly memberIds: readonly number[]
  /** What metadata and small objects may still take of `max-state`. */
  readonly metadataBytes: number
}

/**
 * What would remain if a zone were lost now. Only members that this node reaches count as
 * remaining. A member without a zone does not, because it may be in the lost zone.
 */
export interface ZoneStatus {
  /** The name of the zone. */
  readonly name: string
  /** Its members. */
  readonly memberIds: readonly number[]
  /** Whether a majority of the voters remains. If not, the cluster needs `recover`. */
  readonly quorumSurvives: boolean
  /** Whether all keys and files remain. */
  readonly dataSurvives: boolean
  /** The size of the chunks that wait for a copy in another zone. */
  readonly waitingBytes: number
  /** The committed log entries that no other zone has confirmed; null if that is unknown. */
  readonly waitingEntries: number | null
}

/** Why no majority of the voters is reachable. Nodes are given by their names. */
export interface LostQuorum {
  /** Voters whose machines run a new node with an empty disk. */
  readonly lostDisks: readonly string[]
  /** The other voters without a link. */
  readonly missing: readonly string[]
  /** Further nodes that wait for admission. */
  readonly waiting: readonly string[]
  /**
   * True when the voters that still have their disks are too few for a majority, so that waiting
   * cannot help.
   */
  readonly isFinal: boolean
  /**
   * The member with the most up-to-date log, among this node and those linked to it; null when that
   * is unknown.
   */
  readonly survivor: string | null
}

/** This node's network, as observed through the DHT. */
export interface NetworkStatus {
  /**
   * The kind of NAT. `open`: none. `keeps-ports`: one outside port for all destinations.
   * `random-ports`: a different port for each. `unknown`: there is no DHT on other machines to ask.
   */
  readonly nat: 'open' | 'keeps-ports' | 'random-ports' | 'unknown'
  /** The IPv4 address at which other networks see this node. */
  readonly outsideAddress: string | null
  /**
   * Set if no DHT node outside this machine's network has answered for some seconds, although some
   * did before, or are configured.
   */
  readonly isOffline?: true
  /** This machine's address in its own network. */
  readonly localAddress: string | null
  /** The TCP port of this node: the one to forward. */
  readonly port: number
  /**
   * The discovered nodes that have no link to this one, although they are known to run
   * (`isRunning`). A member, or any node while the cluster forms, is also listed without
   * `isRunning` if it is behind another router or has just answered through the DHT.
   */
  readonly unreached: readonly UnreachedStatus[]
  /** The network of `localAddress`. Absent on a node that has only loopback. */
  readonly lan?: LanStatus
}

/** What the advice for a missing link needs to know of a node's machine. */
export interface LanStatus {
  /** Its local network, such as `192.168.1.0/24`; null if it has none, like a rented server. */
  readonly subnet: string | null
  /** Whether it is a container with a network of its own. */
  readonly isContainer: boolean
  /** False with `--no-lan`. */
  readonly usesMdns: boolean
  /** Whether the node's port has TLS. */
  readonly usesTls: boolean
  /** Its host firewall; null if none was found. */
  readonly firewall: Firewall | null
}

/** A host firewall. */
export interface Firewall {
  /** The program that manages it. */
  readonly tool: 'ufw' | 'firewalld' | 'nftables' | 'iptables'
  /** True if it is known to be on. Otherwise it is only installed or configured. */
  readonly isActive: boolean
  /** The input chains of nftables that may drop packets, such as `inet filter input`. */
  readonly chains: readonly string[]
}

export interface UnreachedStatus {
  /** Its public key, 64 hex digits. */
  readonly nodeId: string
  /** Its name, or null unless it is a member. */
  readonly name: string | null
  /** The kind of NAT that it reports for itself. */
  readonly nat: NetworkStatus['nat']
  /** The public address of its router, or null without one. */
  readonly outsideAddress: string | null
  /** Its address, if this node hears it on the LAN. */
  readonly lanAddress?: string
  /** How long the link has been missing. */
  readonly forMs: number
  /**
   * True when it has answered by mDNS or through the DHT for some seconds. Otherwise it may have
   * stopped, or be unable to answer through the DHT.
   */
  readonly isRunning: boolean
  /** Whether the alarm `unreachable` names it. */
  readonly isOverdue: boolean
}

/** A member's report about itself, about a second old. */
export interface MemberReport extends Load {
  /** The member that reports. */
  readonly memberId: number
  /**
   * Its wall clock minus that of the node that shows the status. It is null in the first seconds.
   */
  readonly clockOffsetMs: number | null
  /** The leader that it follows. */
  readonly leaderId: number | null
  /** The last log entry that it has applied. */
  readonly appliedIndex: number
  /** How long it has applied nothing, although its leader has committed more. */
  readonly stalledMs: number
  /** The term and index of the last entry of its log. */
  readonly lastEntry?: { readonly term: number; readonly index: number } | undefined
  /** Whether a write to its log has failed on a full disk. */
  readonly isLogFull?: boolean | undefined
  /**
   * The linked members that lack an entry which was committed two seconds ago. Only a leader
   * reports them.
   */
  readonly behind?: readonly MemberBehind[] | undefined
  /** The members that it has no link to. */
  readonly missingLinks: readonly MissingLink[]
  /** Its own alarms, eight at most. */
  readonly alarms: readonly Alarm[]
  /** Its data directory. */
  readonly directory: string
  /** How it is run. */
  readonly launch?: Launch | undefined
  /** Free space in that directory; null when the system does not tell. */
  readonly freeBytes: number | null
  /** The free space that chunks may still use on its disk. Absent without buckets. */
  readonly chunkRoomBytes?: number | undefined
  /** The public address of its router. Absent without NAT or a DHT. */
  readonly routerAddress?: string | undefined
  /**
   * The round-trip time within which a majority of the voters answers it. Absent if it reaches
   * none.
   */
  readonly majorityRttMs?: number | undefined
  /**
   * If this member has handled a `leader transfer` as the leader: the term in which the chosen
   * voter leads.
   */
  readonly chosenTerm?: number | undefined
  /** The memory of its machine or cgroup, or its `--memory`. */
  readonly memoryBytes?: number | undefined
  /** True if it has `--https`. */
  readonly servesHttps?: boolean | undefined
  /** The port of its `--https`. */
  readonly httpsPort?: number | undefined
  /** True if it has `--dns-hook`. */
  readonly hasDnsHook?: boolean | undefined
  /** The functions of its host, a hundred at most. Absent without a host. */
  readonly functions?: readonly FunctionLoad[] | undefined
  /** How many clients are connected to it. */
  readonly clients: number
}

export interface MemberBehind {
  /** The member that is behind. */
  readonly memberId: number
  /** The size in bytes of the entries and the snapshot that it still needs. */
  readonly bytes: number
  /** The rate at which it received entries or snapshot data in the last twenty seconds. */
  readonly bytesPerSecond: number
  /**
   * True when frames for it are queued at the leader, so that the network is the bottleneck and not
   * the member.
   */
  readonly isLineBusy: boolean
}

export interface Load {
  /** The rate of writes by the member's own clients. */
  readonly writesPerSecond: number
  /** The rate of reads by the member's own clients. */
  readonly readsPerSecond: number
  /** How long saves to the log took; null when there was none. */
  readonly fsync: Durations | null
  /** How long its clients' writes took; null when there was none. */
  readonly commit: Durations | null
}

/** Latency statistics for about the last ten seconds. */
export interface Durations {
  /** The number of samples. */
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
  /** It is true if the last attempt could not look up the host name of that member. */
  readonly isUnresolved?: boolean
}

/**
 * `refused`: the machine answers, and no program listens on the port. `silent`: the port accepts
 * the connection, and the program does not answer. `unreachable`: the machine does not answer.
 */
export type DialFailure = 'refused' | 'silent' | 'unreachable'

/** What the node does with a snapshot. */
export interface SnapshotStatus {
  /**
   * `writing` its own, `receiving` one from a member, `loading` one into memory, or `sending` one
   * to a member.
   */
  readonly state: 'idle' | 'writing' | 'receiving' | 'loading' | 'sending'
  /** The last log entry that the snapshot covers; null while idle. */
  readonly index: number | null
  /** The bytes processed so far. */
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
  /** The member's id, a small number that is never reused. */
  readonly memberId: number
  /** Its public key, 64 hex digits. */
  readonly nodeId: string
  /** Its name, from `--name` or derived from its host name. */
  readonly name: string
  /** Its address, if this node knows one. */
  readonly url: string | null
  /** Whether it votes. A learner replicates the log, and has no vote. */
  readonly role: 'voter' | 'learner'
  /**
   * Whether it is marked as often away, as a laptop is, and so never votes. Absent if it was never
   * marked.
   */
  readonly isOftenAway?: boolean
  /** Whether this node believes it to be the leader. */
  readonly isLeader: boolean
  /** Its version of raft-p2p; null without a link. */
  readonly version?: string | null
  /** Its memory, and the largest state that fits into it. Absent if it is unknown. */
  readonly memory?: { readonly bytes: number; readonly stateBytesMax: number } | undefined
  /** The last log entry that the leader knows it to have; null without a leader's report. */
  readonly matchIndex: number | null
  /** How many entries it is behind the leader's log; null without a leader's report. */
  readonly lag: number | null
  /**
   * The state of the link from this node to the member. `direct` means that there is a link, of any
   * type.
   */
  readonly link: 'direct' | 'down' | 'self'
  /** The type of that link; null without a link. */
  readonly carrier?: Carrier | null
  /** The name of the node that relays that link, if one does. */
  readonly relay?: string | null
  /** The round-trip time of that link; null when there is no measurement. */
  readonly rttMs: number | null
}

export interface Alarm {
  /** A stable name, such as `no-quorum`. */
  readonly kind: string
  /** What is wrong, for an operator. */
  readonly detail: string
  /** @internal The commands that `detail` advises. */
  readonly commands?: readonly CommandSpan[]
  /** When the alarm was raised, in ISO 8601 and UTC. */
  readonly since: string
}

export type LeaderInfo = Pick<NodeStatus, 'leaderId' | 'leaderUrl' | 'term'>

/** What a change of members or settings did, or would do. */
export interface ChangeResult {
  /** The log index of the configuration that is in effect. */
  readonly configIndex: number
  /** One sentence for each change. */
  readonly changes: readonly string[]
  /** True when this was a dry run, and nothing was changed. */
  readonly dryRun: boolean
  /** The memberIds of the voters after the change. */
  readonly voters: readonly number[]
  /** The memberIds of the learners after the change. */
  readonly learners: readonly number[]
  /**
   * For the removal of a member: whether it revokes the cluster's secret. If not, the topic on that
   * machine still gives full access.
   */
  readonly revoked?: boolean
  /** What a change of members or settings destroys or puts at risk. */
  readonly losses?: readonly Loss[]
}

/** One thing that an admin operation destroys or puts at risk. */
export interface Loss {
  /** What it concerns, such as `copies`, `points` or `credentials`. A release may add kinds. */
  readonly kind: string
  /** What to show to the user. It may have several lines. */
  readonly text: string
  /** For `points`: the numbers of the restore points that go, if the node can say. */
  readonly points?: readonly number[]
}
