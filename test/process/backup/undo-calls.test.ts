/** The library's calls for undo. The commands' tests cover what an undo restores. */

import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type UndoOptions, undoApp, undoFiles, undoKeys } from '../../../backup/undo/calls.ts'
import type { Client } from '../../../client/client.ts'
import { Apps } from '../../../functions/deploy/apps.ts'
import { BackupLab } from '../../support/backup-lab.ts'
import { cleanUp, raft } from '../../support/process/harness.ts'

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
test.after(() => lab.node.stop().then(cleanUp))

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

test('an exact undo leaves the names that begin with the given one', async () => {
  const write = async (text: string, ...names: string[]) => {
    for (const name of names)
      await Promise.all([db.put(name, text), db.files.put('photos', name, text)])
  }
  const read = async (name: string) => [
    await db.get(name),
    (await db.files.stat('photos', name))?.size,
  ]
  await write('old', 'x.jpg', 'x.jpg.xmp')
  const { id } = JSON.parse(await lab.raft('points take --json'))
  await write('newer', 'x.jpg', 'x.jpg.xmp', 'x.jpg.bak')
  await undoKeys(db, 'x.jpg', { at: id, exact: true })
  await lab.raft(`undo files photos/x.jpg --exact --at ${id} --yes`)
  assert.equal(await Promise.all(['x.jpg', 'x.jpg.xmp', 'x.jpg.bak'].map(read)), [
    ['old', 3],
    ['newer', 5],
    ['newer', 5],
  ])
  await undoFiles(db, 'photos/x.jpg', { at: id, exact: true, to: 'photos/x' })
  assert.equal([(await read('x'))[1], (await read('x.jpg'))[1]], [3, 3])
  assert.is(await outcomeOf(undoFiles(db, 'photos', { at: id, exact: true })), 'usage')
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
  await undoKeys(db, 'config/', { at: 1 })
  assert.is(await db.get('config/a'), 'old')
})

test('an app goes back unless it was deployed since the preview, and an abort is finished', async () => {
  const deploy = (word: string): Promise<unknown> => {
    writeFileSync(`${lab.folder}.js`, `export default { fetch: () => new Response('${word}') }`)
    return raft(['deploy', 'blog', `${lab.folder}.js`, '--data', lab.data])
  }
  await deploy('one')
  for (const key of ['0', 'a']) await db.put(`apps/blog/${key}`, 'old')
  const { id: at } = JSON.parse(await lab.raft('points take --json'))
  await db.put('apps/blog/a', 'new')
  const { planId: ifPlan } = await undoApp(db, 'blog', { at, dryRun: true })
  await deploy('two')
  assert.is(await outcomeOf(undoApp(db, 'blog', { at, ifPlan })), 'compare-failed')
  const stop = new AbortController()
  const onProgress: UndoOptions['onProgress'] = ({ stage }) => stage === 'restoring' && stop.abort()
  assert.is(
    await outcomeOf(undoApp(db, 'blog', { at, signal: stop.signal, onProgress })),
    'aborted?',
  )
  await undoApp(db, 'blog', { at })
  assert.is(await db.get('apps/blog/a'), 'old')
  assert.is((await new Apps(db).list())[0]?.isStopped, false)
})

test.run()
