/**
 * The object catalog in the key-value machine, against a plain model with random changes.
 * `CATALOG_SEEDS=200` runs more of them.
 */
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { listenToMarks } from '../../../base/pure/marks.ts'
import { GATEWAY_LIMITS } from '../../../node/gateway/limits.ts'
import { checkCommand } from '../../../node/gateway/requests/request-checks.ts'
import { FEATURE_LEVEL } from '../../../node/members/feature-level.ts'
import type { Catalog } from '../../../node/state/catalog/catalog.ts'
import {
  CHANGE_TYPES,
  type Change,
  decodeOutcomes,
  encodeChange,
  growthOfChange,
} from '../../../node/state/catalog/changes.ts'
import {
  type ListRequest,
  listObjects,
  listUploads,
  type Page,
} from '../../../node/state/catalog/listing.ts'
import {
  CHUNK_BYTES,
  chunkName,
  encodeChunk,
  KEYS,
  MARKS,
} from '../../../node/state/catalog/records.ts'
import { addTo } from '../../../node/state/catalog/rows.ts'
import { KvMachine } from '../../../node/state/kv/kv.ts'
import { Dice } from '../../../node/testing/dice.ts'
import {
  encodeCommand,
  encodeKvOperation,
  encodeMultiKeyOperation,
  MALFORMED_RESULT,
} from '../../../protocol/protocol.ts'
import { marksInCode } from '../../sim/marks-in-code.ts'
import { SESSION_KEY } from '../../support/session-key.ts'
import { rounds } from '../../support/short-run.ts'
import { bytesOf, byUtf8, CatalogModel, listingOf } from './catalog-model.ts'
import { FakeHost } from './fake-host.ts'
import { BUCKETS, drawChange, drawText, POINT_CHANGES } from './random-changes.ts'

const SEEDS = Number(
  process.env.CATALOG_SEEDS ?? rounds('seeds of the catalog model', { short: 5, long: 12 }),
)
const CHANGES = 600
const COMPARE_EVERY = 20
const ALL = Number.POSITIVE_INFINITY
const ID = 'a'.repeat(24)
const CREATE: Change = {
  type: 'createBucket',
  bucket: 'abc',
  store: ID,
  createdMs: 0,
  settings: {},
}
/**
 * A change that the quota always admits may add a row for a set of holders or a counter, or a
 * garbage row for each blob that it releases.
 */
const ADMITTED_BYTES_MAX = 150
/** Random changes reach these marks rarely or never, so each has a test of its own. */
const UPLOAD_ENDED = 'catalog: an upload ends with its bucket'
const GARBAGE_LEFT = 'catalog: garbage is left for the next change'

test.after.each(() => listenToMarks(null))

function restored(machine: KvMachine): KvMachine {
  const restorer = machine.restorer()
  for (const piece of machine.clone().pieces()) restorer.write(piece.slice())
  const copy = restorer.finish()
  copy.useLevel(FEATURE_LEVEL)
  return copy
}

function compareRows(catalog: Catalog, model: CatalogModel): void {
  for (const [name, bucket] of model.buckets) assert.equal(catalog.bucket(name), bucket)
  for (const { bucket, key, ...object } of model.objects) {
    const { upload: _, ...stored } = catalog.object(bucket, key) ?? {}
    assert.equal(stored, object)
  }
  for (const { bucket, key, id, parts, activeMs, attributes } of model.uploads) {
    assert.equal(catalog.upload(bucket, key, id), { createdMs: 0, activeMs, attributes })
    assert.equal(
      catalog.parts(id, 0, ALL).map(({ number, blob, size }) => [number, { blob, size }]),
      [...parts].sort(([a], [b]) => a - b),
    )
  }
  const partCount = model.uploads.reduce((sum, { parts }) => sum + parts.size, 0)
  assert.is([...catalog.table.scan(KEYS.parts(''))].length, partCount)
  assert.equal(
    catalog.chunks('', '', ALL),
    model.chunks.sort((a, b) => byUtf8(a.name, b.name)),
  )
  assert.equal(catalog.garbage('', ALL), model.garbage.sort())
  assert.equal(
    catalog.pendingBlobs().map(({ blob }) => blob),
    [...model.pending].sort(),
  )
  for (const [id, record] of model.members) assert.equal(catalog.member(id), record)
  for (const name of BUCKETS) {
    const parts = model.uploads.flatMap(({ bucket, id }) =>
      bucket === name ? catalog.parts(id, 0, ALL) : [],
    )
    assert.is(
      catalog.counter(KEYS.partUsage(name)).bytes,
      bytesOf(parts.filter((one) => one.isCounted)),
    )
  }
  for (const mark of MARKS) assert.equal(new Set(catalog.store?.[mark]), model.marks[mark])
}

function compareCounters(catalog: Catalog, model: CatalogModel): void {
  const counted = (sized: readonly { size: number }[]) => ({
    count: sized.length,
    bytes: bytesOf(sized),
  })
  assert.equal(
    catalog.buckets().map(({ name, objects, bytes }) => [name, { count: objects, bytes }]),
    [...model.buckets.keys()]
      .sort()
      .map((name) => [name, counted(model.objects.filter(({ bucket }) => bucket === name))]),
  )
  assert.is(catalog.counter(KEYS.buckets).count, model.buckets.size)
  assert.equal(catalog.counter(KEYS.usage('')), counted(model.objects))
  assert.equal(
    catalog.counter(KEYS.inline),
    counted(model.objects.filter(({ isInline }) => isInline)),
  )
  const { chunks } = model
  const sets = [...new Set(chunks.map(({ holders }) => `${holders}`))].sort()
  assert.equal(
    catalog.holderSets().map(({ holders, ...counter }) => [`${holders}`, counter]),
    sets.map((set) => [set, counted(chunks.filter(({ holders }) => `${holders}` === set))]),
  )
  const shared = [...model.blobs.keys()].sort().filter((blob) => model.referencesTo(blob) > 1)
  assert.equal(
    Array.from(catalog.table.scan(KEYS.shared('')), ({ key }) => [key, catalog.counter(key).count]),
    shared.map((blob) => [KEYS.shared(blob), model.referencesTo(blob) - 1]),
  )
}

/** Pages through a listing, and compares each page with its slice of the model's. */
function compareListing(
  list: (request: ListRequest, afterId?: string) => Page<unknown>,
  rows: Parameters<typeof listingOf>[0],
  dice: Dice,
): void {
  const request = {
    ...{
      bucket: dice.pick(BUCKETS),
      prefix: drawText(dice, 0, dice.below(3)),
      after: drawText(dice, 0, dice.below(4)),
    },
    ...{ delimiter: dice.pick(['', '/', '/', drawText(dice, 1, 2)]), limit: dice.between(1, 4) },
  }
  const left = listingOf(rows, request)
  for (let from: Page<unknown>['next'] = { key: request.after, id: '' }; from !== null;) {
    const { entries, prefixes, next } = list({ ...request, after: from.key }, from.id)
    const expected = left.splice(0, request.limit)
    assert.equal(
      { entries: entries.map(({ key, id }) => ({ key, id })), prefixes, next },
      {
        entries: expected.filter(({ id }) => id !== undefined),
        prefixes: expected.filter(({ id }) => id === undefined).map(({ key }) => key),
        next: left.length === 0 ? null : { id: '', ...expected.at(-1) },
      },
      JSON.stringify({ request, from }),
    )
    from = next
  }
}

/** Adds each pair of a change and an outcome to `seen`. */
function runSeed(seed: number, seen: Set<string>): void {
  const dice = new Dice(seed)
  const model = new CatalogModel()
  let { machine } = new FakeHost()
  // This one is never cloned or restored.
  const { machine: straight } = new FakeHost()
  let frozen = { clone: machine.clone(), hash: machine.hash() }
  for (let step = 1; step <= CHANGES; step++) {
    const change = drawChange(dice, model)
    const inline = new Uint8Array(change.type === 'putInline' ? change.content.size : 0).fill(step)
    const operation = encodeChange(change, inline)
    const where = `seed ${seed}, step ${step}: ${JSON.stringify(change)}`
    const hash = machine.hash()
    const bytes = machine.bytes
    const outcomes = decodeOutcomes(machine.apply(operation))
    straight.apply(operation)
    assert.equal(outcomes, model.apply(change, inline), where)
    for (const outcome of outcomes) seen.add(`${change.type} ${outcome}`).add(outcome)
    if (!outcomes.includes('done'))
      assert.is(machine.hash(), hash, `a refusal has written: ${where}`)
    assert.is(machine.growth(operation), growthOfChange(operation))
    assert.ok(
      machine.bytes - bytes <= (growthOfChange(operation) || ADMITTED_BYTES_MAX),
      `growth: ${where}`,
    )
    if (step % COMPARE_EVERY !== 0) continue

    assert.is(frozen.clone.hash(), frozen.hash, 'a clone has changed with its original')
    assert.is(restored(frozen.clone).hash(), frozen.hash)
    machine = dice.pick([restored(machine), machine.clone(), machine])
    assert.equal([machine.hash(), machine.bytes], [straight.hash(), straight.bytes], where)
    frozen = { clone: machine.clone(), hash: machine.hash() }
    const catalog = machine.catalog as Catalog
    compareRows(catalog, model)
    compareCounters(catalog, model)
    for (let left = 8; left > 0; left--) {
      compareListing((request) => listObjects(catalog, request), model.objects, dice)
      compareListing((request, id) => listUploads(catalog, request, id), model.uploads, dice)
    }
  }
}

test('random changes have the outcomes, rows, counters and listings of the model, also in a clone and after a snapshot', () => {
  const seen = new Set<string>()
  listenToMarks((name) => seen.add(name))
  for (let seed = 1; seed <= SEEDS; seed++) runSeed(seed, seen)
  const marks = marksInCode(fileURLToPath(new URL('../../../node/state/catalog', import.meta.url)))
  const wanted = [
    ...marks.filter((name) => name !== GARBAGE_LEFT && name !== UPLOAD_ENDED),
    ...CHANGE_TYPES.filter((type) => !POINT_CHANGES.some((one) => one === type)).map(
      (type) => `${type} done`,
    ),
    ...['putBlob', 'putPart', 'copy', 'setHolders', 'abortUpload'].map(
      (type) => `${type} outdated`,
    ),
    ...['putInline', 'putBlob', 'copy', 'delete'].map((type) => `${type} PreconditionFailed`),
    ...[
      'NoSuchBucket',
      'NoSuchKey',
      'NoSuchUpload',
      'BucketNotEmpty',
      'InvalidPart',
      'share-full',
      'last-copy',
    ],
  ]
  assert.equal(
    wanted.filter((one) => !seen.has(one)),
    [],
  )
})

test('keys are listed in the order of their UTF-8 bytes', () => {
  const host = new FakeHost()
  const keys = ['007', '7', 'a/../b', 'a//b', 'a/b', 'é', '\ufffd', '😀']
  const content = { size: 0, etag: '', modifiedMs: 0 }
  host.change(CREATE)
  for (const key of keys.toSorted().reverse())
    host.change({
      type: 'putInline',
      bucket: 'abc',
      key,
      content,
      condition: {},
      attributes: { headers: [] },
      shareBytes: 0,
    })
  const { entries } = listObjects(host.catalog, {
    bucket: 'abc',
    prefix: '',
    delimiter: '',
    after: '',
    limit: 10,
  })
  assert.equal(
    entries.map(({ key }) => key),
    keys,
  )
})

test('a blob with more chunks than one change frees stays garbage until the last is gone', () => {
  const host = new FakeHost()
  const chunks = Array.from({ length: 3000 }, (_, at) => ({ crc: 0, holders: [at] }))
  const content = { size: chunks.length * CHUNK_BYTES, etag: '', modifiedMs: 0 }
  const path = { bucket: 'abc', key: 'k', condition: {} }
  const put: Change = {
    type: 'putBlob',
    ...path,
    content,
    attributes: { headers: [] },
    blob: { id: ID, chunks },
  }
  host.change(CREATE)
  host.change({ type: 'beginBlob', blob: ID, writer: 1 })
  const { bytes } = host.machine
  host.change(put)
  assert.ok(host.machine.bytes - bytes <= growthOfChange(encodeChange(put)))
  host.change({ type: 'delete', bucket: 'abc', objects: [{ key: 'k', condition: {} }] })
  const marks: string[] = []
  listenToMarks((name) => marks.push(name))
  host.change({ type: 'freeBlobs', blobs: [ID] })
  assert.ok(marks.includes(GARBAGE_LEFT))
  assert.equal(
    [host.catalog.garbage('', ALL), host.catalog.chunks('', '', ALL).length],
    [[ID], 3000 - 2048],
  )
  host.change({ type: 'freeBlobs', blobs: [ID] })
  assert.equal([host.catalog.garbage('', ALL), host.catalog.holderSets()], [[], []])
})

test('an upload ends with its bucket, and its parts become garbage', () => {
  const host = new FakeHost()
  const path = { bucket: 'abc', key: 'k', upload: ID }
  const summary = { createdMs: 0, activeMs: 0 }
  const attributes = { headers: [] }
  const content = { size: 1, etag: '', modifiedMs: 0 }
  const blob = { id: ID, chunks: [{ crc: 0, holders: [1] }] }
  host.change(CREATE)
  host.change({ type: 'createUpload', ...path, summary, attributes })
  host.change({ type: 'beginBlob', blob: ID, writer: 1 })
  host.change({ type: 'putPart', ...path, number: 1, content, blob })
  const marks: string[] = []
  listenToMarks((name) => marks.push(name))
  host.change({ type: 'deleteBucket', bucket: 'abc' })
  assert.ok(marks.includes(UPLOAD_ENDED))
  const { catalog } = host
  assert.equal([catalog.upload('abc', 'k', ID), catalog.part(ID, 1)], [null, null])
  assert.equal(catalog.garbage('', ALL), [ID])
})

test('a counter that would contradict itself stops the node', () => {
  const { catalog } = new FakeHost()
  addTo(catalog, KEYS.inline, 1, 5)
  assert.throws(() => addTo(catalog, KEYS.inline, -2, -5), /never negative/)
  assert.throws(() => addTo(catalog, KEYS.inline, 0, -6), /never negative/)
  assert.throws(() => addTo(catalog, KEYS.inline, -1, -4), /at zero has no bytes/)
  assert.is(addTo(catalog, KEYS.inline, -1, -5), 0)
})

test('a chunk with repeated or uncounted holders, or of a pending blob, stops the node', () => {
  const name = chunkName(ID, 0)
  const move: Change = { type: 'setHolders', chunk: name, version: 0, holders: [] }
  const put: Change = {
    type: 'putBlob',
    ...{ bucket: 'abc', key: 'k', condition: {}, attributes: { headers: [] } },
    content: { size: 1, etag: '', modifiedMs: 0 },
    blob: { id: ID, chunks: [{ crc: 0, holders: [1] }] },
  }
  for (const [holders, change, why] of [
    [[1, 1], move, /distinct and ascending/],
    [[1, 2], move, /never negative/],
    [[1, 2], put, /one set of holders/],
  ] as const) {
    const host = new FakeHost()
    host.change(CREATE)
    host.change({ type: 'beginBlob', blob: ID, writer: 1 })
    const damaged = encodeChunk({ name, size: 1, crc: 0, version: 0, holders })
    host.catalog.table.set(KEYS.chunk(name), damaged)
    assert.throws(() => host.change(change), why)
  }
})

test('a restore holds collection until it is resumed', () => {
  const host = new FakeHost()
  host.change(CREATE)
  assert.is(host.catalog.store?.isHeld, false)
  host.machine.skip(1000)
  assert.is(restored(host.machine).catalog?.store?.isHeld, true)
  host.change({ type: 'resumeCollection' })
  assert.is(host.catalog.store?.isHeld, false)
})

test('below feature level 3 a change is malformed, and writes nothing', () => {
  for (const level of [1, 2]) {
    const machine = new KvMachine()
    machine.useLevel(level)
    assert.is(machine.levelOf(encodeChange(CREATE)), 3)
    assert.equal(machine.apply(encodeChange(CREATE)), MALFORMED_RESULT)
    assert.equal(
      [machine.catalog, machine.bytes, machine.hash()],
      [null, 0, new KvMachine().hash()],
    )
  }
})

test('the gateway refuses a change from a client', () => {
  const numbers = { session: 1, sequence: 1, firstOutstanding: 1, sessionKey: SESSION_KEY }
  const codeOf = (operation: Uint8Array): string | null => {
    const checked = checkCommand(
      encodeCommand({ kind: 'operation', ...numbers, operation }),
      GATEWAY_LIMITS,
    )
    return 'code' in checked ? checked.code : null
  }
  const key = Uint8Array.of(1)
  assert.is(
    codeOf(encodeKvOperation({ type: 'put', key, value: key, condition: { type: 'none' } })),
    null,
  )
  assert.is(codeOf(encodeChange(CREATE)), 'bad-request')
})

test('deleting all keys leaves the catalog alone', () => {
  const host = new FakeHost()
  host.change(CREATE)
  const key = Buffer.from(KEYS.bucket('abc'))
  host.machine.apply(
    encodeKvOperation({ type: 'put', key, value: key, condition: { type: 'none' } }),
  )
  assert.is(host.machine.size, 1)
  host.machine.apply(
    encodeMultiKeyOperation({ type: 'deleteRange', from: Uint8Array.of(0), to: null }),
  )
  assert.equal([host.machine.size, host.catalog.bucket('abc')], [0, { createdMs: 0 }])
})

test.run()
