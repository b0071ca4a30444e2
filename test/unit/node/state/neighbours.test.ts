// long
// timeout: 300 s
/**
 * What keeps one client's load from another inside the state machine: lost changes by range,
 * retention, frozen reads, slices and outages.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { runWhole, sortedIndices } from '../../../../base/pure/slices.ts'
import { Deletions } from '../../../../node/state/kv/history/deletions.ts'
import { RETAINED_MS } from '../../../../node/state/kv/history/retention.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { decodeTimeEntry, encodeLogTime } from '../../../../node/state/log-clock.ts'
import type { LongRead } from '../../../../node/state/machine.ts'
import { OutageMeter } from '../../../../node/state/outage-meter.ts'
import { Dice } from '../../../../node/testing/dice.ts'
import { ByteReader } from '../../../../protocol/bytes.ts'
import type { RangeResult } from '../../../../protocol/etcd/messages.ts'
import { type EtcdRequest, encodeEtcdRequest } from '../../../../protocol/etcd/requests.ts'
import { withLists } from '../../../../protocol/etcd/results.ts'
import { decodeRangePage, encodeKvQuery, keyAfter, rangeOf } from '../../../../protocol/protocol.ts'
import { deleteRange, latin1, put, range, span, txn } from '../../../support/etcd-requests.ts'
import { KvModel, wordOf } from '../../../support/kv-model.ts'

const prefix = (text: string) => rangeOf(latin1(text))

function started(historyBytes?: number, level = 3): KvMachine {
  const machine = new KvMachine()
  machine.useLevel(level)
  machine.configure({ historyBytes })
  return machine
}

function apply(machine: Pick<KvMachine, 'apply'>, request: EtcdRequest): void {
  machine.apply(encodeEtcdRequest(request).slice())
}

function restored(machine: KvMachine, clone = machine.clone()): KvMachine {
  const restorer = machine.restorer()
  for (const piece of clone.lastPieces()) restorer.write(piece.slice())
  const copy = restorer.finish()
  assert.is(copy.hash(), clone.hash())
  clone.release()
  copy.useLevel(3)
  return copy
}

function begin(machine: KvMachine, request: EtcdRequest): LongRead {
  return machine.beginLongRead(encodeEtcdRequest(request).slice())
}

function finish({ work }: LongRead): unknown {
  const { body, lists } = runWhole(work)
  return withLists(
    body,
    lists.map((list) => list.toArray()),
  )
}

function revisionsIn(machine: KvMachine, text: string, from: number, skip = 0): number[] | null {
  const changes = machine.changesIn(prefix(text), { from, skip })
  return changes && Array.from(changes, ({ revision }) => revision)
}

const test = suite('neighbours in the state machine')

test('a watch fails exactly if a change of its own range is gone, also after a snapshot', () => {
  const dice = new Dice(1)
  let machine = started(65_536)
  const model = Object.assign(new KvModel(), { level: 3 })
  const seen = { lost: 0, spared: 0 }
  for (let step = 0; step < 1500; step++) {
    const key = `${dice.pick(['a', 'b', 'c'])}${dice.below(8)}`
    const quiet = dice.below(3) === 0 ? deleteRange(span(key)) : put(key, 'v')
    const request = dice.below(3) === 0 ? quiet : put('noise', 'x'.repeat(20_000))
    for (const one of [machine, model]) apply(one, request)
    if (dice.below(40) === 0) machine = restored(machine)
    const watched = key.slice(0, dice.between(1, 2))
    const from = Math.max(1, model.revision - dice.below(60))
    const own = model.events.filter(
      ({ item }) => item.revision >= from && wordOf(item.key).startsWith(watched),
    )
    const isLost = own.some(({ item }) => item.revision < machine.oldestRevision)
    assert.equal(
      revisionsIn(machine, watched, from),
      isLost ? null : own.map(({ item }) => item.revision),
    )
    if (from < machine.oldestRevision) seen[isLost ? 'lost' : 'spared']++
  }
  assert.ok(seen.lost > 100 && seen.spared > 100)
})

test('a snapshot of level 2 has no deleted keys, so nothing before it counts as known', () => {
  const machine = started(0, 2)
  for (const request of [put('a', ''), deleteRange(span('a')), put('b', 'x'.repeat(70_000))])
    apply(machine, request)
  assert.equal([revisionsIn(machine, 'c', 1), revisionsIn(restored(machine), 'a', 1)], [[], null])
})

test('merged deletions miss none, and spare other prefixes', () => {
  const dice = new Dice(2)
  const deletions = new Deletions(1)
  const keyAt = (at: number) =>
    `${at % 2 === 0 ? 'jobs' : 'sessions'}/${dice.next()}${at % 97 === 0 ? '-'.repeat(300) : ''}`
  const keys = Array.from({ length: 120_000 }, (_, at) => latin1(at === 0 ? 'locks/a' : keyAt(at)))
  for (const [at, key] of keys.entries()) deletions.add(key, at + 1)
  const copy = new Deletions(Number.MAX_SAFE_INTEGER)
  let bytes = 0
  for (const record of deletions.records()) {
    bytes += record.length
    copy.read(new ByteReader(record))
  }
  assert.ok(bytes < 2_500_000)
  for (let at = 0; at < keys.length; at += 485 + (at % 2)) {
    const from = keys[at] as Uint8Array
    assert.ok(
      copy.mayHave({ from, to: keyAfter(from) }, { first: at + 1, last: at + 1 }),
      `key ${at}`,
    )
  }
  assert.not.ok(copy.mayHave(prefix('locks/'), { first: 2, last: keys.length }))
})

test('with the defaults a quiet watch resumes after 1 GB of other writes and a restart', () => {
  const machine = started()
  apply(machine, put('quiet', '1'))
  const noise = encodeEtcdRequest(put('noise', 'x'.repeat(1_000_000)))
  for (let at = 0; at < 1000; at++) machine.apply(noise)
  apply(machine, put('quiet', '2'))
  assert.equal(revisionsIn(restored(machine), 'quiet', 3), [1003])
  assert.ok(machine.revision - machine.oldestRevision < 30, 'a flood retains little')
})

test('any node serves a page a minute later, while its range is overwritten at 1 MB/s', () => {
  const machine = started()
  const overwrite = (fill: string): void => {
    for (let at = 0; at < 500; at++) apply(machine, put(`pods/${at}`, fill.repeat(2000)))
    machine.tick(1000)
  }
  overwrite('a')
  const page = range(span('pods/', 'pods0'), { revision: machine.revision, limit: 100 })
  for (let second = 0; second < 60; second++) overwrite('b')
  const { kvs, count } = finish(begin(machine, page)) as RangeResult
  assert.equal([count, kvs.map(({ value }) => value[0])], [500, Array(100).fill(97)])
  machine.tick(RETAINED_MS)
  assert.is(finish(begin(machine, page)), 'compacted')
})

test('a delete far larger than the history stays readable for as long as a watch reads on', () => {
  const machine = started(65_536)
  apply(machine, { type: 'grant', id: -5n, ttl: 60 })
  for (let at = 0; at < 5000; at++) apply(machine, put(`k${at}`, 'x'.repeat(1000), { lease: -5n }))
  const { revision } = machine
  const slices = [...machine.applyInSlices(encodeEtcdRequest({ type: 'revoke', id: -5n }))]
  assert.ok(slices.length > 100)
  const query = { type: 'range', ...prefix('k'), revision, limit: 4000, keysOnly: true } as const
  const { items, more } = decodeRangePage(machine.query(encodeKvQuery(query)))
  const sorted = Array.from({ length: 5000 }, (_, at) => `k${at}`).sort()
  assert.equal([items.map(({ key }) => wordOf(key)), more], [sorted.slice(0, 2048), true])
  for (let skip = 0; skip < 5000; skip += 777) {
    machine.tick(RETAINED_MS / 2)
    const [next] = machine.changesIn(prefix('k'), { from: revision + 1, skip }) ?? []
    assert.is(next && wordOf(next.key), sorted[skip])
  }
  machine.tick(RETAINED_MS)
  assert.is(revisionsIn(machine, 'k', revision + 1), null)
})

test('a retained event keeps the id that a client chose for its lease', () => {
  const machine = started(65_536)
  apply(machine, { type: 'grant', id: -5n, ttl: 60 })
  apply(machine, put('a', '', { lease: -5n }))
  apply(machine, put('a', ''))
  for (const key of ['x', 'y']) apply(machine, put(key, 'x'.repeat(50_000)))
  apply(machine, { type: 'revoke', id: -5n })
  assert.is(
    (finish(begin(machine, range(span('a'), { revision: 2 }))) as RangeResult).kvs[0]?.lease,
    -5n,
  )
})

test('long reads show the state at their start, while writes and snapshots go on', () => {
  const dice = new Dice(3)
  const machine = started(200_000)
  const model = Object.assign(new KvModel(), { level: 3 })
  const key = () => `k${1000 + dice.below(1500)}`
  const open: { read: LongRead; expected: unknown }[] = []
  let clone = machine.clone()
  for (let step = 0; step < 150; step++) {
    for (let at = 0; at < 60; at++) {
      const name = key()
      const value = String(dice.below(10)).repeat(dice.pick([3, 3, 300, 2000]))
      const request =
        dice.below(60) === 0 ? deleteRange(span(name, `${name.slice(0, 3)}99`)) : put(name, value)
      for (const one of [machine, model]) apply(one, request)
    }
    const read = () =>
      range(span(dice.pick(['k', key()]), dice.pick(['\0', key()])), {
        ...{
          sortOrder: dice.below(3),
          sortTarget: dice.pick([0, dice.below(5)]),
          limit: dice.pick([0, 1, 20]),
        },
        revision: dice.pick([0, Math.max(1, model.revision - dice.below(400))]),
      })
    const request = txn([read(), read()])
    open.push({
      read: begin(machine, request),
      expected: model.etcd.answerAt(model.revision, request),
    })
    for (const { read, expected } of open.splice(dice.below(20), 1)) {
      assert.equal(finish(read), expected)
      read.release()
    }
    if (dice.below(10) > 0) continue
    restored(machine, clone)
    clone = machine.clone()
  }
})

test('a long read holds memory only for what is overwritten in its range', () => {
  const machine = started()
  const write = (key: string) => apply(machine, put(key, 'x'.repeat(100_000)))
  for (const key of ['a', 'b', 'c']) write(key)
  const read = begin(machine, range(span('b', 'c')))
  for (const key of ['a', 'c']) write(key)
  assert.ok(read.bytes() < 1000)
  for (const key of ['b', 'b']) write(key)
  assert.is(Math.round(read.bytes() / 100_000), 1)
})

test('the sliced sort is the stable built-in one', () => {
  const dice = new Dice(4)
  for (const length of [0, 1, 2, 3, 64, 65, 1000]) {
    const values = Array.from({ length }, () => dice.below(20))
    const compare = (a: number, b: number) => Number(values[a]) - Number(values[b])
    assert.equal([...runWhole(sortedIndices(length, compare))], [...values.keys()].sort(compare))
  }
})

test('an outage extends an endangered lease once between two renewals, across snapshots', () => {
  let machine = started()
  const outage = (timeMs: number): number | null => {
    runWhole(machine.extendLeases(timeMs, 8000))
    machine.advance(timeMs)
    machine = restored(machine)
    return machine.dueMs
  }
  apply(machine, { type: 'grant', id: 1n, ttl: 5 })
  apply(machine, { type: 'grant', id: 2n, ttl: 600 })
  assert.equal([outage(8000), outage(12_000)], [13_100, 13_100])
  apply(machine, { type: 'keepAlive', id: 1n })
  assert.equal([outage(20_000), outage(28_000)], [25_100, 600_100])
  assert.is(decodeTimeEntry(encodeLogTime(1, 8000), 2), null)
})

test('an outage is a restart, a stall or a long time without a leader, but no ordinary election', () => {
  const meter = new OutageMeter(1000)
  const after = (ticks: number, elapsedMs: number, hasLeader: boolean): number => {
    for (let at = 0; at < ticks; at++) meter.tick(elapsedMs, hasLeader)
    return meter.outageMs
  }
  assert.is(meter.outageMs, 60_000)
  meter.joined()
  assert.equal(
    [after(5, 100, false), after(65, 100, false), after(31, 100, true), after(1, 4000, true)],
    [0, 8000, 0, 5000],
  )
})

test.run()
