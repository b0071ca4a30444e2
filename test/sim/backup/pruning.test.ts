// long
/**
 * What a prune keeps: recent backups, all that its confirmed plan did not show, and each file on
 * which a run may count, however late a delete or a write arrives.
 */
import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Dated, keptBackups } from '../../../backup/retention.ts'
import { tiersOf } from '../../../backup/settings.ts'
import { FolderTarget } from '../../../backup/targets/folder.ts'
import { CommandError } from '../../../base/command-error.ts'
import { askFiles } from '../../../client/file-requests.ts'
import { BackupLab, filesIn } from '../../support/backup-lab.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 86_400_000
const { write, remove } = FolderTarget.prototype
let lab: BackupLab

function heal(): void {
  Object.assign(FolderTarget.prototype, { write, remove })
}

test.before(async () => {
  lab = await BackupLab.start()
  await lab.raft('bucket create files')
})
test.before.each(async () => {
  rmSync(lab.folder, { recursive: true, force: true })
  await lab.raft('backup init T --new')
})
test.after.each(heal)
test.after(() => lab.node.stop())

async function ids(): Promise<number[]> {
  return JSON.parse(await lab.raft('backup list T --json')).backups.map(
    ({ id }: { id: number }) => id,
  )
}

/** The write of such a file fails for its caller, and the returned function lets it arrive. */
function abandonWrite(pattern: RegExp): () => Promise<void> {
  let arrive = async (): Promise<void> => assert.unreachable(`no write of ${pattern}`)
  FolderTarget.prototype.write = async function (path, parts) {
    if (!pattern.test(path)) return write.call(this, path, parts)
    arrive = () => write.call(this, path, parts)
    heal()
    throw new CommandError('io', 'it does not answer')
  }
  return () => arrive()
}

/** Each delete is acknowledged, and arrives only when the returned function is called. */
function delayDeletes(): () => Promise<unknown> {
  const late: (() => Promise<unknown>)[] = []
  FolderTarget.prototype.remove = async function (path) {
    return late.push(() => remove.call(this, path)) > 0
  }
  return () => Promise.all(late.map((one) => one()))
}

test("backups after a mistake do not displace that day's good one", async () => {
  for (const _ of [1, 2, 3]) await lab.raft('backup run T')
  await lab.raft('backup prune T')
  assert.equal(await ids(), [1, 2, 3])
  await lab.raft('backup prune T --keep 1d:1d')
  assert.equal(await ids(), [3])
})

test('recent backups stay in bounded numbers, for a week, and not on a full target', () => {
  const at = (day: number, hour: number, isByHand = false): Dated => ({
    ...{ atMs: day * DAY_MS + hour * HOUR_MS, clusterId: '' },
    ...(!isByHand && { tickMs: 0 }),
  })
  const kept = (all: Dated[], isFull = false) =>
    [...keptBackups(all, tiersOf('1d:14d,7d:84d'), { isFull })]
      .map((one) => all.indexOf(one))
      .sort((a, b) => a - b)
  const hours = (isByHand: boolean) =>
    Array.from({ length: 20 }, (_, hour) => at(0, hour, isByHand))
  assert.equal(kept(hours(false)), [0, 17, 18, 19])
  assert.equal(kept(hours(true)), [0, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19])
  assert.equal(kept(hours(true), true), [19])
  const later = (count: number) => [
    at(0, 3),
    at(0, 9, true),
    at(0, 10, true),
    ...Array.from({ length: count }, (_, day) => at(day + 1, 3)),
  ]
  assert.equal(kept(later(6)).slice(0, 3), [0, 1, 2])
  assert.is(kept(later(7))[0], 2)
})

test('a delete that arrives after the next run takes nothing that this run has counted on', async () => {
  await lab.raft('backup run T')
  await lab.put('files/of-an-interrupted-run', randomBytes(20_000))
  abandonWrite(/manifest|^backups/)
  await lab.raft('backup run T', 1)
  const arrive = delayDeletes()
  await lab.raft('backup prune T')
  heal()
  await lab.raft('backup run T')
  await arrive()
  assert.match(await lab.raft('backup verify T'), 'OK 2 backups and 1 chunk')
})

test('nor does it take a file that an undo has brought back', async () => {
  await lab.raft('points take')
  await lab.raft('backup run T')
  await lab.raft('files rm files/of-an-interrupted-run')
  await lab.raft('backup run T')
  const arrive = delayDeletes()
  await lab.raft('backup prune T --keep 1d:1d')
  heal()
  await lab.raft('undo files files --at 1 --yes')
  await lab.raft('backup run T')
  await arrive()
  assert.match(await lab.raft('backup verify T'), 'OK 2 backups and 1 chunk')
  await lab.raft('files rm files/of-an-interrupted-run')
  await lab.raft('points remove all --yes')
})

test('a prune leaves the files of a run that has no lock, and removes them once that has ended', async () => {
  await lab.raft('backup run T')
  const before = filesIn(lab.folder)
  const db = await lab.node.client()
  const blob = 'a'.repeat(24)
  abandonWrite(/manifest|^backups/)
  await lab.raft('backup run T', 1)
  const during = filesIn(lab.folder)
  await askFiles(db, 'holdPoint', { blob, step: 'begin' })
  await lab.raft('backup prune T')
  assert.equal(filesIn(lab.folder), during)
  await askFiles(db, 'removePoint', { blob })
  await lab.raft('backup prune T')
  assert.equal(filesIn(lab.folder), before)
})

for (const kind of [/^segments/, /\.index$/, /\.manifest$/, /^backups/])
  test(`an abandoned write of ${kind} that arrives after later runs and prunes harms no backup`, async () => {
    await lab.raft('backup run T')
    const arrive = abandonWrite(kind)
    await lab.raft('backup run T', 1)
    await lab.raft('backup prune T --keep 1d:1d')
    await lab.raft('backup run T')
    await lab.raft('backup prune T --keep 1d:1d')
    const before = [await ids(), filesIn(lab.folder)]
    await arrive()
    await lab.raft('backup files T')
    await lab.raft('backup prune T')
    assert.equal([await ids(), filesIn(lab.folder)], before)
    await lab.raft('backup verify T')
  })

test('a backup that is made after the plan costs none that the plan did not show', async () => {
  for (const _ of [1, 2]) await lab.raft('backup run T')
  // A longer retention is stored between the question and the first delete.
  FolderTarget.prototype.write = async function (path, parts) {
    heal()
    await lab.raft('backup run T')
    return write.call(this, path, parts)
  }
  assert.match(await lab.raft('backup prune T --keep 1y:1y'), 'Removed 1 backup')
  assert.equal(await ids(), [2, 3])
  await lab.raft('backup verify T')
})

test('wherever a prune is interrupted, each listed backup can be restored, and a repetition ends it', async () => {
  await lab.raft('backup run T')
  for (let steps = 0, code = 1; code !== 0; steps++) {
    await lab.raft('backup run T')
    const newest = (await ids()).slice(-1)
    let left = steps
    FolderTarget.prototype.remove = async function (path, signal) {
      if (left-- <= 0) throw new CommandError('io', 'interrupted')
      return remove.call(this, path, signal)
    }
    code = await lab.raft('backup prune T --keep 1d:1d').then(
      () => 0,
      () => 1,
    )
    heal()
    await lab.raft('backup verify T --repair')
    await lab.raft('backup prune T --keep 1d:1d')
    assert.equal(await ids(), newest)
  }
})

test.run()
