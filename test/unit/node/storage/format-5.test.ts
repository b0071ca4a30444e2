/**
 * This build writes and reads the same rows, notes, packs and segments as 0.5.0 did
 * (test/fixtures/v5). test/process/data/format-5.test.ts serves that directory from a real node.
 */
import { createHash } from 'node:crypto'
import { basename } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BACKUP_NOTES, isOutcome, isSchedule, isUsedTarget } from '../../../../backup/schedule.ts'
import { objectsIn, StateReader } from '../../../../backup/state-reader.ts'
import { isMember } from '../../../../node/raft/configuration.ts'
import type { Catalog } from '../../../../node/state/catalog/catalog.ts'
import { decodeOutcomes } from '../../../../node/state/catalog/changes.ts'
import { chunksOfExtent } from '../../../../node/state/catalog/records.ts'
import { decodeTimeEntry, encodeLogTime } from '../../../../node/state/log-clock.ts'
import {
  BLOCK_BYTES,
  checkedIndex,
  decodeEntries,
  encodeIndex,
  encodeRecord,
  scanPack,
} from '../../../../objects/packs/format.ts'
import * as segments from '../../../../objects/segments/segment-index.ts'
import { isDomain } from '../../../../protocol/domains.ts'
import { DRILL_NOTE, FORMER_LAYOUT_NOTE } from '../../../../protocol/notes.ts'
import { OBJECTS_CODE } from '../../../../protocol/objects.ts'
import {
  BUCKET,
  bodyOf,
  FILES,
  KEPT,
  LARGE_VALUE,
  ONE_COPY,
} from '../../../fixtures/v5/contents.ts'
import { checkKnown, chunksIn, openFixture, unusedIn } from './released-data.ts'

const { data, entries, commands, record, applied, checkState, replayChanges } = await openFixture(5)
const catalog = applied.changes?.catalog as Catalog
const { files, contentOf } = chunksIn(data, catalog)
const packs = [...files].filter(([path]) => path.includes('/packs/'))

/** Each fragment occurs only in the operations that use one addition of level 5. */
const ADDITIONS = [
  /"putInline".*"absorbs":\[\{/,
  /"spares":\["/,
  /"storeSegment"/,
  /"shareSegments".*"blobs":\["/,
  /"snapshotBytes"/,
  /"roaming":true/,
]

test('random changes that use all of level 5 have the recorded results and hashes', () => {
  const done = Array.from(replayChanges())
    .filter(
      ({ operation, result }) =>
        operation[0] !== OBJECTS_CODE || decodeOutcomes(result)[0] === 'done',
    )
    .map(({ operation }) => operation)
  assert.equal(unusedIn(done, [...ADDITIONS, /"putBlob".*"absorbs":\[\{/]), [])
})

test('the snapshot and the log give the recorded hash, and level 5 admits every command', async () => {
  await checkState()
  const operations = commands.flatMap((one) => ('operation' in one ? one.operation : []))
  assert.equal(unusedIn(operations, ADDITIONS), [])
})

test('time entries with unlogged renewals are written as the release did', () => {
  const unlogged = entries.flatMap(({ kind, payload }) => {
    const time = kind === 'time' ? decodeTimeEntry(payload, 5) : null
    if (time === null) return []
    assert.ok(Buffer.from(payload).equals(encodeLogTime(time.timeMs, time.outageMs, time.unlogged)))
    return time.unlogged ?? []
  })
  assert.ok(unlogged.some(({ renewals }) => renewals.length > 1))
  assert.ok(unlogged.some(({ completeMs }) => completeMs !== null))
})

test('each file is read from the packs, and has the holders that it was acknowledged with', async () => {
  for (const [key, body] of FILES) {
    const { inline = [], extents = [] } = catalog.object(BUCKET, key) ?? {}
    assert.ok(body.equals(Buffer.concat([Buffer.from(inline), await contentOf(extents)])), key)
    for (const { name } of extents.flatMap(chunksOfExtent))
      assert.equal(
        [...(catalog.chunk(name)?.holders ?? [])].sort(),
        key === ONE_COPY ? [1] : [1, 2],
        key,
      )
  }
})

// A reader that misreads an index scans the pack instead, so only this test would notice that.
test('the closed and the open pack, each with an erased record, are written as the release did', () => {
  const kinds = packs.map(([path, bytes]) => {
    const id = basename(path)
    const { records, debris } = scanPack(id, bytes)
    const checked = checkedIndex(id, bytes)
    const index = checked && decodeEntries(checked)
    assert.equal(debris, [])
    const written = Buffer.alloc(bytes.length)
    let end = 0
    let hasGap = false
    for (const { block, bytes: content, ...chunk } of records) {
      const encoded = Buffer.concat(encodeRecord(id, block, { ...chunk, pieces: [content] }))
      written.set(encoded, block * BLOCK_BYTES)
      hasGap ||= end > 0 && end < block * BLOCK_BYTES
      end = block * BLOCK_BYTES + encoded.length
    }
    if (index !== null) {
      assert.equal(
        index,
        records.map(({ name, block, size }) => ({ name, block, size })),
      )
      written.set(encodeIndex(id, index))
    }
    assert.ok(written.equals(bytes), `the pack ${id} must be written as the release wrote it`)
    assert.ok(hasGap, `the pack ${id} must have an erased record`)
    return index === null ? 'open' : 'closed'
  })
  assert.equal(kinds.sort(), ['closed', 'open'])
})

test('the segments of each point are a snapshot, whose files are still there', async () => {
  const ids: string[] = []
  for (const { blob, stored } of catalog.points()) {
    const bytes = await contentOf([{ blob, size: stored?.size ?? 0 }])
    const index = segments.decodeIndex(bytes)
    assert.ok(bytes.equals(segments.encodeIndex(index)))
    ids.push(...index.segments.map(({ id }) => id))
    const state = new StateReader(stored?.snapshotBytes ?? 0, async function* () {
      for (const segment of index.segments) {
        const content = await contentOf([{ blob: segment.id, size: segment.size }])
        assert.is(createHash('sha256').update(content).digest('hex'), segment.hash)
        yield segments.framed(segment, content)
      }
    })
    // This reads the snapshot to its end, with all its checksums.
    await state.blobs()
    assert.is(`${Buffer.from((await state.value('keys', 'own/large')) ?? [])}`, LARGE_VALUE)
    const kept: Buffer[] = []
    for await (const [, { extents }] of objectsIn(state, { bucket: BUCKET, key: 'kept/' }))
      kept.push(await contentOf(extents))
    assert.ok(Buffer.concat(kept).equals(Buffer.concat(KEPT.map(bodyOf))))
  }
  assert.ok(new Set(ids).size < ids.length, 'the points must share a segment')
})

test('each note and member is read with all its fields, also those that the directory lacks', () => {
  const noteOf = (name: string) => JSON.parse(record?.access?.notes?.[name] ?? 'null')
  const failures = { pruneFailure: 'a failure', readFailure: 'a failure' }
  const domain = {
    ...{ kind: 'app', to: 'site', challenge: 'dns' },
    certificate: { cert: 'a certificate', key: 'a key', renewAtMs: 1 },
    failure: { text: 'a failure', atMs: 1, count: 1, waitMs: 1 },
  }
  const laptop = record?.configuration.members.find(({ name }) => name === 'n3') ?? {}
  checkKnown('the schedule', noteOf(BACKUP_NOTES.schedule), isSchedule)
  checkKnown('the outcome', { ...noteOf(BACKUP_NOTES.outcome), ...failures }, isOutcome)
  checkKnown('a target', noteOf(BACKUP_NOTES.targets)[0], isUsedTarget)
  checkKnown('a domain', domain, isDomain)
  checkKnown('a member', laptop, isMember)
  assert.ok('isOftenAway' in laptop)
  assert.equal([DRILL_NOTE, FORMER_LAYOUT_NOTE], ['drill', 'former layout'])
})

test.run()
