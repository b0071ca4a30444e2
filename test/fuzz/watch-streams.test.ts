/**
 * A client that opens and ends streams with any credit, cursor and id, among writes. The node
 * pushes within the credit, without a gap or a repeat, answers each request once, and keeps nothing
 * when the client is gone.
 */
import { EventEmitter } from 'node:events'
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { GATEWAY_LIMITS } from '../../node/gateway/limits.ts'
import { ReadScheduler } from '../../node/gateway/requests/read-scheduler.ts'
import { KEY_VALUE_CHECKS } from '../../node/gateway/requests/request-checks.ts'
import { pushWithin } from '../../node/gateway/requests/watch-answers.ts'
import { type ClientSocket, Clients } from '../../node/gateway/ws/clients.ts'
import {
  type Answer,
  costOfPush,
  decodeChanges,
  encodeKvOperation,
  type Request,
  readAnswers,
  STREAM_MS,
  writeRequest,
} from '../../protocol/protocol.ts'
import { frameOf } from '../support/client-messages.ts'
import { LocalService } from '../support/local-service.ts'
import { holds } from './runs.ts'

type Stream = Request & { type: 'stream' }

const KEY = Uint8Array.of(1)
const ids = fc.constantFrom(0, 1, 2, 2 ** 32 - 1)
const stream: fc.Arbitrary<Stream> = fc.record({
  type: fc.constant('stream' as const),
  requestId: ids,
  creditBytes: fc.oneof(fc.nat(4000), fc.constantFrom(0, 1, 2 ** 31, 2 ** 32 - 1)),
  cursor: fc.record({
    target: fc.constantFrom(KEY, KEY, new Uint8Array(0), new Uint8Array(5000)),
    isKey: fc.constant(false),
    from: fc.oneof(fc.nat(6), fc.constant(Number.MAX_SAFE_INTEGER)),
    skip: fc.constant(0),
    hasPrevious: fc.boolean(),
    isBrief: fc.constantFrom(false, false, false, true),
  }),
})
const unwatch = fc.record({ type: fc.constant('unwatch' as const), requestId: ids })
const put = fc.record({ type: fc.constant('put' as const), bytes: fc.constantFrom(0, 9, 150_000) })
const steps = fc.array(fc.oneof(stream, stream, unwatch, put, put, put), {
  minLength: 40,
  maxLength: 60,
})

class Socket extends EventEmitter {
  readonly bufferedAmount = 0
  readonly answers: Answer[] = []
  send(frame: Uint8Array, _options: object, taken: () => void): void {
    this.answers.push(...readAnswers(frame))
    taken()
  }
  close(): void {}
}

const streams = suite('streams of a hostile client')

streams('stay within their credit, and leave nothing behind', async () => {
  let pushes = 0
  const property = fc.property(steps, async (all) => {
    const service = new LocalService()
    const reads = new ReadScheduler({ ...GATEWAY_LIMITS, turnBytesMax: Infinity }, () => 0)
    const clients = new Clients(service, GATEWAY_LIMITS, KEY_VALUE_CHECKS, reads)
    const socket = new Socket()
    const admitted = { role: 'read', origin: '127.0.0.1' } as const
    clients.accept(socket as unknown as ClientSocket, admitted)
    const open = new Map<number, { from: number; creditBytes: number }>()
    for (const step of all) {
      const isRepeated = step.type === 'stream' && open.has(step.requestId)
      if (step.type === 'put') {
        const item = { key: KEY, value: new Uint8Array(step.bytes) }
        service.machine.apply(
          encodeKvOperation({ type: 'put', ...item, condition: { type: 'none' } }),
        )
        service.watches.applied(service.machine)
      } else socket.emit('message', Buffer.from(frameOf<Request>([step], writeRequest)), true)
      if (step.type === 'stream' && !isRepeated) {
        const from = step.cursor.from || service.revision() + 1
        open.set(step.requestId, { from, creditBytes: step.creditBytes })
      }
      await new Promise((resolve) => setImmediate(resolve))
      const answers = socket.answers.splice(0).filter(({ type }) => type !== 'leader')
      if (isRepeated) assert.is(answers.pop()?.type, 'error')
      for (const answer of answers) {
        const place = open.get(answer.requestId)
        assert.ok(place, 'a request that has ended gets nothing more')
        if (answer.type !== 'changes') open.delete(answer.requestId)
        if (!('body' in answer)) continue
        const { from, events } = decodeChanges(answer.body)
        for (const { item } of events) assert.is(item.revision, place.from++)
        assert.is(from, place.from)
        if (answer.type !== 'changes') continue
        pushes++
        place.creditBytes -= costOfPush(answer.body)
        assert.ok(place.creditBytes > 0 && events.length > 0)
      }
      for (const { from } of open.values()) assert.ok(from > service.revision(), 'it is current')
      assert.is(service.watches.count, open.size)
    }
    socket.emit('close')
    clients.close()
    assert.is(service.watches.count, 0)
  })
  await holds(property, 60)
  assert.ok(pushes > 0)
})

streams('credit expires', () => {
  const { now } = performance
  let nowMs = 0
  performance.now = () => nowMs
  try {
    const push = pushWithin(2 ** 32 - 1, () => {})
    assert.ok(push(KEY))
    nowMs += STREAM_MS + 1
    assert.not.ok(push(KEY))
  } finally {
    performance.now = now
  }
})

streams.run()
