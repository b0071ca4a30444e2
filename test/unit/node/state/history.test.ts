/**
 * The history of changes: what it still holds, whole revisions only, clones, and damage in a
 * snapshot.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { hashBytes } from '../../../../node/state/hash.ts'
import { History } from '../../../../node/state/kv/history/history.ts'
import { ByteWriter, MalformedError } from '../../../../protocol/bytes.ts'
import {
  decodeKvEvent,
  type KvEvent,
  type KvItem,
  writeItem,
} from '../../../../protocol/protocol.ts'

function utf8(text: string): Uint8Array {
  return new TextEncoder().encode(text)
}

function item(key: string, revision: number, bytes = 100): KvItem {
  const numbers = { createRevision: 1, version: revision, lease: 3, mediaType: 'text/plain' }
  return { key: utf8(key), value: new Uint8Array(bytes).fill(revision), revision, ...numbers }
}

function put(history: History, key: string, revision: number, bytes = 100): void {
  const previous = new ByteWriter()
  if (revision > 1) writeItem(previous, item(key, revision - 1, bytes))
  const encoded = previous.finish()
  const lanes = hashBytes(encoded, 0, encoded.length)
  const before = {
    ...item(key, revision - 1, bytes),
    bytes: encoded.length,
    lanes,
    lanesIn: () => lanes,
    writeTo: (to: ByteWriter) => void to.raw(encoded),
  }
  history.append('put', item(key, revision, bytes), revision > 1 ? before : null)
}

/** `key@revision` of each change. */
function shown(history: History, from: number): string[] | null {
  const changes = history.from(from)
  if (changes === null) return null
  return [...changes].map(({ key, revision }) => `${new TextDecoder().decode(key)}@${revision}`)
}

function restored(history: History): History {
  const copy = new History()
  for (const piece of history.pieces()) copy.read(piece.slice())
  copy.readEnd(history)
  assert.equal(copy.hash, history.hash)
  return copy
}

const test = suite('history')

test('a change comes back with and without what was there before', () => {
  const history = new History()
  put(history, 'a', 7)
  const [change] = history.from(1) ?? []
  const event: KvEvent = { type: 'put', item: item('a', 7), previous: item('a', 6) }
  assert.equal(decodeKvEvent(change?.event as Uint8Array), event)
  assert.equal(decodeKvEvent(change?.alone as Uint8Array), { ...event, previous: null })
})

test('any revision is found, over many blocks and in the newest one', () => {
  const history = new History()
  for (let revision = 1; revision <= 2000; revision++) put(history, 'k', revision)
  assert.is(shown(history, 1)?.length, 2000)
  for (const from of [2, 500, 1999, 2000]) {
    assert.is(shown(history, from)?.[0], `k@${from}`)
    assert.is(shown(history, from)?.length, 2001 - from)
  }
  assert.equal(shown(history, 2001), [])
})

test('what is forgotten is said to be, and a revision is there whole or not at all', () => {
  const history = new History()
  history.limit(200_000)
  // Ten keys a revision, so that blocks end in the middle of one.
  for (let revision = 1; revision <= 300; revision++) {
    for (let key = 0; key < 10; key++) put(history, `k${key}`, revision)
  }
  const { firstRevision } = history
  assert.ok(firstRevision > 1 && firstRevision < 300 && history.bytes <= 200_000)
  assert.is(shown(history, firstRevision - 1), null)
  assert.is(shown(history, firstRevision)?.length, (301 - firstRevision) * 10)
  history.limit(0)
  assert.ok(history.firstRevision > 290, 'the newest block stays')
})

test('an event larger than a block', () => {
  const history = new History()
  put(history, 'a', 1)
  put(history, 'b', 2, 200_000)
  put(history, 'c', 3)
  assert.equal(shown(history, 1), ['a@1', 'b@2', 'c@3'])
  assert.equal(shown(restored(history), 2), ['b@2', 'c@3'])
})

test('clones and restored copies go on alike, each for itself', () => {
  const history = new History()
  history.limit(150_000)
  for (let revision = 1; revision <= 700; revision++) {
    put(history, 'k', revision)
    if (revision % 100 !== 50) continue
    const copies = [new History(history), restored(history)]
    const before = shown(history, history.firstRevision)
    for (const copy of copies) {
      assert.equal(shown(copy, history.firstRevision), before)
      for (let later = 1; later <= 500; later++) put(copy, 'other', revision + later)
    }
    assert.is(copies[0]?.firstRevision, copies[1]?.firstRevision)
    assert.is(copies[0]?.bytes, copies[1]?.bytes)
    assert.equal(copies[0]?.hash, copies[1]?.hash)
    assert.equal(shown(history, history.firstRevision), before)
  }
})

test('after a restart with other revisions nothing of before is there', () => {
  const history = new History()
  put(history, 'k', 1)
  history.restart(1000)
  assert.is(shown(history, 1000), null)
  put(history, 'k', 1001)
  assert.equal(shown(history, 1001), ['k@1001'])
  assert.is(restored(history).firstRevision, 1001)
})

test('damaged blocks are refused', () => {
  const history = new History()
  put(history, 'a', 2)
  put(history, 'a', 3)
  const [block = new Uint8Array(0)] = history.pieces()
  const read = (bytes: Uint8Array, first = 1) => {
    const copy = new History()
    copy.read(bytes)
    copy.readEnd({ bytesMax: 0, firstRevision: first })
  }
  const isMalformed = (error: unknown) => error instanceof MalformedError
  read(block, 4)
  assert.throws(() => read(block, 5), isMalformed)
  assert.throws(() => read(block, 0), isMalformed)
  assert.throws(() => read(block.subarray(0, -1)), isMalformed)
  const [later = new Uint8Array(0)] = restored(history).pieces()
  const swapped = Uint8Array.from([
    ...later.subarray(later.length / 2),
    ...later.subarray(0, later.length / 2),
  ])
  assert.throws(() => read(swapped), isMalformed)
})

test.run()
