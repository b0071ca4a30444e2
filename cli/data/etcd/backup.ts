/**
 * Encodes a state machine that belongs to no cluster yet as a snapshot file
 * (docs/internals/snapshots.md).
 */
import { randomBytes } from 'node:crypto'
import { FEATURE_LEVEL } from '../../../node/members/feature-level.ts'
import { encodeConfigurationRecord } from '../../../node/raft/configuration.ts'
import { AppliedState } from '../../../node/state/applied-state.ts'
import type { StateMachine } from '../../../node/state/machine.ts'
import {
  encodePieceHeader,
  encodeSnapshotHeader,
  encodeSnapshotTrailer,
  SNAPSHOT_TRAILER_BYTES,
} from '../../../node/storage/snapshots/snapshot-format.ts'
import { LIMITS } from '../../../options/config.ts'
import type { Settings } from '../../../options/settings.ts'

/**
 * A configuration must have a voter. `snapshot restore` replaces this placeholder member with the
 * restored node.
 */
const PLACEHOLDER = {
  memberId: 1,
  nodeKey: '0'.repeat(64),
  storageId: '0'.repeat(32),
  name: 'etcd',
  urls: [],
}

/** Yields the bytes of the file. */
export function* backupOf(machine: StateMachine, settings: Settings): Generator<Uint8Array> {
  const clusterId = randomBytes(16).toString('hex')
  const payload = encodeConfigurationRecord({
    clusterId,
    foundingSet: [PLACEHOLDER.nodeKey],
    settings,
    featureLevel: FEATURE_LEVEL,
    configuration: {
      voters: [1],
      votersOutgoing: [],
      learners: [],
      members: [PLACEHOLDER],
      nextMemberId: 2,
    },
  })
  const applied = new AppliedState({ machine, ...LIMITS })
  applied.apply({ term: 1, index: 1, kind: 'configuration', payload })
  let header = encodeSnapshotHeader({
    clusterId,
    term: 1,
    index: 1,
    configuration: { index: 1, payload },
  })
  yield header.bytes
  let pieces = 0
  let sizeBytes = header.bytes.length + SNAPSHOT_TRAILER_BYTES
  for (const piece of applied.capture().pieces()) {
    header = encodePieceHeader(piece, header.checksum)
    yield Buffer.concat([header.bytes, piece])
    pieces++
    sizeBytes += header.bytes.length + piece.length
  }
  yield encodeSnapshotTrailer({ pieces, sizeBytes, previous: header.checksum })
}
