// long
/**
 * What a scheduled run costs on its target, and what its savings must not cost. The node and the
 * runs are production code in this process.
 */
import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { runScheduled } from '../../../backup/in-node/scheduled-run.ts'
import { readBack } from '../../../backup/read-back.ts'
import { copiesOf, PATHS, Repository } from '../../../backup/repository.ts'
import { BackupRun } from '../../../backup/run.ts'
import type { Outcome, Schedule } from '../../../backup/schedule.ts'
import { FolderTarget } from '../../../backup/targets/folder.ts'
import { administer, type Client } from '../../../client/client.ts'
import { BackupLab } from '../../support/backup-lab.ts'
import { HIDDEN_DAMAGES } from '../../support/damages.ts'

const MIB = 2 ** 20
const STATE_MIB = 40

let lab: BackupLab
let db: Client
let repository: Repository
let ticks = 0
const counts = { listings: 0, segmentBytes: 0 }
const { list, read } = FolderTarget.prototype

test.before(async () => {
  lab = await BackupLab.start({ restorePoints: 'off' })
  db = await lab.node.client()
  const newOwner = `${lab.node.status().clusterId}`
  repository = await Repository.open({ location: lab.folder, key: null }, { newOwner })
  await administer(db, 'buckets.create', { bucket: 'photos' })
  for (let at = 0; at < 5; at++) await db.files.put('photos', `${at}`, randomBytes(20_000))
  for (let at = 0; at < STATE_MIB; at++) await db.put(`key/${at}`, randomBytes(MIB))
  FolderTarget.prototype.list = function (folder) {
    if (folder === 'chunks/') counts.listings++
    return list.call(this, folder)
  }
  FolderTarget.prototype.read = async function (path) {
    const bytes = await read.call(this, path)
    if (path.startsWith('segments/')) counts.segmentBytes += bytes?.length ?? 0
    return bytes
  }
  await night()
})
test.after(() => lab.node.stop())

async function night() {
  const clusterId = `${lab.node.status().clusterId}`
  const schedule = { location: lab.folder, key: null, cron: '0 3 * * *', keep: '1s:1s', clusterId }
  Object.assign(counts, { listings: 0, segmentBytes: 0 })
  const before = { nextMs: ++ticks } as Outcome
  const result = await runScheduled(db, schedule as Schedule, before, db.closed)
  assert.equal([result.failure, result.readFailure, result.pruneFailure].filter(Boolean), [])
  return { ...counts, backup: result.made as NonNullable<typeof result.made> }
}

/** Runs without the read-back, and returns whether the new backup is whole. */
async function isWholeAfterRun(): Promise<boolean> {
  const backup = await new BackupRun(db, repository, { stop: db.closed, readsShare: true }).run()
  return Array.isArray(await repository.stateOf(backup).blobs().catch(String))
}

async function middleSegment(): Promise<string[]> {
  const [newest] = await repository.backups((await repository.names()).slice(-1))
  const segments = await repository.segmentsOf(newest as NonNullable<typeof newest>)
  return copiesOf(PATHS.segment(`${segments[segments.length >> 1]?.id}`)).map((path) =>
    join(lab.folder, path),
  )
}

test('a night with nothing new lists the chunks once, and reads a share back', async () => {
  const { listings, segmentBytes } = await night()
  assert.is(listings, 1)
  // The run and the read-back each read up to about 32 MiB, of twice the state.
  assert.ok(segmentBytes < 70 * MIB, `${segmentBytes}`)
  await db.files.put('photos', 'new', randomBytes(20_000))
  assert.is((await night()).listings, 3)
})

test('a run writes a segment again that has lost one file, and whose other is damaged', async () => {
  for (const damage of Object.values(HIDDEN_DAMAGES)) {
    const [twin = '', first = ''] = await middleSegment()
    rmSync(twin)
    damage(first)
    assert.ok(await isWholeAfterRun())
  }
})

for (const [name, damage] of Object.entries(HIDDEN_DAMAGES))
  test(`three runs read each segment, and repair one whose files are both damaged: ${name}`, async () => {
    for (const path of await middleSegment()) damage(path)
    for (const _ of [1, 2]) await isWholeAfterRun()
    assert.ok(await isWholeAfterRun())
  })

test('a listing stands in only while it is recent, and no backup has come or gone', async () => {
  const names = await repository.names()
  const listing = { files: new Map([['chunks/00/gone', 1]]), names, atMs: performance.now() }
  const isUsed = async (change: object) =>
    (await repository.filesAfter({ ...listing, ...change })).has('chunks/00/gone')
  assert.ok(await isUsed({}))
  assert.not(await isUsed({ names: names.slice(1) }))
  assert.not(await isUsed({ atMs: performance.now() - 601_000 }))
})

test('a file that a prune has removed since the listing is no damage', async () => {
  const files = new Map([[PATHS.segment('ab'.repeat(12)), 4096]])
  const listing = { files, names: await repository.names(), atMs: performance.now() }
  const reading = { before: undefined, listing, bytesPerSecond: undefined, signal: db.closed }
  assert.equal((await readBack(db, repository, reading)).damaged, [])
})

test('a backup of which the read-back misses a chunk displaces no whole one', async () => {
  const { backup: whole } = await night()
  await db.files.put('photos', 'vanishing', randomBytes(20_000))
  const { write } = FolderTarget.prototype
  let chunk = ''
  FolderTarget.prototype.write = function (path, ...rest) {
    if (path.startsWith('chunks/')) chunk = path
    if (path.startsWith('backups/')) rmSync(join(lab.folder, chunk))
    return write.call(this, path, ...rest)
  }
  await night().finally(() => Object.assign(FolderTarget.prototype, { write }))
  assert.ok((await repository.names()).includes(whole.name))
})

test.run()
