/**
 * What a change costs in segments, for states of many shapes, and that they add up to a snapshot.
 */
import { createHash } from 'node:crypto'
import { readdirSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MACHINE } from '../../../node/state/applied-state.ts'
import { ITEMS } from '../../../node/state/kv/snapshot-codec.ts'
import { cutIntoPieces } from '../../../node/state/pieces.ts'
import { SnapshotReading } from '../../../node/storage/snapshots/snapshot-format.ts'
import { snapshotSpans } from '../../../objects/in-node/snapshot-spans.ts'
import { SpillingPieces } from '../../../objects/in-node/spilling-pieces.ts'
import { cutSegments, cuttingFor } from '../../../objects/segments/cutter.ts'
import { framed, framedSize, type Segment } from '../../../objects/segments/segment-index.ts'
import { SEED } from '../../support/seed.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'

const STATE_BYTES = 12e6
const CUTTING = cuttingFor(STATE_BYTES, undefined, `${SEED}`)
const META = {
  ...{ clusterId: '0'.repeat(32), index: 1, term: 1 },
  configuration: { index: 1, payload: Uint8Array.of() },
}
const noise = (seed: number, outputLength: number) =>
  createHash('shake128', { outputLength }).update(`${seed}`).digest()

/** Also checks that the segments give the same pieces again, with valid checksums. */
async function segmentsOf(
  records: Uint8Array[],
  isKeyValue: boolean,
  cutting = CUTTING,
  before: Segment[] = [],
) {
  const segments = []
  const spans = snapshotSpans(META, cutIntoPieces(MACHINE, records), isKeyValue)
  for await (const batch of cutSegments(spans, cutting, before))
    segments.push(...batch.map((one) => ({ ...one, id: '' })))
  const reading = new SnapshotReading(framedSize(segments))
  const pieces = cutIntoPieces(MACHINE, records)
  const compare = (piece: Uint8Array) => assert.is(Buffer.compare(piece, pieces.next().value), 0)
  for (const one of segments) assert.is(reading.push(framed(one, one.content), compare), null)
  assert.ok(reading.isWhole && pieces.next().done)
  return segments
}

function slicesOf(entries: Buffer[], size: number): Buffer[] {
  const all = Buffer.concat(entries)
  return Array.from({ length: Math.ceil(all.length / size) }, (_, at) =>
    all.subarray(at * size, (at + 1) * size),
  )
}

/** The second state has other records, like that of another member. */
const asItems = (entries: Buffer[], isSecond: boolean): Buffer[] =>
  slicesOf(entries, isSecond ? 23_456 : 70_000).map((one) => Buffer.concat([Buffer.of(ITEMS), one]))
const SAME = noise(0, 8000)

const SHAPES: Record<string, [valueOf: (at: number) => Buffer, recordsOf: typeof asItems]> = {
  'small keys': [() => Buffer.alloc(100), asItems],
  'equal values': [() => SAME, asItems],
  'large values': [(at) => noise(at, 1e6), asItems],
  'values of zeros': [() => Buffer.alloc(30_000), asItems],
  'a custom machine with fixed slices': [
    () => Buffer.alloc(999, 'x'),
    (all) => slicesOf(all, 65_536),
  ],
  'a custom machine with one record': [() => SAME, (all) => [Buffer.concat(all)]],
  'a custom machine with a record for each entry': [() => Buffer.alloc(200), (all) => all],
}

for (const [name, [contentOf, recordsOf]] of Object.entries(SHAPES))
  test(`${name}: an insert at the start, a delete and a shorter value cost under a tenth`, async () => {
    const entries = Array.from({ length: STATE_BYTES / contentOf(0).length }, (_, at) =>
      Buffer.concat([Buffer.from(`key/${at}`), contentOf(at)]),
    )
    const before = await segmentsOf(recordsOf(entries, false), recordsOf === asItems)
    entries.unshift(Buffer.from('first'))
    entries.splice(entries.length >> 2, 1)
    entries[entries.length >> 1] = Buffer.from('shorter')
    const known = new Set(before.map(({ hash }) => hash))
    let bytes = 0
    const after = await segmentsOf(recordsOf(entries, true), recordsOf === asItems)
    for (const one of after) bytes += one.framing.length + (known.has(one.hash) ? 0 : one.size)
    assert.ok(bytes < STATE_BYTES / 10, `${bytes} bytes`)
    const hinted = await segmentsOf(
      recordsOf(entries, true),
      recordsOf === asItems,
      CUTTING,
      before,
    )
    assert.equal(described(hinted), described(after), 'the earlier segments have changed the cuts')
  })

function described(segments: { hash: string; framing: Uint8Array }[]): string[] {
  return segments.map(({ hash, framing }) => `${hash} ${Buffer.from(framing).toString('hex')}`)
}

test('a stream that ends inside an expected segment is cut as without the earlier ones', async () => {
  const content = noise(SEED, 4e5)
  const before = await segmentsOf([content], false)
  for (let size = 1e5; size < 4e5; size += 23_456) {
    const records = [content.subarray(0, size)]
    assert.equal(
      described(await segmentsOf(records, false, CUTTING, before)),
      described(await segmentsOf(records, false)),
    )
  }
})

test('the sizes of segments depend on the seed', async () => {
  const sizes = async (seed: string) =>
    (await segmentsOf([noise(1, 3e5)], false, { ...CUTTING, seed })).map(({ size }) => size)
  assert.not.equal(await sizes('a'), await sizes('b'))
})

test('a cutting stays until the state has doubled or halved', () => {
  const before = cuttingFor(1e8, undefined, 'old')
  assert.equal(
    [4e7, 6e7, 19e7, 21e7].map((bytes) => cuttingFor(bytes, before, 'new').seed),
    ['new', 'old', 'old', 'new'],
  )
})

function clone() {
  const state = { isReleased: false, pieces: new SpillingPieces(made()) }
  function* made() {
    const buffer = Buffer.alloc(60_000)
    try {
      for (let at = 0; at < 100; at++) yield buffer.fill(at).subarray(at)
    } finally {
      state.isReleased = true
    }
  }
  return state
}

test('a spill releases the clone, leaves no file, and changes no piece', async () => {
  const state = clone()
  const directory = temporaryDirectory()
  for (let at = 0; at < 100; at++) {
    const piece = await state.pieces.next()
    if (at === 9) await state.pieces.spill(directory)
    assert.is(state.isReleased, at >= 9)
    assert.ok(piece && Buffer.alloc(60_000 - at, at).equals(piece))
  }
  assert.equal([await state.pieces.next(), readdirSync(directory)], [null, []])
  state.pieces.close()
})

test('a spill that fails releases the clone too, and fails the reader', async () => {
  const state = clone()
  await state.pieces.next()
  await state.pieces.spill(`${temporaryDirectory()}/absent`)
  assert.ok(state.isReleased)
  assert.match(await state.pieces.next().then(String, String), 'ENOENT')
})

test.run()
