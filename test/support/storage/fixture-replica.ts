/** The only member of a small cluster, on a log that lies in test/fixtures or is written for it. */

import type { RaftOptions } from '../../../node/raft/raft.ts'
import { Random } from '../../../node/raft/random.ts'
import { peerIdOf } from '../../../node/raft/types.ts'
import { Replica } from '../../../node/replica/replica.ts'
import { KvMachine } from '../../../node/state/kv/kv.ts'

export function fixtureReplica(
  { publicKey, storageId }: { readonly publicKey: string; readonly storageId: string },
  log: Pick<RaftOptions, 'hardState' | 'entries'>,
): Replica {
  return new Replica({
    raft: {
      self: peerIdOf({ nodeKey: publicKey, storageId }),
      ...log,
      snapshot: null,
      electionTicks: 10,
      heartbeatTicks: 1,
      tickMs: 10,
      random: new Random(1),
      window: { messagesMax: 8, bytesMax: 1 << 20 },
      appendBytesMax: 1 << 16,
      saveBytesMax: 1 << 20,
      uncommittedBytesMax: 1 << 20,
      applyCountMax: 64,
    },
    machine: new KvMachine(),
    autopilot: null,
    tickMs: 10,
    pendingRequestsMax: 100,
    pendingRequestBytesMax: 1 << 20,
    leaderViewTicks: 5,
    hashEveryEntries: 1,
    hashesKept: 16,
  })
}
