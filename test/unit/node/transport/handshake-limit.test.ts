// long
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { HandshakeLimit } from '../../../../node/transport/links/handshake-limit.ts'
import { MemoryNetwork } from '../../../support/network/memory-transport.ts'
import { type PeerOptions, TestPeer } from '../../../support/network/transport-lab.ts'

const turns = suite('turns of strangers')

turns('a crowd at once, then two hundred a second, in the order in which they came', () => {
  const network = new MemoryNetwork()
  const budget = new HandshakeLimit(network.clock)
  const ran: number[] = []
  const cancels = Array.from({ length: 500 }, (_, i) => budget.take(() => ran.push(i)))
  assert.is(ran.length, 200)
  for (const cancel of cancels.slice(200, 250)) cancel()
  network.advance(500)
  assert.is(ran.length, 300)
  assert.equal([ran[200], ran.at(-1)], [250, 349], 'a connection that is gone uses no turn')
  network.advance(60_000)
  assert.is(ran.length, 450)
  for (let i = 0; i < 500; i++) budget.take(() => ran.push(i))
  assert.is(ran.length, 650, 'rest earns no more than one crowd')
})

turns('known callers go first, and strangers in their order behind them', () => {
  const network = new MemoryNetwork()
  const budget = new HandshakeLimit(network.clock)
  const ran: string[] = []
  const take = (name: string, isKnown: boolean) => budget.take(() => ran.push(name), isKnown)
  for (let i = 0; i < 300; i++) take(`stranger ${i}`, false)
  const cancel = take('gone', true)
  take('member 1', true)
  take('member 2', true)
  cancel()
  network.advance(20)
  assert.equal(ran.slice(200), ['member 1', 'member 2', 'stranger 200', 'stranger 201'])
})

/**
 * Connections that ask for an exchange and do not know the topic: more than the node serves, or
 * keeps open, in the time of the test.
 */
const STRANGERS = 600

turns('a member that comes back does not wait behind a flood of strangers', () => {
  const network = new MemoryNetwork()
  let made = 0
  const peerOf = (more: PeerOptions = {}): TestPeer => {
    const url = `ws://n${made++}:1`
    return new TestPeer(url, more, (options) => network.createTransport(options)).start()
  }
  const node = peerOf({ limits: { unprovenMax: 200 } })
  const member = peerOf()
  node.transport.keep([{ nodeKey: member.nodeKey, urls: [] }])
  const dial = (from: TestPeer): void =>
    from.transport.hint({ nodeKey: node.nodeKey, url: node.url, source: 'test' })
  const flood = (): void => {
    const capability = new Uint8Array(32).fill(1)
    for (let i = 0; i < STRANGERS / 2; i++) dial(peerOf({ capability }))
  }
  flood()
  dial(member)
  flood()
  network.advance(300)
  assert.ok(node.linkTo(member), 'the member is linked')
  assert.is(node.transport.links.length, 1)
})

turns.run()
