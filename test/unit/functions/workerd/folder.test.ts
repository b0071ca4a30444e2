/**
 * The guard of working files and the sweep of the cache, on files that the test writes as workerd
 * does.
 */
import fs, { mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { sweepCache } from '../../../../functions/workerd/folder/cache-sweep.ts'
import { FileGuard } from '../../../../functions/workerd/folder/file-guard.ts'
import { WorkFolder } from '../../../../functions/workerd/folder/work-folder.ts'

const ID = 'a'.repeat(64)
const parent = mkdtempSync(join(tmpdir(), 'rp2p-'))
test.after(() => rmSync(parent, { recursive: true }))

/** Returns whether a write is stopped after `act` has changed an open database. */
async function isLostAfter(act: (database: string, guard: FileGuard) => unknown): Promise<boolean> {
  const { path } = new WorkFolder(parent)
  const database = join(path, 'objects/class-A', `${ID}.sqlite`)
  mkdirSync(join(database, '..'))
  for (const end of ['', '-wal']) writeFileSync(database + end, Buffer.alloc(4096))
  const lost: string[] = []
  const guard = new FileGuard((one) => lost.push(one))
  guard.watch(path)
  await act(database, guard)
  await guard.confirm(ID)
  guard.close()
  return lost.includes(database)
}

function removeBoth(database: string): void {
  for (const end of ['-wal', '']) rmSync(database + end)
}

test('a database that is deleted after its WAL is lost', async () => {
  assert.ok(await isLostAfter(removeBoth))
})

test('a takeover and deleteAll() lose nothing', async () => {
  const takeOver = (database: string, guard: FileGuard) => {
    guard.claimed(ID)
    removeBoth(database)
  }
  const reset = (database: string) => {
    writeFileSync(`${database}.new`, '')
    removeBoth(database)
    renameSync(`${database}.new`, database)
  }
  assert.equal([await isLostAfter(takeOver), await isLostAfter(reset)], [false, false])
})

/** Like `isLostAfter`, but the guard gets only the events that `act` reports. */
function isLostAfterEvents(act: (database: string, report: (end: string) => void) => unknown) {
  const { watch } = fs
  let report: (end: string) => void
  fs.watch = ((folder: string, listener: fs.WatchListener<string>) => {
    if (folder.endsWith('class-A')) report = (end) => listener('rename', `${ID}.sqlite${end}`)
    return watch(folder)
  }) as typeof watch
  syncBuiltinESMExports()
  return isLostAfter(async (database) => {
    fs.watch = watch
    syncBuiltinESMExports()
    await act(database, report)
  })
}

/** The last change of the WAL is then too old to be a step of `deleteAll()`. */
const untilSettled = () => sleep(1100)

test('deleteAll() loses nothing if the new database has no event, as on Bun', async () => {
  const isLost = await isLostAfterEvents(async (database, report) => {
    await untilSettled()
    removeBoth(database)
    for (const end of ['-wal', '']) report(end)
    writeFileSync(database, '')
  })
  assert.not(isLost)
})

test('deleteAll() loses nothing if the database is reported before its WAL, as on Deno', async () => {
  const resetTo = (ends: string[]) =>
    isLostAfterEvents(async (database, report) => {
      await untilSettled()
      removeBoth(database)
      for (const end of ends) writeFileSync(database + end, '')
      for (const end of ['', '-wal', '', ...ends]) report(end)
    })
  assert.equal(await Promise.all([[''], ['', '-wal']].map(resetTo)), [false, false])
})

test('a deleted database is lost even if a new one is there before the event', async () => {
  const replace = (isClosed: boolean) =>
    isLostAfterEvents(async (database, report) => {
      if (isClosed) rmSync(`${database}-wal`)
      report('-wal')
      await untilSettled()
      rmSync(database)
      for (const end of ['', '-wal']) writeFileSync(database + end, '')
      for (const end of ['', '', '-wal']) report(end)
    })
  assert.equal(await Promise.all([false, true].map(replace)), [true, true])
})

/** Returns the files that are reported after `act` has changed a closed object with a facet. */
async function lostOfClosed(act: (start: string, guard: FileGuard) => unknown): Promise<string[]> {
  const { path } = new WorkFolder(parent)
  const start = join(path, 'objects/class-A', ID)
  mkdirSync(join(start, '..'))
  const lost = new Set<string>()
  const guard = new FileGuard((one) => lost.add(one.slice(start.length)))
  guard.watch(path)
  for (const end of ['.facets', '.1.sqlite', '.sqlite', '.sqlite-wal'])
    writeFileSync(start + end, Buffer.alloc(8192))
  await sleep(100)
  rmSync(`${start}.sqlite-wal`)
  await sleep(100).then(untilSettled)
  await act(start, guard)
  await sleep(100)
  await guard.confirm(ID)
  guard.close()
  return [...lost]
}

test('a file of a facet is lost if it goes, and a closed database if it is overwritten', async () => {
  const ends = ['.facets', '.1.sqlite']
  const removed = ends.map((end) => lostOfClosed((start) => rmSync(start + end)))
  const emptied = ['.sqlite', '.1.sqlite'].map((end) =>
    lostOfClosed((start) => writeFileSync(start + end, '')),
  )
  assert.equal((await Promise.all([...removed, ...emptied])).flat(), [
    ...ends,
    '.sqlite',
    '.1.sqlite',
  ])
})

test('a facet that the instance deletes, or a takeover replaces, is not lost', async () => {
  const acts: Parameters<typeof lostOfClosed>[0][] = [
    (start, guard) => [guard.deletesFacets(), rmSync(`${start}.1.sqlite`)],
    (start, guard) => [rmSync(`${start}.1.sqlite`), setTimeout(() => guard.deletesFacets(), 50)],
    (start, guard) => [guard.deletesFacets(), writeFileSync(`${start}.1.sqlite`, 'clone')],
    (start, guard) => [guard.claimed(ID), rmSync(`${start}.1.sqlite`), rmSync(`${start}.facets`)],
  ]
  assert.equal((await Promise.all(acts.map(lostOfClosed))).flat(), [])
})

test('beyond its limit, the cache loses the entries that expire first', async () => {
  const root = join(new WorkFolder(parent).path, 'cache')
  mkdirSync(join(root, 'default'))
  for (const [name, hours] of Object.entries({ a: 3, b: 1, c: -1, d: 2, '.draft': -1 })) {
    writeFileSync(
      join(root, 'default', name),
      `${Date.now() + hours * 3_600_000}\r\n`.padEnd(100_000),
    )
  }
  await sweepCache(root)
  assert.equal(readdirSync(join(root, 'default')), ['.draft', 'a', 'b', 'd'])
  await sweepCache(root, 250_000)
  assert.equal(readdirSync(join(root, 'default')), ['.draft', 'a', 'd'])
})

test.run()
