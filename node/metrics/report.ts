/**
 * The answer to `GET /metrics` (docs/operating/metrics.md). A metric that etcd has too keeps its
 * name, with `raft_p2p_` in place of `etcd_`. No key, value, topic or token may appear here.
 */
import { diagnose } from '../../diagnosis/diagnosis.ts'
import { CARRIERS, type Carrier } from '../../protocol/carriers.ts'
import type { HostReport } from '../../protocol/host-ports.ts'
import type { MemberStatus, NodeStatus } from '../service.ts'
import type { RelayLoad } from '../transport/transport.ts'
import { Exposition } from './exposition.ts'
import type { Meter } from './meter.ts'

/** The values that the runtime reports at the moment of a scrape. */
export interface Readings {
  readonly status: NodeStatus
  readonly isReady: boolean
  readonly pendingWrites: number
  readonly watchers: number
  /** The type of each link: direct, punched or relayed. */
  readonly links: readonly Carrier[]
  readonly relaying: RelayLoad | undefined
  /** Null when the state machine has no revisions, or the node has no cluster. */
  readonly revision: number | null
  readonly counts: { readonly keys: number; readonly leases: number } | null
}

type NodeReadings = Readings & {
  readonly clients: number
  readonly functions?: HostReport['functions']
}

export function reportMetrics(meter: Meter, readings: NodeReadings, etcdVersion: string): string {
  const out = new Exposition('raft_p2p_')
  for (const add of [
    addHealth,
    addFindings,
    addRequests,
    addStorage,
    addObjects,
    addApps,
    addNetwork,
  ])
    add(out, meter, readings)
  meter.s3.addTo(out)
  return out.text + reportAsEtcd(meter, readings, etcdVersion) + reportProcess()
}

function addHealth(out: Exposition, meter: Meter, { status, isReady }: NodeReadings): void {
  const { version, runtime, name, clusterId, quorum } = status
  out.gauge('server_info', 'Always 1. The labels describe the node.', [
    [{ name, cluster_id: clusterId ?? '', version, runtime }, 1],
  ])
  out.gauge('server_is_ready', '1 if the node knows a leader and has caught up.', isReady)
  out.gauge('server_has_leader', '1 if the node knows a leader.', status.leaderId !== null)
  out.gauge('server_is_leader', '1 if the node leads.', status.role === 'leader')
  out.gauge('server_is_learner', '1 if the node has no vote.', status.role === 'learner')
  out.counter('server_leader_changes_seen_total', 'New leaders seen.', meter.leaderChanges)
  out.gauge('server_term', 'The term of the node.', status.term)
  out.gauge('server_commit_index', 'The last committed entry.', status.commitIndex)
  out.gauge('server_applied_index', 'The last applied entry.', status.appliedIndex)
  out.gauge('server_voters_needed', 'Voters that a quorum needs.', quorum.needed)
  out.gauge('server_voters_alive', 'Voters that are alive.', quorum.alive)
  const kinds = [...new Set(status.alarms.map(({ kind }) => kind))]
  out.gauge(
    'server_alarm',
    '1 for each kind of alarm that is active.',
    kinds.map((kind) => [{ kind }, 1]),
  )
  out.histogram(
    'event_loop_lag_seconds',
    'Event-loop lag: how late each timer tick ran.',
    meter.eventLoopLag,
  )
}

function addFindings(out: Exposition, _: Meter, { status }: NodeReadings): void {
  // Several members can have the same finding, and a series must not repeat.
  const series = new Map(
    diagnose(status).findings.map(({ kind, severity }) => [
      `${kind} ${severity}`,
      { kind, severity },
    ]),
  )
  out.gauge(
    'finding',
    '1 for each kind and severity among the findings of this node about its cluster.',
    Array.from(series.values(), (labels) => [labels, 1]),
  )
}

function addRequests(out: Exposition, meter: Meter, readings: NodeReadings): void {
  out.counter('server_writes_total', "Committed writes of this node's clients.", meter.writes)
  out.counter(
    'server_reads_total',
    "Served reads of this node's clients.",
    Object.entries(meter.reads).map(([consistency, count]) => [{ consistency }, count]),
  )
  out.gauge('server_proposals_pending', 'Writes without an answer yet.', readings.pendingWrites)
  out.counter('server_proposals_failed_total', 'Writes refused or timed out.', meter.failedWrites)
  out.histogram(
    'server_commit_duration_seconds',
    'Time from the arrival of a write to its answer.',
    meter.commit,
  )
  out.histogram(
    'server_apply_duration_seconds',
    'Duration of the event-loop turns that applied entries.',
    meter.apply,
  )
  out.gauge('server_clients', 'Connections of clients.', readings.clients)
  out.gauge('server_watchers', 'Watches that wait for a change.', readings.watchers)
}

function addStorage(out: Exposition, meter: Meter, readings: NodeReadings): void {
  const { status, revision, counts } = readings
  out.histogram(
    'disk_wal_fsync_duration_seconds',
    'Time to write and sync a batch of the log.',
    meter.fsync,
  )
  out.gauge('snapshot_index', 'The last entry in the newest snapshot.', status.snapshotIndex)
  const failures = ['snapshot.not-saved', 'snapshot.not-installed', 'snapshot.unreadable']
  out.counter('snapshots_total', 'Snapshots, by result.', [
    [{ result: 'saved' }, meter.countOf('snapshot.saved')],
    [{ result: 'installed' }, meter.countOf('snapshot.installed')],
    [{ result: 'failed' }, failures.reduce((sum, event) => sum + meter.countOf(event), 0)],
  ])
  out.gauge('state_size_bytes', 'Size of the state.', status.state?.bytes ?? null)
  out.gauge('state_quota_bytes', 'Size limit of the state.', status.state?.bytesMax ?? null)
  out.gauge('state_revision', 'Revision of the last change of keys.', revision)
  out.gauge('state_keys', 'Keys in the store.', counts?.keys ?? null)
  out.gauge('state_leases', 'Leases that have not ended.', counts?.leases ?? null)
}

function addObjects(out: Exposition, _: Meter, { status }: NodeReadings): void {
  const objects = status.memberId === null ? undefined : status.objects
  const disk = objects?.disks.find(({ memberId }) => memberId === status.memberId)
  // biome-ignore format: a table
  const rows = [
    ['restore_points', 'Restore points.', status.points?.count],
    ['restore_points_size_bytes', 'Size of the snapshots and deleted files that they keep.', status.points?.bytes],
    ['backup_age_seconds', 'Age of the last whole backup.', status.backup?.ageMs == null ? undefined : status.backup.ageMs / 1000],
    ['backup_failing', '1 if the scheduled backup is late or has failed.', status.backup?.cron === undefined ? undefined : Boolean(status.backup.isLate || status.backup.failure)],
    ['objects_buckets', 'Buckets.', objects?.buckets],
    ['objects_stored', 'Objects in all buckets.', objects?.objects],
    ['objects_size_bytes', 'Size of all objects.', objects?.bytes],
    ['objects_fewest_copies', 'The fewest reachable copies that any chunk has.', objects?.fewestCopies],
    ['objects_missing_copies', 'Copies of chunks that are missing or out of reach.', objects?.missingCopies],
    ['objects_unreadable_chunks', 'Chunks without a reachable copy.', objects?.unreadableChunks],
    ['objects_collection_held', '1 while garbage collection waits for the operator.', objects?.isCollectionHeld],
    ['objects_disk_used_bytes', "Size of this node's copies of chunks.", disk?.bytes],
    ['objects_disk_full', "1 if this node's disk has no room for chunks.", disk?.isFull],
    ['objects_disk_failed', "1 if this node's disk for chunks has failed.", disk && disk.fault !== undefined],
    ['objects_room_bytes', 'Room for further files, with all their copies.', objects?.room?.bytes ?? undefined],
    ['objects_zone_waiting_bytes', 'The most data that the loss of one zone would take.', objects && Math.max(0, ...(status.zones ?? []).map((one) => one.waitingBytes))],
  ] as const
  for (const [name, help, value] of rows) out.gauge(name, help, value ?? null)
}

function addApps(out: Exposition, _: Meter, { status, functions = [] }: NodeReadings): void {
  const each = <T>(read: (one: (typeof functions)[number]) => T) =>
    functions.map((one) => [{ function: one.name }, read(one)] as const)
  out.histogram(
    'function_request_duration_seconds',
    'From a request to a function to the end of its answer.',
    each(({ work }) => work),
  )
  out.counter(
    'function_errors_total',
    'Answers with a status of 500 or above.',
    each(({ work }) => work.errors),
  )
  out.counter(
    'function_restarts_total',
    'Processes that crashed, or were killed at a limit.',
    each(({ restarts }) => restarts),
  )
  out.gauge(
    'domain_certificate_valid_seconds',
    "How long a domain's certificate stays valid.",
    (status.domains ?? []).map(({ name, validForMs }) => [
      { domain: name },
      (validForMs ?? 0) / 1000,
    ]),
  )
}

function addNetwork(
  out: Exposition,
  meter: Meter,
  { status, links, relaying }: NodeReadings,
): void {
  const peers = status.members.filter(({ link }) => link !== 'self')
  const byPeer = (read: (peer: MemberStatus) => number | boolean | null) =>
    peers.map((peer) => [{ member_id: peer.memberId, peer: peer.name }, read(peer)] as const)
  out.gauge(
    'network_links',
    'Links to other nodes.',
    CARRIERS.map((carrier) => [{ carrier }, links.filter((one) => one === carrier).length]),
  )
  out.gauge(
    'network_peer_link_info',
    'Always 1. The labels describe the link to the member.',
    peers.flatMap(({ memberId, name, carrier, relay }) =>
      carrier == null
        ? []
        : [[{ member_id: memberId, peer: name, carrier, relay: relay ?? '' }, 1] as const],
    ),
  )
  out.gauge(
    'network_relay_circuits',
    'Links of other nodes that this one relays.',
    relaying?.circuits ?? 0,
  )
  out.counter(
    'network_relay_bytes_total',
    'Bytes that this node has relayed.',
    relaying?.forwardedBytes ?? 0,
  )
  out.counter(
    'network_relay_refused_total',
    'Circuits refused at a limit.',
    relaying?.refusedCircuits ?? 0,
  )
  out.counter('network_disconnected_peers_total', 'Links that ended.', meter.countOf('link.down'))
  out.gauge(
    'network_active_peers',
    '1 if the node has a link to the member. One that is often away has no 0.',
    byPeer(({ link, isOftenAway }) => link !== 'down' || (isOftenAway ? null : false)),
  )
  out.gauge(
    'network_peer_round_trip_time_seconds',
    'Smoothed round-trip time to the member.',
    byPeer(({ rttMs }) => (rttMs === null ? null : rttMs / 1000)),
  )
  out.gauge(
    'network_peer_lag_entries',
    'Entries that the member lacks, as the leader sees it.',
    byPeer(({ lag }) => lag),
  )
}

/**
 * Repeats the metrics that mean the same in etcd under etcd's names and labels, for its alerts and
 * dashboards.
 */
function reportAsEtcd(meter: Meter, readings: Readings, version: string): string {
  const { status, revision, counts } = readings
  const id = status.memberId?.toString(16) ?? ''
  const peers = status.members
    .filter(({ link, isOftenAway }) => link !== 'self' && !isOftenAway)
    .map((one) => [{ Local: id, Remote: one.memberId.toString(16) }, one.link !== 'down'] as const)
  // biome-ignore format: a table
  const rows = [
    ['gauge', 'server_version', [[{ server_version: version }, 1]]],
    ['gauge', 'server_id', [[{ server_id: id }, 1]]],
    ['gauge', 'server_has_leader', status.leaderId !== null],
    ['gauge', 'server_is_leader', status.role === 'leader'],
    ['gauge', 'server_is_learner', status.role === 'learner'],
    ['counter', 'server_leader_changes_seen_total', meter.leaderChanges],
    ['untyped', 'server_proposals_committed_total', status.commitIndex],
    ['untyped', 'server_proposals_applied_total', status.appliedIndex],
    ['gauge', 'server_proposals_pending', readings.pendingWrites],
    ['counter', 'server_proposals_failed_total', meter.failedWrites],
    ['gauge', 'server_quota_backend_bytes', status.state?.bytesMax],
    ['gauge', 'mvcc_db_total_size_in_bytes', status.state?.bytes],
    ['gauge', 'mvcc_db_total_size_in_use_in_bytes', status.state?.bytes],
    ['gauge', 'debugging_mvcc_current_revision', revision],
    ['untyped', 'debugging_mvcc_keys_total', counts?.keys],
    ['untyped', 'debugging_mvcc_watcher_total', readings.watchers],
    ['gauge', 'network_active_peers', peers],
  ] as const
  const out = new Exposition('etcd_')
  const help = 'As in etcd.'
  for (const [type, name, samples] of rows) out[type](name, help, samples ?? null)
  out.histogram('disk_wal_fsync_duration_seconds', help, meter.fsync)
  return out.text
}

/** Reports the process metrics under the standard names of the Prometheus client libraries. */
function reportProcess(): string {
  const out = new Exposition('process_')
  const { user, system } = process.cpuUsage()
  out.counter('cpu_seconds_total', 'CPU time, user and system.', (user + system) / 1e6)
  out.gauge('resident_memory_bytes', 'Resident memory.', residentBytes())
  out.gauge(
    'start_time_seconds',
    'Start time of the process since the Unix epoch.',
    performance.timeOrigin / 1000,
  )
  return out.text
}

function residentBytes(): number | null {
  try {
    return process.memoryUsage.rss()
  } catch {
    // On Linux the value is read from /proc, and the process may have no file descriptor left.
    return null
  }
}
