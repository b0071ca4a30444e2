/**
 * Every kind of finding, declared once. `status`, `doctor`, the dashboard, the webhook, the metric
 * `finding` and docs/reference/monitoring.md are all derived from this table. Scripts and alert
 * rules match on the names, so a released name never changes.
 */

/** `critical`: writes fail, or data is in danger. `warning`: act soon. `notice`: no fault. */
export type Severity = 'critical' | 'warning' | 'notice'

export interface KindSpec {
  /** The severities that a finding of this kind can have, the usual one first. */
  readonly severities: readonly [Severity, ...Severity[]]
  /** The description in the reference manual, in Markdown. */
  readonly meaning: string
  /**
   * Set if a node raises this kind as an alarm; otherwise `diagnose` derives it from the status. A
   * `member` alarm gives a finding for each member that has it. Several members raise a `cluster`
   * alarm for a single cause, so it gives one finding.
   */
  readonly alarm?: 'member' | 'cluster'
  /** True if it means that the node has no leader to write to. Each node judges that for itself. */
  readonly isOutage?: true
  /** The check of `doctor` that reports it, if that is not `cluster`. */
  readonly check?: 'clocks' | 'links' | 'timeouts' | 'topic' | 'founders'
}

// biome-ignore format: a table
export const KINDS = {
  'alerts-failing': { severities: ['warning'], alarm: 'member', meaning:
    'The node could not deliver an alert to the webhook. It keeps trying.' },
  'assets-exposed': { severities: ['warning'], alarm: 'cluster', meaning:
    'An app that an earlier release has deployed serves hidden or suspected files, which [`deploy` now leaves out](apps.md#what-is-left-out).' },
  'applicants-waiting': { severities: ['notice'], alarm: 'cluster', meaning:
    'With `admit=approve`: nodes wait for `raft-p2p members add`.' },
  'awaits-admission': { severities: ['notice', 'warning'], meaning:
    'This node has found its cluster, and is not a member yet. It is a warning if the node needs an invitation.' },
  'backup-copies-missing': { severities: ['warning'], meaning:
    'Backups store keys and metadata twice, and the scheduled target has no room for all second copies. The backups can still be restored.' },
  'backup-damaged': { severities: ['warning'], meaning:
    'Files on the scheduled target are damaged. Either `backup verify` has found them, or a backup has and could not replace them.' },
  'backup-failed': { severities: ['warning'], meaning:
    'The last scheduled backup has failed.' },
  'backup-late': { severities: ['warning'], meaning:
    'A scheduled backup should have ended by now: it still runs, or the member that has the target folder is down.' },
  'backup-prune-failed': { severities: ['warning'], meaning:
    'The last scheduled run could not remove old backups, so the target grows.' },
  'backup-unreadable': { severities: ['warning'], meaning:
    'The last scheduled run could not read files back from the target. The files may still be intact.' },
  certificate: { severities: ['warning'], alarm: 'member', meaning:
    'The certificate of `--tls-cert` has expired or will soon, or its renewed files cannot be used.' },
  'clock-wrong': { severities: ['warning'], check: 'clocks', meaning:
    "A member's wall clock differs from that of the others by more than two seconds." },
  clone: { severities: ['critical'], alarm: 'cluster', meaning:
    'In the last minute a process was refused because it has the same key as another node: a data directory was copied.' },
  'collection-held': { severities: ['warning'], meaning:
    'Since a restore or recovery no chunk is deleted, until you run `raft-p2p files resume-collection`.' },
  'copies-missing': { severities: ['warning', 'notice'], meaning:
    'Chunks have fewer reachable copies than they should. It is a notice if all members are up, and either repair makes progress or each chunk has two copies.' },
  'details-withheld': { severities: ['warning', 'critical'], meaning:
    'Only for a named user: there is a finding in a part of the status that its grants do not cover.' },
  'disk-full': { severities: ['warning'], alarm: 'member', meaning:
    'The disk has no room for the log, or for a small file beside it. The node stays up, and tries again.' },
  'disk-lost': { severities: ['warning'], meaning:
    'A member is gone, and a node with an empty disk has its name, address or key.' },
  'disk-low': { severities: ['warning'], meaning:
    "The disk of a member's data directory has less free space than 64 MiB plus the size of the state." },
  'disk-slow': { severities: ['warning'], alarm: 'member', meaning:
    'Recent fsyncs took 100 ms or more on average. The alarm is raised when one takes longer than an election timeout; meanwhile the node neither votes nor leads.' },
  divergence: { severities: ['critical'], alarm: 'member', meaning:
    "A member's state hash differs from that of others at the same log index." },
  'dns-hook-missing': { severities: ['warning'], meaning:
    'A domain uses the DNS challenge, and no member that is up was started with `--dns-hook`.' },
  'domain-expires': { severities: ['warning'], meaning:
    "A domain's certificate has expired, or one that you renew yourself expires within a week." },
  'domain-failed': { severities: ['warning'], meaning:
    "The last order of a domain's certificate has failed. It is repeated." },
  'domain-orphaned': { severities: ['warning'], meaning:
    'A domain leads to an app, a volume or a bucket that has been removed.' },
  'even-voters': { severities: ['notice'], alarm: 'cluster', meaning:
    'The number of voters is even, which tolerates no more failures than one voter fewer.' },
  'expect-differs': { severities: ['warning'], alarm: 'member', check: 'founders', meaning:
    'Before the cluster forms: nodes were started with different `--expect`.' },
  'founder-key': { severities: ['warning'], alarm: 'member', check: 'founders', meaning:
    "The node has the key of one of the cluster's first members, but no data." },
  'founders-differ': { severities: ['warning'], alarm: 'member', check: 'founders', meaning:
    'Before the cluster forms: nodes were started with different `--founders`.' },
  'frame-too-large': { severities: ['warning'], alarm: 'member', meaning:
    'The node had to send a message that is too large for a link, and stepped down if it was the leader. This is a bug: report it.' },
  'function-down': { severities: ['warning'], alarm: 'member', meaning:
    'The host beside the node serves no version of some function. Or a function keeps exiting or throwing on that host, or a function\'s `changed` handler may have missed changes of the keys that it watches.' },
  'https-down': { severities: ['warning'], meaning:
    'The cluster has domains, and no member that is up was started with `--https`.' },
  'limit-clients': { severities: ['warning'], alarm: 'member', meaning:
    'The node has 80% of the clients that `--max-clients` allows.' },
  'limit-idempotency-keys': { severities: ['warning'], alarm: 'cluster', meaning:
    '80% of the room for the `Idempotency-Key` headers of recent HTTP writes is used.' },
  'limit-leases': { severities: ['warning'], alarm: 'cluster', meaning:
    '80% of the 131,072 leases are granted.' },
  'limit-members': { severities: ['warning'], alarm: 'cluster', meaning:
    'The cluster has 80% of the 64 members that it can have.' },
  'limit-sessions': { severities: ['warning'], alarm: 'cluster', meaning:
    '80% of the 16,384 client sessions are open.' },
  'limit-state': { severities: ['warning'], alarm: 'cluster', meaning:
    'The state takes 80% of the room that `max-state` or the memory of a voter leaves for data.' },
  'link-broken': { severities: ['warning'], meaning:
    'Two members run, and have had no link to each other for four seconds.' },
  'link-flapping': { severities: ['warning'], alarm: 'member', check: 'links', meaning:
    'Three times within ten minutes a link has stalled, and a new one worked at once. The usual cause is a path with a smaller MTU.' },
  'member-behind': { severities: ['warning', 'notice'], meaning:
    'A member lacks entries that were committed more than two seconds ago. For a learner it is a notice.' },
  'member-down': { severities: ['warning'], meaning:
    'A member is out of reach: none of the others has a link to it.' },
  'member-stuck': { severities: ['warning'], meaning:
    'A member hears the leader and has applied nothing for ten seconds, or its port accepts connections and the process does not answer.' },
  'memory-low': { severities: ['warning'], meaning:
    "The state takes 80% of what a member's memory has room for, and the cluster's limit is higher." },
  'memory-short': { severities: ['warning'], alarm: 'member', meaning:
    "The member has too little memory for the leader's snapshot, and does not fetch it." },
  'no-leader': { severities: ['critical'], alarm: 'cluster', isOutage: true, meaning:
    'A quorum of voters is reachable, but none has led for twenty election timeouts.' },
  'no-quorum': { severities: ['critical'], alarm: 'cluster', isOutage: true, meaning:
    'This node, or the member at which it waits for admission, reaches too few voters. It refuses writes and linearizable reads.' },
  'not-admitted': { severities: ['warning'], alarm: 'cluster', meaning:
    'The leader does not admit a node. The text says why.' },
  'not-founded': { severities: ['notice', 'warning'], check: 'founders', meaning:
    'The cluster has not formed yet. It is a warning if missing links between its nodes prevent that.' },
  'not-invited': { severities: ['warning'], alarm: 'cluster', meaning:
    'A node was refused because it has no invitation, or one that is no longer valid.' },
  'objects-disk-failed': { severities: ['warning', 'critical'], meaning:
    "A member's disk for chunks is dead, read-only, hung or unmounted. It is critical if uploads fail." },
  'objects-disk-full': { severities: ['warning', 'critical', 'notice'], meaning:
    'Members have no room for more chunks. It is critical if uploads fail, and a notice while the others have room for all copies.' },
  'objects-state-full': { severities: ['warning'], meaning:
    "Uploads fail, because the metadata of files has filled its share of `max-state`, or the rest of a member's disk is reserved for the log." },
  'objects-unreadable': { severities: ['critical', 'notice'], meaning:
    'This node reaches no copy of some chunks, so their objects cannot be read. It is a notice while the node searches its disk for chunks after a restore or recovery.' },
  'other-cluster': { severities: ['warning'], alarm: 'member', check: 'topic', meaning:
    'This new node sees a cluster, but not the one of its invitation.' },
  'points-evicted': { severities: ['warning'], meaning:
    'Within the last day a restore point was removed early to make room.' },
  quota: { severities: ['critical'], alarm: 'cluster', meaning:
    'The state is at or near the limit that `max-state` or the memory of a voter sets. Writes that would grow it may be refused.' },
  'refused-copy': { severities: ['critical'], alarm: 'member', meaning:
    'A majority of the voters has refused this data directory as a copy. The node makes no links, also after a restart.' },
  'removal-unconfirmed': { severities: ['warning'], alarm: 'member', meaning:
    'Peers say that the node was removed, but too few voters confirm it. The node keeps running.' },
  'restored-copy': { severities: ['critical'], alarm: 'cluster', meaning:
    'A member has lost entries that it had acknowledged: an older copy of its disk was restored.' },
  'second-cluster': { severities: ['critical'], alarm: 'cluster', check: 'topic', meaning:
    'Another cluster runs on the same topic. The two never merge.' },
  'single-voter': { severities: ['notice'], meaning:
    'One machine has the only vote, so the cluster survives no failure.' },
  snapshot: { severities: ['warning'], alarm: 'member', meaning:
    'A snapshot could not be saved or installed. The node tries again.' },
  'snapshot-unreadable': { severities: ['warning'], alarm: 'member', meaning:
    'A new snapshot cannot be read back. The node keeps its log and the older snapshot, so the log grows.' },
  'start-pending': { severities: ['warning'], alarm: 'member', meaning:
    'A node records each of its starts on disk, and the disk has no room for that. The node makes no links until the start is recorded.' },
  'timeouts-short': { severities: ['notice', 'warning'], check: 'timeouts', meaning:
    'The election timeout is less than four round trips to another voter. Below two round trips it is a warning.' },
  'two-clusters': { severities: ['warning'], alarm: 'member', check: 'topic', meaning:
    'This new node sees more than one cluster on its topic, and waits for an invitation.' },
  'unknown-members': { severities: ['warning'], alarm: 'member', meaning:
    'The node has no leader, and hears from peers of its cluster that cannot prove their membership.' },
  unreachable: { severities: ['warning'], alarm: 'cluster', check: 'links', meaning:
    'No direct, punched or relayed link to a node of the topic works. The text names both nodes and the port to open.' },
  'uploads-blocked': { severities: ['critical'], meaning:
    'Keys can be written, but too few of the members or zones that store files are in reach for an upload.' },
  version: { severities: ['warning'], alarm: 'cluster', meaning:
    'A peer was refused because its version or feature level does not fit.' },
  'visitors-refused': { severities: ['warning'], alarm: 'member', meaning:
    'In the last five minutes, connections to apps were refused or closed because the limit of connections was reached.' },
  'project-port-in-use': { severities: ['warning'], meaning:
    'A member that runs containers cannot listen on a port of a [project](../guide/projects.md).' },
  'project-unfit': { severities: ['warning'], meaning:
    'A member that runs containers cannot run a [project](../guide/projects.md), as for lack of an image for its architecture.' },
  'volume-down': { severities: ['warning'], meaning:
    'No machine runs the program of a [volume](../guide/volumes.md).' },
  'volume-failing': { severities: ['warning'], meaning:
    "Within the last ten minutes, a volume's program has failed three times in a row on one machine, and has not run there for 30 s since." },
  'volume-no-replica': { severities: ['warning', 'notice'], meaning:
    'Only one machine runs a volume, so none can take over. It is a notice in a cluster with one member.' },
  'volume-no-room': { severities: ['warning'], meaning:
    "A machine's disk has no room for a copy of a volume, so that machine is no replica." },
  'volume-replica-behind': { severities: ['warning'], meaning:
    'A replica of a volume lacks changes that are 30 s old, or keeps failing to fetch them.' },
  'volume-stray-files': { severities: ['warning'], meaning:
    'Another process than the program has put files into the folder of a volume. They are not replicated.' },
  'voter-lost': { severities: ['warning'], alarm: 'member', meaning:
    'A voter came back without its data. A learner that has caught up must replace it. `status` usually shows this alarm as `disk-lost`.' },
  'voter-unreachable': { severities: ['warning'], alarm: 'member', meaning:
    'A voter has been unreachable for `replace-after`. The alarm says why no learner replaced it. `status` usually shows this alarm as `member-down`.' },
  'zone-copies-missing': { severities: ['warning', 'notice'], meaning:
    'Some files have no reachable copy outside one zone. It is a notice while repair can make such copies.' },
  'zone-missing': { severities: ['notice'], meaning:
    'Some members have a zone, and others have none.' },
} as const satisfies Record<string, KindSpec>

export type FindingKind = keyof typeof KINDS

/** The kinds that a node may raise. */
export type AlarmKind = {
  [Kind in FindingKind]: (typeof KINDS)[Kind] extends { alarm: string } ? Kind : never
}[FindingKind]

const SPECS: ReadonlyMap<string, KindSpec> = new Map(Object.entries(KINDS))
const OF_LATER_VERSION: KindSpec = { severities: ['warning'], alarm: 'member', meaning: '' }

/** Looks up a kind. An unknown one, from a member of a later version, is treated as a warning. */
export function specOf(kind: string): KindSpec {
  return SPECS.get(kind) ?? OF_LATER_VERSION
}
