/** What each alarm means. monitoring.ts compares the kinds with those that the code raises. */

export const ALARMS: Readonly<Record<string, string>> = {
  'applicants-waiting': 'With `admit=approve`: nodes wait for `raft-p2p members add`.',
  certificate: 'The TLS certificate has expired or will soon, or its renewed files cannot be used.',
  clone:
    'In the last minute a process was refused that has the node key of another: a data directory was copied.',
  'disk-full':
    'The disk has no room for the log, or for a small file beside it. The node stays up, and tries again.',
  'disk-slow':
    'The disk has not confirmed a write for longer than an election timeout. Meanwhile the node neither votes nor leads.',
  divergence: "A member's state hash differs from that of others at the same log index.",
  'even-voters':
    'The number of voters is even, which tolerates no more failures than one voter fewer.',
  'expect-differs': 'Before the cluster forms: nodes were started with different `--expect`.',
  'founder-key': "This node has the key of one of the cluster's first members, but no data.",
  'alerts-failing': 'This node could not deliver an alert to the webhook. It keeps trying.',
  'function-down': 'The host beside this node serves no version of some function.',
  'founders-differ': 'Before the cluster forms: nodes were started with different `--founders`.',
  'frame-too-large':
    'The node had to send more than a link carries, and stepped down if it led. This is a bug: report it.',
  'limit-clients': 'This node has 80% of the clients that it admits.',
  'limit-idempotency-keys': '80% of the room for idempotency keys is used.',
  'limit-leases': '80% of the 131,072 leases are granted.',
  'limit-members': 'The cluster has 80% of the 64 members that it can have.',
  'limit-sessions': '80% of the 16,384 client sessions are open.',
  'limit-state': 'The state takes 80% of the room that `max-state` leaves for data.',
  'no-leader': 'A quorum of voters is reachable, but none has led for twenty election timeouts.',
  'no-quorum':
    'This node, or the member at which it waits for admission, reaches too few voters. It refuses writes and linearizable reads.',
  'not-admitted': 'The leader does not admit a node. The detail says why.',
  'not-invited': 'A node was refused because it has no invitation, or one that has ended.',
  'other-cluster': 'This new node sees a cluster, but not the one of its invitation.',
  quota: 'The state is at or near `max-state`. Writes that would grow it may be refused.',
  'refused-copy':
    'A majority of the voters has refused this data directory as a copy. The node makes no links, also after a restart.',
  'removal-unconfirmed':
    'Peers say that this node was removed, but too few voters confirm it. The node keeps running.',
  'restored-copy':
    'A member has lost entries that it had acknowledged: an older copy of its disk was restored.',
  'second-cluster': 'Another cluster runs on the same topic. The two never merge.',
  snapshot: 'A snapshot could not be saved or installed. The node tries again.',
  'snapshot-unreadable':
    'A new snapshot cannot be read back. The node keeps its log and the older snapshot, so the log grows.',
  'start-pending':
    'The disk has no room to count this start. The node makes no links until it has.',
  'two-clusters':
    'This new node sees more than one cluster on its topic, and waits for an invitation.',
  'unknown-members':
    'This node has no leader, and hears from peers of its cluster that cannot prove their membership.',
  unreachable:
    'No direct, punched or relayed link to a node of the topic works. The detail names both nodes and the port to forward.',
  version: 'A peer was refused because its version or feature level does not fit.',
  'voter-lost': 'A voter came back without its data. A learner that has caught up must replace it.',
  'voter-unreachable':
    'A voter has been unreachable for `replace-after`. The detail says why no learner replaced it.',
}
