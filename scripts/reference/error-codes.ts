/** What each error code means. errors.ts finds out from the code where each one occurs. */

export const ERROR_MEANINGS: Readonly<Record<string, string>> = {
  aborted: 'The caller gave up: its signal was aborted, or the client was closed.',
  ambiguous: 'Several nodes on this machine could be meant. Name one, or give `--data`.',
  'bad-file': '`import`: the input is malformed, changed or cut off. The message names the line.',
  'bad-request':
    'The request is malformed, or is not valid for the current value or configuration.',
  bug: 'The node or its state machine threw an unexpected exception. The log has the stack trace.',
  build: "The `build.command` of a wrangler file, or the build of a project's image, has failed.",
  certificate:
    'The files of `--tls-cert` and `--tls-key` cannot be read or used, or no certificate could be obtained for a domain.',
  closing: 'The node is stopping.',
  'command-failed':
    'A function of your state machine threw, and changed nothing. From `lock` and `elect`: the command could not be started.',
  compacted:
    'A watch or past read needs a change that is no longer in the [history](semantics.md#history).',
  'compare-failed': 'The condition of a write does not hold. Nothing was written.',
  'corrupt-log': 'The write-ahead log is damaged. The message names the file and the offset.',
  'corrupt-snapshot':
    'A snapshot is damaged, or the snapshot that the log continues from is missing.',
  demo: 'A node of `demo` did not start.',
  dev: 'The temporary node of `dev` has ended, or could not run the app.',
  'disk-full': 'The disk is full.',
  docker: 'Docker or Compose is missing, or has refused a step for a project.',
  'etcd-changed': '`snapshot from-etcd`: etcd was written to during the copy.',
  'etcd-refused': '`snapshot from-etcd`: etcd answered with an error, which the message quotes.',
  'forbidden-origin':
    'A request without a token came from a web page, or its `Host` header does not name this machine. Send a token.',
  founded: '`founding abandon`: the node already belongs to a cluster.',
  internal: "An unexpected failure. The node's log says more.",
  io: 'A file or socket operation failed. After a failed fsync the node stops.',
  left: 'The node left its cluster on request. It logs `node.left`, and exits with 0.',
  'lock-lost':
    'The lock was lost before the work ended, so another process may have held it at the same time.',
  locked: 'Another running process is using the data directory.',
  machine: 'Your state machine crashed or hung. The message names the command.',
  'native-code':
    'The native code of encrypted links cannot be loaded: the system is [not supported](../guide/install.md#requirements), or raft-p2p was [bundled](bundlers.md#bundlers). `connect` with a topic also rejects with this.',
  'no-answer': 'A simulated request got no answer within its virtual time.',
  'no-bundler':
    '`deploy` or `dev` cannot run esbuild: the optional dependencies are not installed, or esbuild has no binary for this system.',
  'no-data': 'The node, data directory or file that the command needs does not exist.',
  'no-leader': 'The cluster has no leader, or this node is cut off from it or has not caught up.',
  'no-pledge':
    '`founding abandon`: the node has not agreed to form a cluster, so there is nothing to abandon.',
  'no-s3': '`bucket access`: no reachable node runs with `--s3`.',
  'no-topic': 'The command cannot tell which topic is meant. Give `--topic` or `--topic-file`.',
  'not-confirmed': 'The command needs a confirmation, and did not get it.',
  'not-empty':
    '`snapshot restore`: the target directory is not empty. `run`: the folder or the bucket has files that are not of this volume.',
  'not-found': 'There is no such key, lease, member, app or path.',
  'not-founded': 'The cluster has not formed yet, or has not admitted this node.',
  'not-permitted': 'The data directory belongs to another user.',
  'not-ready': '`ready`: the node does not listen, knows no leader, or has not caught up.',
  overloaded: 'Too many requests or clients, or another configuration change is in progress.',
  'not-started':
    '`deploy`: the new version of a [server app](../guide/servers.md) exited before it listened on its port, so the previous version was deployed again.',
  'not-transferred': 'Leadership went to a different member than the one that you named.',
  platform: 'This operating system cannot run a node, or cannot run it as a service.',
  service: 'systemd has refused a step, or the service does not start.',
  webhook: 'The webhook did not accept the test message.',
  'port-in-use': 'The port of `--listen`, or of `dev --port`, is taken.',
  memory: 'The machine has too little memory for the stored data.',
  'preview-data':
    'The data directory was written by the preview, the version before 0.1.0, and must be imported.',
  quota:
    "The write would grow the cluster's state beyond `max-state`, or beyond what fits into the memory of its smallest voter.",
  removed: 'The cluster has removed this node. `raft-p2p rejoin` lets it enter as a new member.',
  'rolled-back-or-cloned':
    "While the cluster formed, another node remembered a step that this node took, but this node's disk has no record of it. So the data directory was copied, or restored to an earlier state.",
  'session-expired':
    "The cluster has dropped the client's session, and with it the record of whether this write was applied. Read the key to find out.",
  state:
    'In `demo`: the node is in the wrong state for the command, as when you kill one that is not running.',
  'storage-lost': "The data directory has a member's identity, but its log is missing.",
  timeout: 'No answer in time, or a lock was not free in time.',
  'too-large': 'A key, value, request or result is over its [limit](limits.md).',
  'topic-file': 'The topic file is missing or empty, or cannot be created.',
  unauthorised:
    'The token is missing, wrong or revoked, or its role or grants do not allow the request.',
  unfinished:
    'The function that was passed to [`once`](../guide/locks.md#once) was started earlier, and did not finish.',
  unreachable: 'No node could be reached.',
  unsupported:
    'The write needs a higher feature level than the cluster uses. Upgrade every member.',
  unsafe:
    'The membership change could leave the cluster without a quorum, or remove the last copy of a file. Or a snapshot over HTTP would lack assets.',
  untrusted: 'The client does not trust the TLS certificate of any node that it reached.',
  unwritable: 'stdout, or the file of `snapshot save` or `export`, cannot be written.',
  usage: 'An argument, flag, option or topic is malformed.',
  version: 'The data or the cluster has a feature level that this version does not support.',
  'wrong-cluster':
    'The node or data directory belongs to another cluster or topic than the one named.',
  'wrong-machine':
    'This node runs a different state machine, or a different version of it, than the cluster.',
}

export const EXIT_MEANINGS: Readonly<Record<string, string>> = {
  ok: 'Success. For `join`: the node was stopped, or left its cluster.',
  error: 'Any other failure.',
  usage: 'The command line is malformed.',
  absent: 'Not found, or a comparison failed.',
  unavailable: 'No leader, a timeout, or no node accepts the connection.',
  unauthorised: 'Not authorised.',
}
