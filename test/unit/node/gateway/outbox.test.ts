/** The outboxes of all clients share the memory in which they write their frames. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { READ_LIMITS, ReadTurns } from '../../../../node/gateway/requests/read-turns.ts'
import { type ClientSocket, Outbox } from '../../../../node/gateway/ws/outbox.ts'
import { readAnswers } from '../../../../protocol/protocol.ts'

test('a frame that waits keeps its bytes, and only the first of them keeps a large buffer', () => {
  const waiting: Uint8Array[] = []
  let copies = true
  const send = (frame: Uint8Array) => (copies ? 'copied' : waiting.push(frame))
  const socket = { bufferedAmount: 0, on: () => {}, send } as unknown as ClientSocket
  const reader = new ReadTurns(READ_LIMITS).open(() => assert.unreachable())
  const outbox = new Outbox(socket, reader, 1 << 30)
  const answer = (requestId: number, bytes: number) => {
    const body = new Uint8Array(bytes).fill(requestId)
    outbox.send({ type: 'result', requestId, index: 1, body })
    outbox.flush()
  }
  for (let id = 1; id <= 20; id++) {
    copies = true
    answer(0, 50_000)
    answer(0, 50_000)
    copies = false
    for (let count = 0; count < 3; count++) answer(id, 100)
  }
  assert.is(waiting.length, 60)
  for (const [at, frame] of waiting.entries()) {
    const requestId = Math.floor(at / 3) + 1
    const body = new Uint8Array(100).fill(requestId)
    assert.equal(readAnswers(frame.slice()), [{ type: 'result', requestId, index: 1, body }])
    if (at % 3 > 0) assert.ok(frame.buffer.byteLength <= 16 * 1024)
  }
})

test.run()
