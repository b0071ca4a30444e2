/** The library's calls for undo. The commands' tests cover what an undo restores. */
import { randomBytes } from 'node:crypto'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type UndoOptions, undoApp, undoFiles, undoKeys } from '../../../backup/undo/calls.ts'
import type { Client } from '../../../client/client.ts'
import { BackupLab } from '../../support/backup-lab.ts'

const PHOTO = randomBytes(700_000)
let lab: BackupLab
let db: Client

function outcomeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'done',
    ({ code, name, maybeApplied }) => `${code ?? name}${maybeApplied ? '?' : ''}`,
  )
}

test.before(async () => {
  lab = await BackupLab.start()
  db = await lab.node.client()
  await lab.raft('bucket create photos')
  await db.files.put('photos', 'a', PHOTO)
  await db.put('config/a', 'old')
  await lab.raft('points take')
})
test.after(() => lab.node.stop())

test('the preview is that of the command, and the confirmed undo does nothing else', async () => {
  await db.files.delete('photos', 'a')
  const preview = () => undoFiles(db, 'photos', { at: 1, dryRun: true })
  const { plan, planId: _, warnings: __, ...summary } = await preview()
  const line = 'undo files photos --at 1 --dry-run'
  assert.equal(summary, JSON.parse(await lab.raft(`${line} --json`)))
  assert.is(`${plan.join('\n')}\nNothing was changed.\n`, await lab.raft(line))
  // The second write changes no count, only a version.
  for (const text of ['new', 'newer']) {
    const ifPlan = (await preview()).planId
    await db.files.put('photos', 'b', text)
    assert.is(await outcomeOf(undoFiles(db, 'photos', { at: 1, ifPlan })), 'compare-failed')
    assert.is(await db.files.stat('photos', 'a'), null)
  }
  const done = await undoFiles(db, 'photos', { at: 1, ifPlan: (await preview()).planId })
  assert.equal([done.added, done.removed, typeof done.pointBefore], [1, 1, 'number'])
  assert.is((await db.files.stat('photos', 'a'))?.size, PHOTO.length)
})

test('a file returns from a backup', async () => {
  await lab.raft('backup init T')
  await lab.raft('backup run T')
  const from = { target: lab.folder, key: null }
  assert.is((await undoFiles(db, 'photos', { from, to: 'copy', at: new Date() })).backup, 1)
  assert.equal(await db.files.stat('copy', 'a'), await db.files.stat('photos', 'a'))
})

test('a signal or a wrong option leaves the keys', async () => {
  await db.put('config/a', 'new')
  const stop = new AbortController()
  const stopping = { signal: stop.signal, onProgress: () => stop.abort() }
  assert.is(await outcomeOf(undoKeys(db, 'config/', stopping)), 'aborted')
  for (const wrong of [{ dryrun: true }, { at: '2h' }, { at: new Date('x') }, { from: 'backup' }])
    assert.is(await outcomeOf(undoKeys(db, 'config/', wrong as UndoOptions)), 'TypeError')
  assert.is(await outcomeOf(undoApp(db, 'shop', { at: 1 })), 'not-found')
  assert.is(await db.get('config/a'), 'new')
  await undoKeys(db, 'config/')
  assert.is(await db.get('config/a'), 'old')
})

test.run()
