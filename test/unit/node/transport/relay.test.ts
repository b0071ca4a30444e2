/** The limits of a relay and of a circuit's end, against peers that ignore them. */
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { TRANSPORT_LIMITS, type TransportLimits } from '../../../../node/transport/limits.ts'
import { Circuit } from '../../../../node/transport/relay/circuit.ts'
import { Relay } from '../../../../node/transport/relay/relay.ts'
import {
  CIRCUIT_BODY_BYTES_MAX,
  CIRCUIT_WINDOW_BYTES,
  type CircuitFrame,
  type CircuitMessage,
} from '../../../../node/transport/relay/relay-frames.ts'
import { MemoryNetwork } from '../../../support/network/memory-transport.ts'

const relays = suite('relay')
const BODY = new Uint8Array(CIRCUIT_BODY_BYTES_MAX)

/** Nodes whose name begins with m are members; `far` is no neighbour. */
function relayWith(limits: Partial<TransportLimits> = {}) {
  const time = new MemoryNetwork()
  const sent: (CircuitFrame & { to: string })[] = []
  const relay = new Relay({
    ...TRANSPORT_LIMITS,
    ...limits,
    clock: time.clock,
    neighbours: {
      has: (nodeKey) => nodeKey !== 'far',
      isMember: (nodeKey) => nodeKey.startsWith('m'),
      send: (to, frame) => sent.push({ ...(frame as CircuitFrame), to }) > 0,
    },
  })
  const say = (from: string, peerKey: string, more: Partial<CircuitFrame>): void => {
    const blank = { circuitId: 1, isOpener: true, creditBytes: 0, body: new Uint8Array() }
    relay.receive(from, { type: 'toRelay', peerKey, event: 'open', ...blank, ...more })
  }
  const opens = (from: string, to: string, circuitId = 1): boolean => {
    say(from, to, { circuitId })
    return sent.at(-1)?.event !== 'break'
  }
  return { time, sent, relay, say, opens }
}

relays('bounds circuits in all, for each node, and for strangers apart from members', () => {
  const { relay, opens } = relayWith({
    circuitsMax: 5,
    strangerCircuitsMax: 2,
    circuitsPerNodeMax: 2,
  })
  assert.equal([opens('m1', 'far'), opens('m1', 'm1')], [false, false])
  assert.equal([opens('s1', 'm1'), opens('m4', 's2'), opens('s3', 'm1')], [true, true, false])
  assert.equal([opens('m1', 'm2'), opens('m1', 'm3'), opens('m1', 'm4')], [true, true, false])
  assert.equal([opens('m2', 'm3'), opens('m2', 'm4')], [true, false])
  assert.equal(relay.load, { circuits: 5, forwardedBytes: 0, refusedCircuits: 3 })
  relay.linkLost('m1', true)
  assert.is(relay.load.circuits, 2)
})

relays('with relaying off it refuses a node that asks anyway', () => {
  assert.not(relayWith({ relayBytesPerSecond: 0 }).opens('m1', 'm2'))
})

relays('forwards at most a window to a receiver that reads nothing', () => {
  for (const body of [BODY, new Uint8Array(0)]) {
    const { relay, sent, say, opens } = relayWith()
    opens('m1', 'm2')
    for (let at = 0; at < 10_000; at++) say('m1', 'm2', { event: 'data', body })
    const frames = sent.filter(({ event }) => event === 'data').length
    assert.ok(frames > 0 && frames * Math.max(256, body.length) <= CIRCUIT_WINDOW_BYTES)
    assert.is(relay.load.circuits, 0)
  }
})

relays('new circuits are no way around the rate', () => {
  const rate = 1024 * 1024
  const { time, relay, say } = relayWith({ relayBytesPerSecond: rate })
  for (let circuitId = 0; circuitId < 100; circuitId++) {
    say('m1', 'm2', { circuitId })
    for (let at = 0; at < 7; at++) say('m1', 'm2', { circuitId, event: 'data', body: BODY })
    say('m1', 'm2', { circuitId, event: 'close' })
    time.advance(100)
  }
  assert.ok(relay.load.forwardedBytes <= 10 * rate + 5 * (rate / 2))
})

relays(
  'whatever neighbours say, it invents no credit, and forgets their circuits with them',
  async () => {
    const node = fc.constantFrom('m1', 'm2', 's1', 'far')
    const frame = fc.record({
      isOpener: fc.boolean(),
      event: fc.constantFrom('open', 'open', 'data', 'data', 'credit', 'close', 'break'),
      creditBytes: fc.constantFrom(0, 1, 256, 2 ** 32 - 1),
      body: fc.constantFrom(BODY, new Uint8Array()),
    })
    const steps = fc.array(fc.tuple(node, node, frame), { minLength: 100, maxLength: 200 })
    const property = fc.property(steps, (all) => {
      // At this rate the first window is not widened.
      const { time, relay, sent, say } = relayWith({ relayBytesPerSecond: 128 * 1024 })
      for (const step of all) say(...step)
      time.advance(1000)
      const credited = sent.reduce((sum, { creditBytes }) => sum + creditBytes, 0)
      assert.ok(credited <= relay.load.forwardedBytes + 256 * all.length)
      assert.ok(sent.every(({ type }) => type === 'fromRelay'))
      for (const nodeKey of ['m1', 'm2', 's1']) relay.linkLost(nodeKey, true)
      assert.is(relay.load.circuits, 0)
    })
    await fc.assert(property, { seed: 1, numRuns: 40 })
  },
)

relays('an end gives no credit while it is paused, and breaks beyond its window', () => {
  const time = new MemoryNetwork()
  const said: CircuitMessage['event'][] = []
  const circuit = new Circuit({
    clock: time.clock,
    send: ({ event }) => said.push(event) > 0,
    ended: () => {},
  })
  const errors: string[] = []
  circuit.on('error', ({ message }: Error) => errors.push(message))
  circuit.received(BODY)
  time.advance(1)
  assert.equal(said, ['credit'])
  circuit.pause()
  for (let at = 0; at < 32; at++) circuit.received(BODY)
  time.advance(1)
  assert.equal([said, errors], [['credit', 'break'], ['the window was exceeded']])
})

relays.run()
