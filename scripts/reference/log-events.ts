/**
 * What each log event means. monitoring.ts finds the events and their levels in the code, and
 * compares.
 */

export const LOG_EVENTS: Readonly<Record<string, string>> = {
  'alarm.cleared':
    'The alarm `no-quorum` or `no-leader` has ended. Other alarms end without an event.',
  'alarm.raised': 'An [alarm](#alarms) was raised: `kind`, `detail`, `since`.',
  'autopilot.decided':
    'The leader starts a membership change or a leadership transfer by itself. `reason` says why.',
  'certificate.kept':
    'The TLS files have changed, but cannot be used. The node keeps its previous certificate.',
  'certificate.renewed': 'The node has loaded a new TLS certificate.',
  'cluster.founded': 'The cluster has formed, with this node among its first `members`.',
  'cluster.joined': 'This node has found an existing cluster, and waits to be admitted to it.',
  'cluster.waiting': 'The cluster has not formed yet: `have` of `need` nodes are present.',
  'config.changed':
    "The cluster's members or settings have changed. `index` is the log index of the change.",
  'config.kept': '`start` reuses flags from the previous start. `text` names them.',
  'config.overruled': 'A flag differs from the cluster setting, and is ignored.',
  'discovery.warning': 'One way to find peers, such as multicast or the DHT, has a problem.',
  'election.started': 'This node asks for votes, or for pre-votes if `preVote` is true.',
  'file.not-written':
    'A small file in the data directory, `name`, could not be written. The node tries again every second.',
  'file.written': 'The file of `file.not-written` has now been written.',
  'founding.alone': 'This node waits for other nodes to form a cluster, and has found none yet.',
  'founding.cannot-connect': 'Enough nodes are present, but some cannot connect to each other.',
  'founding.cluster-seen':
    'A cluster with this topic already exists. This node waits for its members to answer.',
  'founding.dropped':
    'This node had agreed to form a cluster with certain nodes, but that cluster can no longer form.',
  'founding.founded': 'All first members have agreed, and the cluster now exists.',
  'founding.held':
    'This node delays forming a new cluster, because it has discovered a node that it cannot reach, which may already have one.',
  'founding.joined': 'This node has recorded on disk that it belongs to an existing cluster.',
  'founding.offered': 'This node has proposed the first members of a new cluster.',
  'founding.pledged': "This node has agreed to another node's proposal for a new cluster.",
  'founding.refused': "This node has refused another node's proposal for a new cluster.",
  'founding.settings-differ':
    'The first nodes were started with different cluster settings. Those of the node with the lowest public key apply.',
  'founding.unheld':
    'The delay of `founding.held` is over, and this node goes on to form a new cluster.',
  'founding.waiting': 'This node waits for more nodes, or for a member of the cluster.',
  'founding.waiting-for-founder':
    'This node has agreed to a proposal for a new cluster, and waits for the named nodes to agree too.',
  'backup.made': 'A scheduled backup has completed.',
  'backup.failed': 'A scheduled backup has failed. It is tried again within 15 minutes.',
  'https.listening': 'The node serves its domains on the ports that the event names.',
  'project.port-in-use':
    'This member cannot serve a port of a Compose project, and keeps trying. The others serve it.',
  'login.signed-in': 'A user has signed in to a private domain.',
  'login.refused':
    'A name or password was wrong at a private domain. `user` is absent if none has that name.',
  'login.failed': 'The cluster could not complete a sign-in or a sign-out. `error` says why.',
  'login.link-made': 'An administrator has made a link that signs a user in.',
  'domain.ordering': 'The leader is requesting a certificate for a domain from the CA.',
  'domain.certified': 'A domain has a new certificate.',
  'domain.hook-failed':
    'The program of `--dns-hook` has failed. `output` is the end of what it printed.',
  'domain.record-unseen':
    "The TXT record that proves your ownership of the domain is not visible at its name servers, or they cannot be reached. The certificate's order continues anyway.",
  'domain.renewal-planned':
    "The certificate's renewal is scheduled, at a random time within the period that the CA recommends.",
  'domain.window-unknown':
    'The CA has not recommended a time to renew the certificate. The planned time stays.',
  'domain.failed': 'A request for a certificate has failed. It is retried, with growing pauses.',
  'alert.sent': 'The webhook has accepted a message about a finding.',
  's3.listening': 'The node serves the S3 API at `url`.',
  'objects.warning':
    'A piece of a stored file could not be read or written, or background work on files has failed. Each kind of problem, `what`, is logged at most once a minute.',
  functions:
    'A line that an app or the process that runs the apps has printed, or a failure of that process to start.',
  'etcd.members-withheld':
    "Patroni asked for the members without credentials, and was told only this node's address. See [Patroni](../guide/etcd.md#patroni-30). It is logged once.",
  'gateway.clear-text':
    'The port is open to other machines without TLS, so HTTP and etcd clients send their tokens in clear text.',
  'gateway.failed': 'The listening socket reported an error.',
  'identity.not-updated': 'The identity file in the data directory could not be written.',
  'leader.changed': 'This node has learned of a change of leader. `leaderId` is the new one.',
  'leader.resigned': 'This node has stepped down as the leader. `reason` says why.',
  'access.changed':
    'A `user` or `etcdRole` was changed through this node. `action` is the change, `by` the caller, and `from` its address. `isCertain` is false if the node does not know whether the change took effect.',
  'lease.ended':
    'The node ends a `lease` early, because the process on this machine that owned it has exited.',
  'link.disconnecting': 'This node closes its link to a `peer`. `reason` says why.',
  'link.down':
    'The link to a `peer` has closed. If `reason` is `moved`, a better link has replaced it, and nothing was lost.',
  'link.refused': 'A link was refused. `reason` says why.',
  'link.up':
    'A link to a `peer` is open and authenticated. `carrier` is the link type, and `relay` names the node that relays it, if any.',
  'log.torn-tail-cut':
    'At start, an incomplete last write was cut from the log. This is normal after a crash.',
  'log.unreadable':
    'An old log entry that a follower needs cannot be read. The follower gets a snapshot instead.',
  'machine.encoding': 'The module of `--machine` is not valid UTF-8.',
  'machine.no-second-process':
    'The [second process](../guide/any-language.md#queries-that-change-the-state) of the `--machine-exec` program, which answers queries, could not be started.',
  'machine.query-changed-state': 'A query of the `--machine-exec` program changed its state.',
  'machine.restarting': 'The `--machine-exec` program failed, and is started again.',
  'machine.skipped':
    'The `--machine-exec` program answered a command with an error and the field [`undo`](../guide/any-language.md#failures), so the changes of that command are dropped.',
  'member.regressed':
    'A `member` no longer has log entries that it had acknowledged, as after a restore of its disk. This raises the alarm `restored-copy`.',
  'memory.short':
    'The snapshot and the log that this node is about to load may not fit into its memory.',
  'node.failed':
    'The node cannot start or go on. `code` is an [error code](errors.md#start-errors).',
  'node.returning':
    'This machine has belonged to a cluster, but `start` finds none of its data. The node waits for a member of that cluster.',
  'node.idle':
    'With `--stay-left`: this node has left its cluster, and the process only waits for a signal.',
  'node.left': 'This node has left its cluster on request.',
  'node.listening': 'The node accepts connections at `url`.',
  'node.not-recorded':
    "The node could not be added to this user's list of local nodes, so commands find it only with `--data`.",
  'node.stop-failed': 'The node could not shut down cleanly.',
  'node.stopped': 'The last event of `join`: the exit `code` and the `reason`.',
  'node.stopping': 'The node begins to shut down.',
  'request.failed': 'A client request failed unexpectedly, and was answered with `internal`.',
  'role.changed': 'The Raft role of this node changed: `from`, `to`.',
  'snapshot.incomplete':
    'A snapshot that a client has asked for lacks assets of a site, because they cannot be read. `text` names the site.',
  'snapshot.installed': 'A snapshot from another member has replaced the state of this node.',
  'snapshot.not-installed': 'A snapshot from another member could not be stored.',
  'snapshot.not-saved': 'A snapshot could not be written.',
  'snapshot.saved': 'A snapshot up to log `index` is on disk.',
  'snapshot.unreadable':
    'A snapshot file cannot be read. At the level `error`, this raises the alarm `snapshot-unreadable`.',
  'state.diverged':
    'The members do not all have the same state. This raises the alarm `divergence`.',
  'system.exhausted': 'The process ran out of a system resource, such as file descriptors.',
  'topic.misread':
    'This cluster was formed by version 0.1.0, which read stray text, such as quotes or a comment, as a part of the topic. The node keeps reading the topic that way.',
  'topic.phrase':
    'The topic is a phrase that can be guessed, and the node is open to the local network.',
  'topic.unwrapped':
    'The topic was given with quotes, a variable assignment or other text around it. The node ignores that text.',
  'traces.off': 'OpenTelemetry could not be loaded. The node records no traces.',
  'vote.granted': 'This node voted for a `candidate`.',
  'vote.refused': 'This node refused its vote to a `candidate`. `reason` says why.',
}
