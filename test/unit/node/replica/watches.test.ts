/** Cursors into the history of changes, and what wakes the watches that wait. */
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Watches } from '../../../../node/replica/watch-history.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import {
  decodeChanges,
  encodeKvOperation,
  encodeMultiKeyOperation,
  type KvEvent,
  type WatchCursor,
} from '../../../../protocol/protocol.ts'

const NONE = { type: 'none' } as const

function bytes(text: string): Uint8Array {
  return new TextEncoder().encode(text)
}

function text(value: Uint8Array): string {
  return new TextDecoder().decode(value)
}

function put(machine: KvMachine, key: string, value: string | Uint8Array = 'v'): void {
  const encoded = typeof value === 'string' ? bytes(value) : value
  machine.apply(
    encodeKvOperation({ type: 'put', key: bytes(key), value: encoded, condition: NONE }),
  )
}

/** All keys change at one revision. */
function putAll(machine: KvMachine, keys: readonly string[], value: Uint8Array): void {
  const steps = keys.map((key) => ({
    type: 'put' as const,
    key: bytes(key),
    value,
    condition: NONE,
  }))
  machine.apply(encodeMultiKeyOperation({ type: 'transaction', if: [], do: steps, else: [] }))
}

function cursorAt(target: string, from: number, more: Partial<WatchCursor> = {}): WatchCursor {
  const rest = { isKey: false, skip: 0, hasPrevious: false, isBrief: false }
  return { target: bytes(target), from, ...rest, ...more }
}

/** Follows the cursor up to the present. */
function follow(machine: KvMachine, start: WatchCursor): { events: KvEvent[]; answers: number } {
  const watches = new Watches()
  const events: KvEvent[] = []
  let cursor = start
  for (let answers = 1; ; answers++) {
    const read = watches.read(machine, cursor)
    if (read === null) throw new Error('compacted')
    const changes = decodeChanges(read.body.slice())
    events.push(...changes.events)
    cursor = { ...cursor, from: changes.from, skip: changes.skip }
    if (changes.from > machine.revision) return { events, answers }
  }
}

const cursors = suite('cursors of watches')

cursors('a prefix gets its changes, a key only its own', () => {
  const machine = new KvMachine()
  for (const key of ['a', 'ab', 'b', 'a']) put(machine, key)
  const keysOf = (cursor: WatchCursor) =>
    follow(machine, cursor).events.map(({ item }) => `${text(item.key)}${item.revision}`)
  assert.equal(keysOf(cursorAt('a', 1)), ['a1', 'ab2', 'a4'])
  assert.equal(keysOf(cursorAt('a', 2)), ['ab2', 'a4'])
  assert.equal(keysOf(cursorAt('a', 1, { isKey: true })), ['a1', 'a4'])
  assert.equal(keysOf(cursorAt('', 3)), ['b3', 'a4'])
  assert.equal(keysOf(cursorAt('a', 0)), [])
})

cursors('previous items come only when they are asked for', () => {
  const machine = new KvMachine()
  put(machine, 'a', 'one')
  put(machine, 'a', 'two')
  const [plain] = follow(machine, cursorAt('a', 2)).events
  assert.is(plain?.previous, null)
  const [whole] = follow(machine, cursorAt('a', 2, { hasPrevious: true })).events
  assert.is(text(whole?.previous?.value ?? bytes('')), 'one')
})

cursors('a revision that is too large for one answer comes in several, without a gap', () => {
  const machine = new KvMachine()
  const keys = Array.from({ length: 100 }, (_, at) => `k${String(at).padStart(2, '0')}`)
  putAll(machine, [...keys, 'other'], new Uint8Array(10_000))
  put(machine, 'k')
  const { events, answers } = follow(machine, cursorAt('k', 1))
  assert.equal(
    events.map(({ item }) => text(item.key)),
    [...keys, 'k'],
  )
  assert.ok(answers > 3, `${answers} answers`)
})

cursors('a long history without anything for the watch is skipped in one read', () => {
  const machine = new KvMachine()
  for (let i = 0; i < 300; i++) put(machine, 'other', new Uint8Array(10_000))
  put(machine, 'mine')
  const watches = new Watches()
  const read = watches.read(machine, cursorAt('mine', 1))
  assert.ok(read !== null && read.from === 302 && read.scannedBytes < 100)
  assert.is(follow(machine, cursorAt('mine', 1)).events.length, 1)
})

cursors('forgotten changes are no gap but an end', () => {
  const machine = new KvMachine()
  machine.configure({ historyBytes: 100_000 })
  for (let i = 0; i < 100; i++) put(machine, 'a', new Uint8Array(10_000))
  assert.ok(machine.oldestRevision > 1)
  assert.is(new Watches().read(machine, cursorAt('a', machine.oldestRevision - 1)), null)
  const { events } = follow(machine, cursorAt('a', machine.oldestRevision))
  assert.is(events.length, 100 - machine.oldestRevision + 1)
})

const waiting = suite('watches that wait')

waiting('only a change of its keys wakes a watch, once, and names the revision', () => {
  const machine = new KvMachine()
  const watches = new Watches()
  const woken: string[] = []
  const wait = (name: string, cursor: WatchCursor) =>
    watches.wait(cursor, (from) => woken.push(`${name} ${from}`))
  wait('prefix', cursorAt('ab', 1))
  wait('key', cursorAt('ab', 1, { isKey: true }))
  wait('all', cursorAt('', 1))
  wait('later', cursorAt('', 4))
  const cancel = wait('cancelled', cursorAt('', 1))
  cancel?.()
  put(machine, 'a')
  watches.applied(machine)
  assert.equal(woken.splice(0), ['all 1'])
  put(machine, 'x')
  put(machine, 'abc')
  watches.applied(machine)
  assert.equal(woken.splice(0), ['prefix 3'])
  put(machine, 'ab')
  watches.applied(machine)
  assert.equal(woken.splice(0).sort(), ['key 4', 'later 4'])
  assert.is(watches.count, 0)
})

waiting('a quiet watch is woken after a while, and its cursor has moved on', () => {
  const machine = new KvMachine()
  const watches = new Watches()
  let wokenAt = 0
  watches.wait(cursorAt('quiet', 1), (from) => {
    wokenAt = from
  })
  put(machine, 'a')
  put(machine, 'b')
  watches.applied(machine)
  for (let i = 0; i < 40; i++) watches.tick(100)
  assert.is(wokenAt, 0)
  for (let i = 0; i < 40; i++) watches.tick(100)
  assert.is(wokenAt, 3)
})

waiting('a state from a snapshot with a shorter history does not hide what was missed', () => {
  const watches = new Watches()
  const machine = new KvMachine()
  put(machine, 'a')
  watches.applied(machine)
  let wokenAt = 0
  watches.wait(cursorAt('a', 2), (from) => {
    wokenAt = from
  })
  const later = new KvMachine()
  later.configure({ historyBytes: 0 })
  for (let i = 0; i < 100; i++) put(later, 'a', new Uint8Array(10_000))
  watches.applied(later)
  assert.is(wokenAt, 2)
  assert.is(watches.read(later, cursorAt('a', wokenAt)), null)
})

waiting('whatever changes, watches that wait and read see each change once', async () => {
  const key = fc.constantFrom('a', 'ab', 'abc', 'b', 'ba')
  const turns = fc.array(fc.array(key, { maxLength: 5 }), { maxLength: 30 })
  const target = fc.record({
    prefix: fc.constantFrom('', 'a', 'ab', 'b', 'c'),
    isKey: fc.boolean(),
    from: fc.integer({ min: 1, max: 9 }),
    // A client may read in a later turn than the one that woke it.
    isLate: fc.boolean(),
  })
  await fc.assert(
    fc.property(turns, fc.array(target, { maxLength: 5 }), (all, targets) => {
      const machine = new KvMachine()
      const watches = new Watches()
      let late: (() => void)[] = []
      const seen = targets.map(({ prefix, isKey, from: start, isLate }) => {
        const events: string[] = []
        const step = (cursor: WatchCursor): void => {
          const read = watches.read(machine, cursor)
          if (read === null) throw new Error('compacted')
          const { from, skip, events: found } = decodeChanges(read.body)
          for (const { item } of found) events.push(`${text(item.key)}${item.revision}`)
          const next = { ...cursor, from, skip }
          watches.wait(next, (woken) => {
            const again = () => step({ ...next, from: woken })
            if (isLate) late.push(again)
            else again()
          })
        }
        step(cursorAt(prefix, start, { isKey }))
        return events
      })
      const written: string[] = []
      for (const turn of [...all, []]) {
        for (const one of turn) {
          put(machine, one)
          written.push(one)
        }
        const due = late
        late = []
        watches.applied(machine)
        for (const read of due) read()
      }
      for (const read of late) read()
      const expected = targets.map(({ prefix, isKey, from }) =>
        written
          .map((one, at) => ({ one, revision: at + 1 }))
          .filter(({ one }) => (isKey ? one === prefix : one.startsWith(prefix)))
          .filter(({ revision }) => revision >= from)
          .map(({ one, revision }) => `${one}${revision}`),
      )
      assert.equal(seen, expected)
      assert.is(watches.count, targets.length)
    }),
    { numRuns: 500 },
  )
})

function withChanges(count: number): KvMachine {
  const machine = new KvMachine()
  for (let at = 0; at < count; at++) put(machine, `k${at}`)
  return machine
}

cursors('a read of an etcd watch ends after 512 events, and a native one does not', () => {
  const machine = withChanges(1000)
  const scope = { range: { from: bytes('k'), to: null }, isPatient: false }
  const reads = [scope, undefined].map((one) => new Watches().read(machine, cursorAt('k', 1), one))
  assert.equal(
    reads.map((read) => [read?.from, read?.isCurrent]),
    [
      [513, false],
      [1001, true],
    ],
  )
})

waiting('after thousands of changes few watches look for their own, and many are matched', () => {
  const machine = withChanges(5000)
  const woken = [2, 100].map((count) => {
    const watches = new Watches()
    const froms: number[] = []
    for (let at = 0; at < count; at++)
      watches.wait(cursorAt('quiet', 1), (from) => froms.push(from))
    watches.applied(machine)
    return froms
  })
  assert.equal(woken, [[1, 1], []])
})

cursors.run()
waiting.run()
