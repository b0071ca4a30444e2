/** F11: a blank node waits for a node that discovery shows, and that it has no link to. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { isLanProof, lanProof } from '../../../../discovery/lan-proof.ts'
import type { FoundingOptions } from '../../../../node/founding/founding.ts'
import type { Sighting } from '../../../../node/founding/hold.ts'
import { Bench } from '../../../support/founding/founding-bench.ts'
import { disk, offerAmong, record } from '../../../support/founding/founding-lab.ts'

const a = disk(0)
const b = disk(1)
const c = disk(2)
const d = disk(3)
const MINUTE_MS = 60_000
const heard: Sighting = {
  nodeKey: d.nodeKey,
  url: 'ws://10.0.0.4:7700',
  source: 'lan',
  sign: 'proved',
}

function seeing(sightings: Sighting[], options: Partial<FoundingOptions> = {}, self = a) {
  const outlook = { sightings, isSearching: false }
  const bench = new Bench(self, { expect: 1, outlook: () => outlook, ...options })
  bench.founding.discoverySwept(0)
  return { bench, outlook }
}

test('a lone node offers after 2 s, and so does one with --founders', () => {
  assert.is(seeing([]).bench.untilSave(5000)?.ms, 2000)
  assert.is(seeing([heard], { founders: [a.nodeKey] }).bench.untilSave(5000)?.ms, 2000)
})

test('a node that knows the topic is awaited for as long as it answers, and named once', () => {
  const { bench, outlook } = seeing([heard])
  for (let minute = 0; minute <= 12; minute++) {
    bench.founding.discoverySwept(minute % 2)
    assert.is(bench.untilSave(MINUTE_MS), null)
  }
  assert.equal(bench.said('held'), [bench.founding.status.heldBy])
  assert.match(bench.said('held').join(), /04040404 at ws:..10.0.0.4:7700 .* host firewall/)
  outlook.sightings = []
  assert.ok(bench.untilSave(100))
  assert.equal(bench.said('unheld'), [])
})

test('a stranger delays the founding by 10 minutes, also with ever new keys', () => {
  let count = 0
  const sighting = (): Sighting => ({ ...heard, nodeKey: `deadbeef${count++}`, sign: 'running' })
  const { bench } = seeing([], { outlook: () => ({ sightings: [sighting()], isSearching: false }) })
  assert.is(bench.untilSave(11 * MINUTE_MS)?.ms, 10 * MINUTE_MS + 2000)
  assert.is(bench.said('unheld').length, 1)
})

test('a stale DHT record or a silent --peer delays it by 20 s', () => {
  for (const source of ['dht', 'seeds'] as const) {
    const { bench } = seeing([{ ...heard, source, sign: 'named' }])
    assert.is(bench.untilSave(MINUTE_MS)?.ms, 22_000)
    assert.match(bench.said('held').join(), /at most 20 s.*10\.0\.0\.4/)
  }
})

test('a slow search is awaited for a minute', () => {
  const { bench, outlook } = seeing([])
  outlook.isSearching = true
  assert.is(bench.untilSave(2 * MINUTE_MS)?.ms, 62_000)
})

test('the end of a wait does not shorten that of F9', () => {
  const { bench, outlook } = seeing([heard])
  bench.wait(5000)
  bench.founding.discoverySwept(1)
  outlook.sightings = []
  assert.is(bench.untilSave(MINUTE_MS)?.ms, 10_000)
})

test('the time without enough founders does not count as waiting', () => {
  const { bench } = seeing([{ ...heard, sign: 'named' }], { expect: 3 })
  bench.wait(MINUTE_MS)
  bench.meet(a, [b, c])
  assert.is(bench.untilSave(MINUTE_MS)?.ms, 22_000)
})

test('a founder that hears what the proposer does not delays its pledge', () => {
  const { bench, outlook } = seeing([heard], { expect: 3 }, b)
  const offer = offerAmong([a, b, c], 1)
  bench.link(a)
  bench.hear(a, { record: record({ pledge: offer }) })
  assert.is(bench.untilSave(MINUTE_MS), null)
  outlook.sightings = [{ ...heard, nodeKey: a.nodeKey }]
  assert.equal(bench.untilSave(100)?.save.pledge, offer)
})

test('only a node that is alone and waits for founders points to `start`', () => {
  const hints = ({ bench }: { bench: Bench }): readonly string[] => {
    bench.wait(5000)
    return bench.said('alone')
  }
  assert.match(hints(seeing([], { expect: 3 })).join(), /run: raft-p2p start$/)
  assert.equal(hints(seeing([heard], { expect: 3 })), [])
  assert.equal(hints(seeing([], { expect: 3, mayFound: false })), [])
  const linked = seeing([], { expect: 3 })
  linked.bench.meet(a, [b])
  assert.equal(hints(linked), [])
})

test('a proof holds for one topic and one node, and expires', () => {
  const secret = new Uint8Array(32).fill(1)
  const aged = (minutes: number) => lanProof(secret, a.nodeKey, Date.now() - minutes * MINUTE_MS)
  const verdicts = [-9, 0, 9, 21].map((minutes) => isLanProof(aged(minutes), secret, a.nodeKey))
  assert.equal(verdicts, [true, true, true, false])
  assert.not.ok(isLanProof(aged(0), secret, b.nodeKey))
  assert.not.ok(isLanProof(aged(0), new Uint8Array(32), a.nodeKey))
})

test.run()
