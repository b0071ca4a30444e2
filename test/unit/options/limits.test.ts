/**
 * The limits stand together: whatever one part takes in, the next one can carry. Each test adds up
 * the constants themselves.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { GATEWAY_LIMITS } from '../../../node/gateway/limits.ts'
import { RECORD_BYTES_MAX } from '../../../node/raft/configuration.ts'
import { ENTRY_HEADER_BYTES, PAYLOAD_BYTES_MAX } from '../../../node/raft/entry-codec.ts'
import type { Entry } from '../../../node/raft/types.ts'
import * as machinePieces from '../../../node/state/pieces.ts'
import * as snapshotFormat from '../../../node/storage/snapshots/snapshot-format.ts'
import { RECORD_BODY_BYTES_MAX } from '../../../node/storage/wal/segment.ts'
import { TRANSPORT_LIMITS } from '../../../node/transport/limits.ts'
import {
  BATCH_HEADER_BYTES,
  FRAME_BYTES_MAX,
  frameBytes,
} from '../../../node/transport/links/codec.ts'
import { LIMITS } from '../../../options/limits.ts'
import {
  COMMAND_HEADER_BYTES,
  encodeCommand,
  encodeKvOperation,
  KEY_BYTES_MAX,
  KEYED_HEADER_BYTES,
  NO_SESSION_KEY,
  VALUE_BYTES_MAX,
} from '../../../protocol/protocol.ts'

/** Noise messages have a length of 24 bits, which counts a tag and a MAC too. */
const NOISE_MESSAGE_BYTES_MAX = 2 ** 24 - 1 - 1 - 16

const limits = suite('the limits stand together')

const LARGEST_ENTRY: Entry = {
  term: 1,
  index: 1,
  kind: 'command',
  payload: new Uint8Array(PAYLOAD_BYTES_MAX),
}

function appendBytes(entries: readonly Entry[]): number {
  const numbers = { term: 1, prevIndex: 0, prevTerm: 0, commit: 0 }
  return frameBytes({ type: 'raft', message: { type: 'append', ...numbers, entries } })
}

limits('the largest write that the gateway admits may enter the log', () => {
  const operation = encodeKvOperation({
    type: 'put',
    key: new Uint8Array(KEY_BYTES_MAX),
    value: new Uint8Array(VALUE_BYTES_MAX),
    condition: { type: 'value', value: new Uint8Array(VALUE_BYTES_MAX) },
  })
  const keyed = new Uint8Array(KEYED_HEADER_BYTES + operation.length)
  const numbers = { session: 0, sessionKey: NO_SESSION_KEY, sequence: 0, firstOutstanding: 0 }
  const command = encodeCommand({ kind: 'keyed', ...numbers, operation: keyed })
  assert.ok(command.length <= PAYLOAD_BYTES_MAX)
  assert.ok(command.length < GATEWAY_LIMITS.frameBytesMax)
  assert.ok(GATEWAY_LIMITS.frameBytesMax <= PAYLOAD_BYTES_MAX, 'nothing that a client sends')
})

limits('every entry that may enter the log fits into an Append and into a forward', () => {
  assert.ok(appendBytes([LARGEST_ENTRY]) <= FRAME_BYTES_MAX)
  const { payload: body } = LARGEST_ENTRY
  const forward = { type: 'forward', requestId: 1, request: 'command', body } as const
  assert.ok(frameBytes(forward) <= FRAME_BYTES_MAX)
  // Several entries go together while their payloads are small; the smallest have the most headers.
  const count = Math.ceil(LIMITS.appendBytesMax / COMMAND_HEADER_BYTES)
  const headers = count * ENTRY_HEADER_BYTES
  assert.ok(appendBytes([]) + LIMITS.appendBytesMax + headers <= FRAME_BYTES_MAX)
})

limits('every frame fits into a batch, a queue and a message of the link', () => {
  assert.ok(BATCH_HEADER_BYTES + FRAME_BYTES_MAX <= NOISE_MESSAGE_BYTES_MAX)
  assert.ok(BATCH_HEADER_BYTES + TRANSPORT_LIMITS.batchBytesMax <= NOISE_MESSAGE_BYTES_MAX)
  assert.ok(FRAME_BYTES_MAX + LIMITS.inflightBytesMax <= TRANSPORT_LIMITS.queueBytesMax)
})

limits('every entry that may enter the log fits into a record of the log', () => {
  const save = Math.max(LIMITS.maxSaveBytes, PAYLOAD_BYTES_MAX)
  const headers = Math.ceil(LIMITS.maxSaveBytes / COMMAND_HEADER_BYTES) * ENTRY_HEADER_BYTES
  assert.ok(2 * save + headers <= RECORD_BODY_BYTES_MAX)
})

limits('what an entry leaves in the state fits into a snapshot', () => {
  assert.ok(2 * PAYLOAD_BYTES_MAX <= machinePieces.RECORD_BYTES_MAX)
  assert.ok(1 + machinePieces.PIECE_BYTES_MAX <= snapshotFormat.PIECE_BYTES_MAX)
})

limits('every configuration fits into an entry and into the head of a snapshot', () => {
  assert.ok(RECORD_BYTES_MAX <= PAYLOAD_BYTES_MAX)
  // Leaving a joint configuration notes who was removed: 64 storageIds at most.
  assert.ok(RECORD_BYTES_MAX + 64 * 40 <= snapshotFormat.CONFIGURATION_BYTES_MAX)
})

limits.run()
