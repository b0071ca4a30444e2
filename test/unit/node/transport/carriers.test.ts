/** Relayed links, and moves between carriers, with whole transports. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Random } from '../../../../node/raft/random.ts'
import { Relay } from '../../../../node/transport/relay/relay.ts'
import type { CircuitFrame } from '../../../../node/transport/relay/relay-frames.ts'
import type { LinkDownReason, PeerFrame } from '../../../../node/transport/transport.ts'
import { MemoryNetwork } from '../../../support/network/memory-transport.ts'
import { believeTopic } from '../../../support/network/plain-channel.ts'
import {
  founding,
  heartbeat,
  newPair,
  type PeerOptions,
  SocketLab,
  TestPeer,
  text,
} from '../../../support/network/transport-lab.ts'
import { rounds } from '../../../support/short-run.ts'
import { eventually } from '../../../support/wait.ts'

const carriers = suite('carriers')
const SECOND = 1000
const MIB = 1024 * 1024
const QUICK = { makeProof: believeTopic }
const CLUSTER = { clusterId: 'c'.repeat(32) }

function peersOf<const All extends readonly PeerOptions[]>(network: MemoryNetwork, ...all: All) {
  return all.map((more, at) => {
    const keyPair = { publicKey: new Uint8Array(32).fill(at + 1), secretKey: new Uint8Array(64) }
    const options = { keyPair, random: () => 0.5, ...more }
    const url = `ws://n${at + 1}:1`
    return new TestPeer(url, options, (one) => network.createTransport(one, QUICK)).start()
  }) as { [At in keyof All]: TestPeer }
}

function dial(from: TestPeer, ...targets: TestPeer[]): void {
  for (const { nodeKey, url } of targets) from.transport.hint({ nodeKey, url, source: 'seeds' })
}

function downs(peer: TestPeer, to: TestPeer): LinkDownReason[] {
  return peer.told.flatMap((told) =>
    told.type === 'down' && told.link.hello.nodeKey === to.nodeKey ? [told.reason] : [],
  )
}

/** Two homes and two relays. `used` carries the link between the homes. */
function twoRelays(network = new MemoryNetwork()) {
  const [a, b, r, s] = peersOf(network, {}, {}, {}, {})
  dial(a, r, s)
  dial(b, r, s)
  network.advance(10 * SECOND)
  const [used, other] = a.linkTo(b)?.relayKey === r.nodeKey ? [r, s] : [s, r]
  a.told.length = 0
  return { network, a, b, used, other }
}

carriers('blank nodes that know no address of each other link through a common neighbour', () => {
  const network = new MemoryNetwork()
  const [a, b, r] = peersOf(network, {}, {}, {})
  dial(a, r)
  dial(b, r)
  network.advance(10)
  assert.is(a.transport.pendingDials, 1, 'founding waits for the node that a neighbour has named')
  network.advance(SECOND)
  for (const link of [a.linkTo(b), b.linkTo(a)]) {
    assert.equal([link?.carrier, link?.relayKey], ['relayed', r.nodeKey])
  }
  assert.is(a.transport.pendingDials, 0)
  assert.is(r.transport.relaying?.circuits, 1, 'of the two that both have opened')
  assert.is(a.losses + b.losses, 0)
  a.transport.send(b.identity, [founding('x')])
  network.advance(10)
  assert.equal([text(b.frames[0]?.frame), r.frames], ['x', []])
})

carriers('a relayed link carries no circuits', () => {
  const network = new MemoryNetwork()
  const [a, b, c, d] = peersOf(network, {}, {}, {}, {})
  dial(b, a, c)
  dial(c, d)
  network.advance(20 * SECOND)
  assert.equal(
    [a.linkTo(c)?.carrier, b.linkTo(d)?.carrier, a.linkTo(d)],
    ['relayed', 'relayed', undefined],
  )
})

carriers('nothing is relayed by a node with relaying off', () => {
  const network = new MemoryNetwork()
  const [a, b, r] = peersOf(network, {}, {}, { limits: { relayBytesPerSecond: 0 } })
  dial(r, a, b)
  network.advance(5 * SECOND)
  assert.equal([a.transport.links.length, b.transport.links.length], [1, 1])
})

carriers('a link moves to a direct carrier in order and without loss, however frames race', () => {
  for (let seed = 1; seed <= rounds('orders of a move', { short: 6, long: 60 }); seed++) {
    const random = new Random(seed)
    const network = new MemoryNetwork((count) => random.below(count))
    const [a, b, r] = peersOf(network, CLUSTER, CLUSTER, CLUSTER)
    dial(r, a, b)
    network.advance(SECOND)
    a.told.length = 0
    const sent = { founding: [] as number[], snapshotChunk: [] as number[] }
    for (let at = 0; at < 120; at++) {
      if (at === 10) dial(a, b)
      if (at === 10 + (seed % 3)) dial(b, a)
      const bytes = new Uint8Array(random.below(10) === 0 ? 50_000 : 1).fill(at)
      const frame: PeerFrame =
        random.below(2) === 0
          ? { type: 'founding', body: bytes }
          : { type: 'snapshotChunk', checksum: '0'.repeat(64), offset: at, bytes }
      sent[frame.type].push(at)
      assert.ok(a.transport.send(b.identity, [frame]) && b.transport.send(a.identity, [frame]))
      network.runDueTimers()
      network.deliver(random.below(12))
    }
    network.advance(SECOND)
    for (const { frames } of [a, b]) {
      const all = frames.map(({ frame }) => frame)
      const arrived = {
        founding: all.flatMap((one) => (one.type === 'founding' ? [one.body[0]] : [])),
        snapshotChunk: all.flatMap((one) => (one.type === 'snapshotChunk' ? [one.offset] : [])),
      }
      assert.equal(arrived, sent, `seed ${seed}`)
    }
    assert.equal([a.linkTo(b)?.carrier, b.linkTo(a)?.carrier], ['direct', 'direct'])
    assert.equal([...new Set(downs(a, b))], ['moved'], `seed ${seed}`)
    assert.equal([network.connections, r.transport.relaying?.circuits], [3, 0], `seed ${seed}`)
  }
})

carriers(
  'the end of a relay says nothing about the peer, and another relay takes over',
  async () => {
    const { network, a, b, used, other } = twoRelays()
    await used.close()
    network.advance(SECOND / 4)
    assert.is(downs(a, b)[0], 'relay-lost')
    assert.is(a.linkTo(b)?.relayKey, other.nodeKey)
  },
)

carriers('nor does a silent relay', () => {
  const { network, a, b, used, other } = twoRelays()
  for (const end of [a, b]) network.cut(end.nodeKey, used.nodeKey)
  network.advance(5 * SECOND)
  assert.is(downs(a, b)[0], 'relay-lost')
  assert.is(a.linkTo(b)?.relayKey, other.nodeKey)
})

carriers('nor a relay that has lost a peer which another relay still has', () => {
  const { network, a, b, used } = twoRelays()
  b.transport.disconnect(b.linkTo(used) as never, 'for the test')
  network.advance(SECOND)
  assert.is(downs(a, b)[0], 'relay-lost')
  assert.ok(a.linkTo(b))
})

carriers('the end of the peer is known at once, through every relay', async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const random = new Random(seed)
    const { network, a, b } = twoRelays(new MemoryNetwork((count) => random.below(count)))
    await b.close()
    // The relay refuses frames that were already in flight when it sent its report.
    while (network.deliver(1) > 0 && random.below(20) > 0) {
      a.transport.send(b.identity, [founding('x')])
    }
    network.advance(1)
    assert.equal(downs(a, b), ['closed-by-peer'], `seed ${seed}`)
  }
})

carriers('a relay keeps to its rate, and heartbeats pass a transfer that it slows', () => {
  for (const rate of [MIB / 8, MIB]) {
    const network = new MemoryNetwork()
    const [a, b, r] = peersOf(network, CLUSTER, CLUSTER, { limits: { relayBytesPerSecond: rate } })
    dial(r, a, b)
    network.advance(SECOND)
    const frame = { type: 'founding', body: new Uint8Array(MIB) } as const
    assert.ok(a.transport.send(b.identity, Array(16).fill(frame)))
    let lateMs = 0
    b.onFrame = (_link, one) => {
      if (one.type === 'raft') lateMs = Math.max(lateMs, network.clock.nowMs() - one.message.term)
    }
    for (let beats = 0; beats < 100; beats++) {
      a.transport.send(b.identity, [heartbeat(Math.floor(network.clock.nowMs()))])
      network.advance(100)
    }
    const seconds = (r.transport.relaying?.forwardedBytes ?? 0) / rate
    assert.ok(lateMs < 700, `a heartbeat took ${lateMs} ms at ${rate} bytes a second`)
    assert.ok(seconds > 9 && seconds < 11.5, `10 s and a window, not ${seconds}`)
    assert.ok(b.frames.length > 90)
  }
})

carriers('a node that reaches itself at the address of a peer reports nothing', () => {
  const network = new MemoryNetwork()
  const [a, b, r] = peersOf(network, {}, {}, {})
  a.transport.keep([{ nodeKey: b.nodeKey, urls: [a.url] }])
  network.advance(30 * SECOND)
  assert.equal(a.told, [])
  dial(r, a, b)
  network.advance(SECOND)
  assert.is(a.linkTo(b)?.carrier, 'relayed')
})

carriers('another node at the private address of a peer is reported if no carrier helps', () => {
  const network = new MemoryNetwork()
  const url = 'ws://192.168.1.3:7700'
  const [a, b] = peersOf(network, {}, {}, { urls: () => [url] })
  a.transport.keep([{ nodeKey: b.nodeKey, urls: [url] }])
  network.advance(9 * SECOND)
  assert.is(a.refusals('wrong-key'), 0)
  network.advance(9 * SECOND)
  assert.is(a.refusals('wrong-key'), 1)
})

carriers('the late hello of a process that has ended is no copy', () => {
  const network = new MemoryNetwork()
  const disk = { keyPair: newPair(), storageId: 'd'.repeat(32) }
  const [a, ended, next] = peersOf(network, {}, disk, { ...disk, bootCounter: 2 })
  dial(next, a)
  network.advance(SECOND)
  dial(ended, a)
  network.runDueTimers()
  while (ended.linkTo(a) === undefined) network.deliver(1)
  network.deliver(1)
  network.cut(a.nodeKey, ended.nodeKey)
  network.advance(5 * SECOND)
  assert.is(a.refusals('clone'), 0)
})

carriers('over sockets, the relay can neither read nor change what it forwards', async () => {
  const lab = new SocketLab()
  const { receive } = Relay.prototype
  let tap = (_frame: CircuitFrame): void => {}
  Relay.prototype.receive = function (from, frame) {
    tap(frame)
    receive.call(this, from, frame)
  }
  try {
    const a = await lab.peer()
    const b = await lab.peer()
    const r = await lab.peer()
    const seen: Buffer[] = []
    tap = ({ body }) => seen.push(Buffer.from(body))
    dial(r.start(), a.start(), b.start())
    const isSettled = () => a.linkTo(b) && b.linkTo(a) && r.transport.relaying?.circuits === 1
    await eventually('one circuit', isSettled)
    const secret = 'attack at dawn '.repeat(300_000)
    a.transport.send(b.identity, [founding(secret)])
    await eventually('more than a window arrives', () => b.frames.length === 1)
    assert.ok(text(b.frames[0]?.frame) === secret)
    const forwarded = Buffer.concat(seen)
    assert.ok(forwarded.length > secret.length)
    assert.not(forwarded.includes('attack at dawn') || forwarded.includes(a.options.storageId))

    tap = ({ body }) => void (body.length > 1000 && body.fill(0, 500, 510))
    const { losses } = b
    a.transport.send(b.identity, [founding('retreat '.repeat(200))])
    await eventually('the link ends', () => b.losses > losses)
    assert.equal([b.frames.length, downs(b, a).includes('relay-lost')], [1, true])
  } finally {
    Relay.prototype.receive = receive
    await lab.close()
  }
})

carriers.run()
