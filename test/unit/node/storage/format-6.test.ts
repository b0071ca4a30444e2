/**
 * This build writes and reads the same rows, notes and files of assets as 0.6.0 did
 * (test/fixtures/v6). test/process/data/format-6.test.ts serves that directory from a real node.
 */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BACKUP_NOTES, isOutcome, isPlaces, isVerified } from '../../../../backup/schedule.ts'
import { StateReader } from '../../../../backup/state-reader.ts'
import { manifestIn } from '../../../../functions/bindings/asset-manifest.ts'
import { blobsPrefix, findBlob, idOfBlob } from '../../../../functions/store/blobs.ts'
import { noteStarted } from '../../../../functions/store/last-started.ts'
import type { FunctionRecord } from '../../../../functions/store/record.ts'
import type { Access } from '../../../../hosting/access.ts'
import { encodeConfigurationRecord } from '../../../../node/raft/configuration.ts'
import type { Catalog } from '../../../../node/state/catalog/catalog.ts'
import { decodeChange, decodeOutcomes } from '../../../../node/state/catalog/changes.ts'
import {
  fallbacksAfter,
  isRetained,
  objectsOf,
  retainedChunks,
} from '../../../../node/state/catalog/fallbacks.ts'
import { Copies } from '../../../../objects/chunks/copies.ts'
import { ACCESS_SETTINGS, callerPrefixOf } from '../../../../protocol/access-setting.ts'
import { ASSETS_BUCKET } from '../../../../protocol/app-storage.ts'
import { REVOKED_LINKS_NOTE, revokedLinkOf } from '../../../../protocol/notes.ts'
import { OBJECTS_CODE } from '../../../../protocol/objects.ts'
import { isPurge } from '../../../../protocol/purge.ts'
import { ASSETS, BUCKET, EARLIER_VERSION, REPLACED } from '../../../fixtures/v6/contents.ts'
import { filesIn } from '../../../support/backup-lab.ts'
import { FakeHost } from '../../objects/fake-host.ts'
import { checkKnown, chunksIn, openFixture, unusedIn } from './released-data.ts'

const { data, commands, expected, record, applied, checkState, replayChanges } =
  await openFixture(6)
const catalog = applied.changes?.catalog as Catalog
const notes = record?.access?.notes ?? {}
const snapshot = readFileSync(join(data, 'snapshots', `${filesIn(join(data, 'snapshots')).at(-1)}`))
const state = new StateReader(snapshot.length, async function* () {
  yield snapshot
})

/** Each fragment occurs only in the operations that use one addition of level 6. */
const ADDITIONS = [/"seen":\d/, /"fallback":\{"spared":\[\d/, /"staleReads":true/]
const FENCED =
  'completeUpload configureBucket copy createBucket delete deleteBucket describeMembers putBlob ' +
  'putInline putPart revive setAcl setPublicPrefix tag'

test('random changes that use all of level 6 have the recorded results and hashes', () => {
  const fenced = new Set<string>()
  const keeping = new Set<string>()
  const events = new Set<string>()
  let before: number[] = []
  for (const { machine, operation, result } of replayChanges()) {
    const change = operation[0] === OBJECTS_CODE ? decodeChange(operation, 6)?.head : undefined
    if (change === undefined || machine.catalog === null) continue
    const [outcome] = decodeOutcomes(result)
    const fallbacks = [...fallbacksAfter(machine.catalog)]
    const added = fallbacks.find(({ id }) => !before.includes(id))
    if (outcome === 'done' && 'seen' in change) fenced.add(change.type)
    if (added) keeping.add(added.position ? 'database' : change.type)
    if (fallbacks.length < before.length) events.add(`${change.type} ends a fallback`)
    if ('folder' in change) events.add(`folder ${outcome}`)
    before = fallbacks.map(({ id }) => id)
  }
  assert.is([...fenced].sort().join(' '), FENCED)
  assert.is([...keeping].sort().join(' '), 'completeUpload copy database putBlob revive')
  const wanted = ['delete ends a fallback', 'releaseFallbacks ends a fallback', 'folder done']
  for (const event of [...wanted, 'folder PreconditionFailed', 'folder overtaken'])
    assert.ok(events.has(event), event)
})

test('the snapshot and the log give the recorded hash, and level 6 admits every command', async () => {
  await checkState()
  const operations = commands.flatMap((one) => ('operation' in one ? one.operation : []))
  assert.equal(unusedIn(operations, ADDITIONS), [])
  assert.is(catalog.bucket(BUCKET)?.staleReads, true)
})

test("the fallback of the replaced file is read from the stand-by's disk, which must keep it", async () => {
  const [fallback, ...others] = fallbacksAfter(catalog)
  assert.ok(fallback)
  assert.equal([fallback.bucket, fallback.unit, others], [BUCKET, REPLACED, []])
  const object = objectsOf(catalog, fallback).get(REPLACED)
  assert.ok(object)
  assert.is(fallback.modifiedMs, object.modifiedMs)
  const chunks = retainedChunks(catalog, fallback, object)
  const standBy = chunksIn(join(data, '../stand-by'), catalog)
  assert.ok(EARLIER_VERSION.equals(await standBy.read(chunks)))
  for (const { name } of chunks)
    assert.equal([isRetained(catalog, name, 1), isRetained(catalog, name, 2)], [false, true])
  // A member asks before it deletes a file, because its catalog may have changed since it looked.
  const host = new FakeHost()
  host.read = async (look) => look(catalog)
  const names = chunks.map(({ name }) => name)
  for (const [self, deleted] of [
    [1, names],
    [2, []],
  ] as const) {
    host.cluster = { ...host.cluster, self }
    assert.equal(await new Copies(host).unknownTo(self, names), deleted)
  }
})

test("the site's photos are found among the files, and its page among the keys", async () => {
  const { contentOf } = chunksIn(data, catalog)
  const inFiles: string[] = []
  for (const [path, bytes] of Object.entries(ASSETS)) {
    const found = await findBlob('album', idOfBlob(bytes), {
      value: (key) => state.value('keys', key),
      async file(key) {
        inFiles.push(path)
        return contentOf(catalog.object(ASSETS_BUCKET, key)?.extents ?? [])
      },
    })
    assert.ok(found && bytes.equals(found), path)
  }
  assert.equal(inFiles, ['photos/large.jpg', 'photos/small.jpg'])
})

test("the site's manifest has the size and the type of each asset", async () => {
  const manifests = []
  for await (const { value } of state.items('keys', blobsPrefix('album')))
    if (Buffer.from(value).includes('/photos/large.jpg')) manifests.push(manifestIn(value))
  const { sizeBytes, contentType } = manifests[0]?.files['/photos/large.jpg'] ?? {}
  assert.equal([sizeBytes, contentType], [ASSETS['photos/large.jpg'].length, 'image/jpeg'])
})

test('a host notes a started version as the release did', async () => {
  const written: unknown[] = []
  const client = {
    get: async (key: string) => `${Buffer.from((await state.value('keys', key)) ?? [])}`,
    txn: async (request: unknown) => written.push(request),
  }
  for (const version of [1, 2]) {
    const started = { name: 'server', version, codeOf: 1 } as FunctionRecord
    await noteStarted({ client } as unknown as Access, started, 1)
    assert.is(written.length, version - 1, 'only a version that is not noted yet is written')
  }
})

test('each note and setting is read with all its fields, also those that the directory lacks', () => {
  const [place] = JSON.parse(notes[BACKUP_NOTES.places] ?? '[]')
  const readBack = { after: 'chunks/', atMs: 1, damaged: ['a path'] }
  const outcome = JSON.parse(notes[BACKUP_NOTES.outcome] ?? 'null')
  checkKnown('a place', place, (one) => isPlaces([one]))
  checkKnown('the outcome', outcome, isOutcome)
  checkKnown('damage', { ...outcome, readBack, lacksRoom: true, hasNewDamage: true }, isOutcome)
  checkKnown('a verification', { sinceMs: 1, damagedFiles: 1 }, isVerified)
  assert.is(BACKUP_NOTES.verified, 'backup verified')
  assert.is(notes[REVOKED_LINKS_NOTE], revokedLinkOf(expected.ticket))
  assert.is(record?.settings.access, 'strict')
  for (const setting of ['open', 'strict'] as const)
    assert.ok(ACCESS_SETTINGS.includes(setting), setting)
  assert.equal(['*', 'job'].map(callerPrefixOf), ['functions/.callers/', 'functions/.callers/job/'])
})

// A purge compacts the log, which the fixture has whole. So its note is written here.
test('the note of a purge empties the history', async () => {
  const { applied, entries } = await openFixture(6)
  const last = entries.at(-1)
  const history = applied.changes
  assert.ok(record?.access && last && history)
  const purge = { id: '0'.repeat(16), revision: history.revision, pending: [1, 2], entries: 0 }
  checkKnown('a purge', purge, isPurge)
  const access = { ...record.access, notes: { ...notes, purge: JSON.stringify(purge) } }
  const payload = encodeConfigurationRecord({ ...record, access })
  assert.ok(history.firstRevision < purge.revision)
  applied.apply({ index: last.index + 1, term: last.term, kind: 'configuration', payload })
  assert.is(history.firstRevision, purge.revision + 1)
})

test.run()
