/** The map and the history share large values, and reuse their memory when no one can read it. */
import { createHash } from 'node:crypto'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Random } from '../../../../node/raft/random.ts'
import { Keyspace } from '../../../../node/state/kv/keyspace.ts'
import { PastView } from '../../../../node/state/kv/reading/past-view.ts'
import { freeze } from '../../../../node/state/kv/reading/source.ts'
import { piecesOf, pieceWriter } from '../../../../node/state/kv/snapshot-codec.ts'
import { encodeKvEvent, type KvItem } from '../../../../protocol/protocol.ts'

const ALL = { from: new Uint8Array(0), to: null }
/** These lie around the sizes at which a value is shared, and at which an event fills a block. */
const SIZES = [0, 900, 17_000, 30_690, 30_719, 30_720, 61_390, 61_391, 65_536, 65_536, 65_536]

function keyspaceOf(historyBytes: number): Keyspace {
  const keyspace = new Keyspace()
  keyspace.history.limit(historyBytes)
  return keyspace
}

function put(keyspace: Keyspace, name: number, bytes = 65_536): void {
  const key = Uint8Array.of(name)
  const revision = keyspace.revision + 1
  const value = new Uint8Array(Buffer.alloc(bytes, `${revision},`))
  const rest = { createRevision: revision, version: revision, lease: 0, mediaType: 'a/b' }
  keyspace.put(keyspace.items.find(key), { key, value, revision, ...rest })
  value.fill(0)
}

function overwrite(keyspace: Keyspace, count: number): void {
  for (let i = 0; i < count; i++) put(keyspace, i % 3)
}

function digestOf(pieces: Iterable<Uint8Array>): string {
  const hash = createHash('sha1')
  for (const piece of pieces) hash.update(`${piece.length}`).update(piece)
  return hash.digest('hex')
}

function digestOfItems(items: Iterable<KvItem | null>): string {
  const present = [...items].filter((item) => item !== null)
  return digestOf(present.map((item) => encodeKvEvent({ type: 'put', item, previous: null })))
}

function restored(keyspace: Keyspace): Keyspace {
  const copy = new Keyspace()
  const writer = pieceWriter(copy, { isKept: true })
  for (const piece of piecesOf(keyspace, false)) writer.write(piece)
  writer.finish()
  return copy
}

/** Yields all that members must agree on, after each of many random changes. */
function* traceOf(historyBytes: number): Generator<Uint8Array> {
  const random = new Random(1)
  let keyspace = keyspaceOf(historyBytes)
  // The packed header grows when the revisions pass 32 bits.
  keyspace.revision = 2 ** 32 - 150
  for (let step = 1; step <= 300; step++) {
    const { items, history, revision } = keyspace
    const name = random.next() % 5
    const bytes = SIZES[random.next() % (SIZES.length + 2)]
    if (bytes === undefined) keyspace.delete(items.find(Uint8Array.of(name)), revision + 1)
    else put(keyspace, name, bytes)
    items.check()
    yield Buffer.from(JSON.stringify([items.hash, history.hash, history.firstRevision]))
    for (const { key, event, alone } of history.from(revision + 1) ?? []) yield* [key, event, alone]
    if (step % 10 === 0) yield* piecesOf(keyspace, false)
    if (step % 70 === 0) keyspace = restored(keyspace)
  }
}

const test = suite('large values')

test('hashes, events and snapshots are those of 0.4.0, which shares no value', () => {
  assert.equal(
    [digestOf(traceOf(1000)), digestOf(traceOf(400_000))],
    ['8eb7837e3394968c33dd4807b9e7dade3a7b7d0b', 'e9393642108eb86b121d0e81c866da0e6890821d'],
  )
})

test('a past read gets the very bytes that the map had', () => {
  const keyspace = keyspaceOf(400_000)
  put(keyspace, 0)
  const buffer = keyspace.itemOf(Uint8Array.of(0))?.value.buffer
  const before = digestOfItems(keyspace.items.entries())
  put(keyspace, 0)
  const view = new PastView(keyspace, ALL, 1, () => {})
  Array.from(view.load(10))
  assert.is(digestOfItems(view.entries()), before)
  assert.ok(view.replaced.at(0).value.buffer === buffer)
})

test('overwriting a key reuses the memory of its forgotten values', () => {
  const keyspace = keyspaceOf(400_000)
  const buffers = new Set<unknown>()
  for (let i = 0; i < 100; i++) {
    put(keyspace, 0)
    buffers.add(keyspace.itemOf(Uint8Array.of(0))?.value.buffer)
  }
  assert.ok(buffers.size < 20, `${buffers.size} arrays`)
})

test('a clone keeps its values after the history has forgotten them', () => {
  const keyspace = keyspaceOf(400_000)
  overwrite(keyspace, 30)
  const before = digestOf(piecesOf(keyspace, false))
  const clone = new Keyspace(keyspace)
  overwrite(keyspace, 60)
  assert.is(digestOf(piecesOf(clone, true)), before)
})

test('so does a long read, of the present and of the past', () => {
  const keyspace = keyspaceOf(400_000)
  overwrite(keyspace, 30)
  const before = digestOfItems(keyspace.items.entries())
  overwrite(keyspace, 2)
  const view = new PastView(freeze(keyspace, [ALL], 31), ALL, 30, () => {})
  overwrite(keyspace, 60)
  Array.from(view.load(10))
  assert.is(digestOfItems(view.entries()), before)
})

test.run()
