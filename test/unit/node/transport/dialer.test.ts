/** Which addresses the dialer gives up, in virtual time. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Dialer } from '../../../../node/transport/carriers/dialer.ts'
import { TRANSPORT_LIMITS } from '../../../../node/transport/limits.ts'
import type { DialResult } from '../../../../node/transport/links/peer-link.ts'

const OWN = 'a'.repeat(64)
const OTHER = 'b'.repeat(64)
const URL = 'ws://10.0.0.1:7700'
const HOUR_MS = 3_600_000

/** Every dial ends with `world.result`. */
function dialerIn(world: { result: DialResult }, ownUrl = 'ws://10.0.7.2:7700') {
  const linked = new Set([OWN])
  const dialledMs: number[] = []
  const timers = new Set<{ atMs: number; run: () => void }>()
  let nowMs = 0
  const later = (delayMs: number, run: () => void) => {
    const timer = { atMs: nowMs + delayMs, run }
    timers.add(timer)
    return () => void timers.delete(timer)
  }
  const dialer: Dialer = new Dialer({
    urls: () => [ownUrl],
    ...TRANSPORT_LIMITS,
    random: () => 0.5,
    clock: { nowMs: () => nowMs, later },
    isLinked: (key) => linked.has(key),
    isLinkedDirectly: (key) => linked.has(key),
    dial(target) {
      const result = target.url === URL ? world.result : 'failed'
      if (target.url === URL) dialledMs.push(nowMs)
      if (result === 'linked') linked.add(OTHER)
      const key = { self: OWN, linked: OTHER, refused: OTHER, failed: null }[result]
      later(1, () => dialer.ended(target, result, key))
    },
  })
  dialer.start()
  const pass = (ms: number): void => {
    const endMs = nowMs + ms
    for (;;) {
      const [next] = [...timers].sort((a, b) => a.atMs - b.atMs)
      if (next === undefined || next.atMs > endMs) break
      timers.delete(next)
      nowMs = next.atMs
      next.run()
    }
    nowMs = endMs
  }
  return { dialer, linked, pass, dialledMs, isLinked: () => linked.has(OTHER) }
}

for (const [result, pauseMs] of [
  ['failed', TRANSPORT_LIMITS.redialMsMax],
  ['refused', TRANSPORT_LIMITS.refusedMs],
  ['self', 30_000],
] as const) {
  test(`a configured address links after an hour of the result "${result}"`, () => {
    const world: { result: DialResult } = { result }
    const { dialer, pass, dialledMs, isLinked } = dialerIn(world)
    dialer.hint({ nodeKey: null, url: URL, source: 'seeds' })
    pass(HOUR_MS)
    assert.ok(dialledMs.length <= HOUR_MS / pauseMs + 10, `${dialledMs.length} dials`)
    world.result = 'linked'
    pass(pauseMs + 2)
    assert.ok(isLinked())
    const count = dialledMs.length
    pass(HOUR_MS)
    assert.is(dialledMs.length, count)
  })
}

test('a flood of hints does not evict a configured address', () => {
  const world: { result: DialResult } = { result: 'failed' }
  const { dialer, pass, isLinked } = dialerIn(world)
  dialer.hint({ nodeKey: null, url: URL, source: 'seeds' })
  pass(5000)
  for (let port = 1; port < 1000; port++) {
    dialer.hint({ nodeKey: null, url: `ws://10.0.0.2:${port}`, source: 'lan' })
  }
  world.result = 'linked'
  pass(TRANSPORT_LIMITS.redialMsMax + 10)
  assert.ok(isLinked())
})

test('a discovered address is given up', () => {
  const { dialer, pass, dialledMs } = dialerIn({ result: 'failed' })
  dialer.hint({ nodeKey: null, url: URL, source: 'lan' })
  pass(HOUR_MS)
  assert.is(dialledMs.length, TRANSPORT_LIMITS.hintFailuresMax)
})

test("an address of a name that was this node's own is tried again when it passes to another", () => {
  const world: { result: DialResult } = { result: 'self' }
  const { dialer, pass, dialledMs, isLinked } = dialerIn(world)
  for (let second = 0; second < 35; second++) {
    dialer.hint({ nodeKey: null, url: URL, source: 'dns' })
    pass(1000)
    world.result = 'linked'
  }
  assert.equal([isLinked(), dialledMs.length], [true, 2])
})

const RENTED = 'ws://203.0.113.5:7700'

for (const result of ['failed', 'refused'] as const) {
  test(`a rented server soon stops dialling a member's private address: ${result}`, () => {
    const { dialer, pass, dialledMs } = dialerIn({ result }, RENTED)
    dialer.keep([{ nodeKey: 'c'.repeat(64), urls: [URL] }])
    pass(2 * HOUR_MS)
    assert.is(dialledMs.filter((atMs) => atMs > HOUR_MS).length, 6)
  })
}

test('an address keeps its back-off while the DHT repeats it, and is given up afterwards', () => {
  const { dialer, pass, dialledMs } = dialerIn({ result: 'failed' }, RENTED)
  for (let ms = 0; ms < HOUR_MS; ms += 2000) {
    dialer.hint({ nodeKey: OTHER, url: URL, source: 'dht' })
    pass(2000)
  }
  pass(24 * HOUR_MS)
  assert.ok(dialledMs.length < 25, `${dialledMs.length} dials`)
})

test('an address of the own site that never worked is dialled every 10 s', () => {
  const { dialer, pass, dialledMs } = dialerIn({ result: 'failed' })
  dialer.keep([{ nodeKey: OTHER, urls: [URL] }])
  pass(2 * HOUR_MS)
  assert.is(dialledMs.filter((atMs) => atMs > HOUR_MS).length, 360)
})

test('mDNS ends the back-off, and an address that has worked links soon after a partition', () => {
  const world: { result: DialResult } = { result: 'failed' }
  const { dialer, linked, pass, isLinked } = dialerIn(world, RENTED)
  dialer.keep([{ nodeKey: OTHER, urls: [URL] }])
  pass(HOUR_MS)
  world.result = 'linked'
  dialer.hint({ nodeKey: OTHER, url: URL, source: 'lan' })
  pass(2)
  assert.ok(isLinked())
  world.result = 'failed'
  linked.delete(OTHER)
  dialer.lost(OTHER, HOUR_MS)
  pass(HOUR_MS)
  world.result = 'linked'
  pass(TRANSPORT_LIMITS.redialMsMax + 2)
  assert.ok(isLinked())
})

test('--peer addresses are silent until a node answers at one, even this node itself', () => {
  const world: { result: DialResult } = { result: 'failed' }
  const { dialer, pass } = dialerIn(world)
  for (const url of [URL, RENTED]) dialer.hint({ nodeKey: null, url, source: 'seeds' })
  pass(5000)
  assert.equal(dialer.silentPeers, [URL, RENTED])
  world.result = 'self'
  pass(5000)
  assert.equal(dialer.silentPeers, [])
})

test.run()
