/**
 * What each log event means. monitoring.ts finds the events and their levels in the code, and
 * compares.
 */

export const LOG_EVENTS: Readonly<Record<string, string>> = {
  'alarm.cleared':
    'The alarm `no-quorum` or `no-leader` has ended. Other alarms end without an event.',
  'alarm.raised': 'An [alarm](#alarms) was raised: `kind`, `detail`, `since`.',
  'autopilot.decided':
    'The leader starts a membership change or a transfer by itself, for `reason`.',
  'certificate.kept': 'The changed TLS files cannot be used. The node keeps its certificate.',
  'certificate.renewed': 'The node has loaded a new TLS certificate.',
  'cluster.founded': 'The cluster has formed, with this node among its first `members`.',
  'cluster.joined': 'This node has chosen an existing cluster, and waits for admission.',
  'cluster.waiting': 'The cluster has not formed yet: `have` of `need` nodes are present.',
  'config.changed': 'A new configuration is in effect, at log `index`.',
  'config.kept': '`start` uses flags of the last start. `text` names them.',
  'config.overruled': 'A flag differs from the cluster setting, and is ignored.',
  'discovery.warning': 'One way to find peers, such as multicast or the DHT, has a problem.',
  'election.started': 'This node asks for votes, or for pre-votes if `preVote` is true.',
  'file.not-written':
    'A small file beside the log, `name`, could not be written. The node tries again every second.',
  'file.written': 'That file was written after all.',
  'founding.alone': 'This node waits for more founders, and has found no sign of another node.',
  'founding.cannot-connect': 'Enough nodes are present, but some cannot connect to each other.',
  'founding.cluster-seen':
    'A cluster exists on the topic. This node waits for its members to answer.',
  'founding.dropped': 'The proposed cluster that this node had pledged to can no longer form.',
  'founding.founded': 'All first members have pledged, and the cluster exists.',
  'founding.held':
    'This node founds no cluster yet, because it has no link to a node that may have one.',
  'founding.joined': 'This node is now bound to an existing cluster.',
  'founding.offered': 'This node has proposed a first configuration.',
  'founding.pledged': "This node has pledged to another node's proposal.",
  'founding.refused': 'This node has refused a proposal.',
  'founding.settings-differ':
    'The first nodes have different cluster settings. Those of the node with the lowest key win.',
  'founding.unheld': 'The wait of `founding.held` has run out, and this node founds a cluster.',
  'founding.waiting': 'This node waits for more nodes, or for a member of the cluster.',
  'founding.waiting-for-founder':
    'This node has pledged, and waits for the pledges of the named nodes.',
  'backup.made': 'A scheduled backup is whole.',
  'backup.failed': 'A scheduled backup has failed. It is tried again within 15 minutes.',
  'https.listening': 'The node serves the domains on these ports.',
  'domain.ordering': 'The leader begins or continues the order of a certificate.',
  'domain.certified': 'A domain has a new certificate.',
  'domain.hook-failed':
    'The program of `--dns-hook` has failed. `output` is the end of what it printed.',
  'domain.record-unseen':
    'The name servers do not show the TXT record, or cannot be reached. The order goes on.',
  'domain.renewal-planned': "The time of a renewal was drawn from the authority's window.",
  'domain.window-unknown': 'The authority has not said when to renew. The planned time stays.',
  'domain.failed': 'The order of a certificate has failed. It is repeated after a growing pause.',
  'alert.sent': 'The webhook has taken a message about a finding.',
  's3.listening': 'The node serves the S3 API at `url`.',
  'objects.warning':
    'A chunk could not be read or written, or background work on objects has failed. Each `what` is logged at most once a minute.',
  functions: 'A line of output from the host of deployed functions, or its failure to start.',
  'etcd.members-withheld':
    'A Patroni without credentials was told only of this node: see [Patroni](../guide/etcd.md#patroni-30). It is logged once.',
  'gateway.clear-text':
    'The port is open to other machines without TLS: tokens travel in clear text.',
  'gateway.failed': 'The listening socket reported an error.',
  'identity.not-updated': 'The identity file in the data directory could not be written.',
  'leader.changed': 'This node has a new view of who leads: `leaderId`.',
  'leader.resigned': 'This node has stepped down as the leader, for `reason`.',
  'access.changed':
    'A `user` or `etcdRole` was changed through this node: the `action`, `by` whom, and `from` which address. `isCertain` is false if the outcome is unknown.',
  'lease.ended': 'The node ends a `lease` early, because its process on this machine is gone.',
  'link.disconnecting': 'This node closes its link to a `peer`, for `reason`.',
  'link.down':
    'The link to a `peer` has closed, for `reason`. `moved`: a better link has taken over, and nothing was lost.',
  'link.refused': 'A link was refused, for `reason`.',
  'link.up':
    'A link to a `peer` is open and authenticated, over `carrier`; `relay` names the node that relays it.',
  'log.torn-tail-cut':
    'At start, an incomplete last write was cut from the log. This is normal after a crash.',
  'log.unreadable':
    'An old log entry that a follower needs cannot be read. A snapshot takes its place.',
  'machine.encoding': 'The module of `--machine` is not valid UTF-8.',
  'machine.no-second-process':
    'A second process of the `--machine-exec` program could not be started.',
  'machine.query-changed-state': 'A query of the `--machine-exec` program changed its state.',
  'machine.restarting': 'The `--machine-exec` program failed, and is started again.',
  'machine.skipped':
    'The `--machine-exec` program answered a command with an error and `undo`: its changes are dropped.',
  'member.regressed': 'A `member` denies entries that it had acknowledged. Raises `restored-copy`.',
  'memory.short':
    'The snapshot and the log that this node is about to load may not fit into its memory.',
  'node.failed':
    'The node cannot start or go on. `code` is an [error code](errors.md#start-errors).',
  'node.returning':
    '`start` has found no data of the cluster that this machine has belonged to, and waits for a member.',
  'node.idle':
    'With `--stay-left`: this node has left its cluster, and the process only waits for a signal.',
  'node.left': 'This node has left its cluster on request.',
  'node.listening': 'The node accepts connections at `url`.',
  'node.not-recorded':
    "The node could not be added to this user's list of nodes: commands need `--data`.",
  'node.stop-failed': 'The orderly stop failed.',
  'node.stopped': 'The last event of `join`: the exit `code` and the `reason`.',
  'node.stopping': 'The node begins an orderly stop.',
  'request.failed': 'A client request failed unexpectedly, and was answered with `internal`.',
  'role.changed': 'The Raft role of this node changed: `from`, `to`.',
  'snapshot.installed': 'A snapshot from another member has replaced the state of this node.',
  'snapshot.not-installed': 'A snapshot from another member could not be stored.',
  'snapshot.not-saved': 'A snapshot could not be written.',
  'snapshot.saved': 'A snapshot up to log `index` is on disk.',
  'snapshot.unreadable':
    'A snapshot file cannot be read. As an error, it raises `snapshot-unreadable`.',
  'state.diverged': 'State hashes differ between members. Raises `divergence`.',
  'system.exhausted': 'The process ran out of a system resource, such as file descriptors.',
  'topic.misread':
    'Version 0.1.0 formed this cluster with quotes, a comment or damage as part of the topic. The node keeps that reading.',
  'topic.phrase':
    'The topic is a phrase that can be guessed, and the node is open to the local network.',
  'topic.unwrapped':
    'The topic was found inside quotes, an assignment or other text, which is left out.',
  'traces.off': 'OpenTelemetry could not be loaded. The node records no traces.',
  'vote.granted': 'This node voted for a `candidate`.',
  'vote.refused': 'This node refused its vote to a `candidate`, for `reason`.',
}
