/**
 * The highest numbers that a client can send: what they leave behind can be written and read back,
 * or they are refused before they enter the log.
 */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { checkCommand } from '../../../../node/gateway/requests/request-checks.ts'
import { writeU64 } from '../../../../node/raft/entry-codec.ts'
import { AppliedState, readCommand } from '../../../../node/state/applied-state.ts'
import { encodeCommandBatch } from '../../../../node/state/command-batch.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { REPLIES_MAX } from '../../../../node/state/sessions/sessions.ts'
import { ByteWriter } from '../../../../protocol/bytes.ts'
import { decodeCommand, encodeCommand, encodeKvOperation } from '../../../../protocol/protocol.ts'
import { SESSION_KEY } from '../../../support/session-key.ts'

const HIGHEST = Number.MAX_SAFE_INTEGER
const NOTHING = new Uint8Array(0)
const OPTIONS = { hashEveryEntries: 64, hashesKept: 3 }
/** The size of a command's version, kind, session and session key. */
const SEQUENCE_AT = 1 + 1 + 8 + 16

/**
 * Encodes a command by hand, as a third-party client might: our encoder would refuse some of these
 * sequences.
 */
function write(sequence: number, firstOutstanding = 0): Uint8Array {
  const condition = { type: 'none' } as const
  const key = Uint8Array.of(1)
  const operation = encodeKvOperation({ type: 'delete', key, condition })
  const numbers = { session: 1, sessionKey: SESSION_KEY, sequence: 0, firstOutstanding }
  const command = encodeCommand({ kind: 'operation', ...numbers, operation })
  command.set(new ByteWriter(8).u64(sequence).finish(), SEQUENCE_AT)
  return command
}

function restored(state: AppliedState): AppliedState {
  const restorer = AppliedState.restorer({ ...OPTIONS, machine: new KvMachine() })
  for (const piece of state.capture().pieces()) restorer.write(piece)
  return restorer.finish()
}

const numbers = suite('extreme numbers')

numbers('after any sequences of a client the state can be read back from a snapshot', () => {
  for (const highest of [HIGHEST, HIGHEST - 1, 2 ** 52, 2 ** 32, 2 ** 32 - 1, 2 ** 31]) {
    const state = new AppliedState({ ...OPTIONS, machine: new KvMachine() })
    const opening = { session: 0, sessionKey: SESSION_KEY, sequence: 0, firstOutstanding: 0 }
    const open = encodeCommand({ kind: 'openSession', ...opening, operation: NOTHING })
    state.apply({ term: 1, index: 1, kind: 'command', payload: encodeCommandBatch([open]) })
    // The highest comes first, so that it is the oldest reply when there is one too many.
    for (let at = 0; at <= REPLIES_MAX + 1; at++) {
      const sequence = at === 0 ? highest : at
      const payload = encodeCommandBatch([write(sequence)])
      state.apply({ term: 1, index: at + 2, kind: 'command', payload })
    }
    assert.is(restored(state).hash(), state.hash(), `after sequence ${highest}`)
  }
})

numbers('the gateway, the replica and the state machine refuse the same sequences', () => {
  const limits = { keyBytesMax: 8, valueBytesMax: 8, stepsMax: 8 }
  for (const [sequence, isFine] of [
    [0, true],
    [HIGHEST - 1, true],
    [HIGHEST, false],
  ] as const) {
    const command = write(sequence, HIGHEST)
    assert.is('kind' in checkCommand(command, limits), isFine)
    assert.is(readCommand(command) !== null, isFine)
    if (isFine) assert.equal(encodeCommand(decodeCommand(command)), command)
  }
})

numbers('a writer refuses every integer that its reader would not give back', () => {
  const view = new DataView(new ArrayBuffer(8))
  for (const wrong of [-1, 0.5, Number.NaN, Number.POSITIVE_INFINITY, HIGHEST + 1]) {
    assert.throws(() => new ByteWriter().u8(wrong), /an unsigned integer/)
    assert.throws(() => new ByteWriter().u16(wrong), /an unsigned integer/)
    assert.throws(() => new ByteWriter().u32(wrong), /an unsigned integer/)
    assert.throws(() => new ByteWriter().u64(wrong), /an unsigned integer/)
    assert.throws(() => writeU64(view, 0, wrong), /readU64 would refuse/)
  }
  assert.throws(() => new ByteWriter().u8(2 ** 8), /an unsigned integer/)
  assert.throws(() => new ByteWriter().u16(2 ** 16), /an unsigned integer/)
  assert.throws(() => new ByteWriter().u32(2 ** 32), /an unsigned integer/)
})

numbers.run()
