/** On a target that is nearly full, twins give way to the new backup. */
import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { PROBE_FILE, refuseOwnBucket } from '../../../backup/own-bucket.ts'
import { encodeManifest, PATHS, Repository } from '../../../backup/repository.ts'
import type { Target } from '../../../backup/target.ts'
import { FolderTarget } from '../../../backup/targets/folder.ts'
import { CommandError } from '../../../base/command-error.ts'
import { Semaphore } from '../../../base/semaphore.ts'
import { backupFindings } from '../../../diagnosis/backups.ts'
import { BackupLab, command, filesIn } from '../../support/backup-lab.ts'
import { HIDDEN_DAMAGES } from '../../support/damages.ts'
import { MockS3 } from '../../support/mock-s3.ts'
import { eventually } from '../../support/wait.ts'

const ENV = { AWS_ACCESS_KEY_ID: 'dummy', AWS_SECRET_ACCESS_KEY: 'dummy' }
const NO_ROOM = 'no room for the second copies'
const { write } = FolderTarget.prototype
let lab: BackupLab
let capacity = Infinity

const twins = () => filesIn(lab.folder).filter((path) => /^s.*\/.*\.(copy|manifest)$/.test(path))
const usedBytes = () =>
  filesIn(lab.folder).reduce((sum, path) => sum + statSync(join(lab.folder, path)).size, 0)

async function putKeys(prefix: string, count: number): Promise<void> {
  const db = await lab.node.client()
  await Promise.all(
    Array.from({ length: count }, (_, at) => db.put(prefix + at, randomBytes(5000))),
  )
}

/** Leaves the backups without second copies. */
async function dropTwins(): Promise<void> {
  const repository = await Repository.open({ location: lab.folder, key: null })
  for (const { name, id, hasTwins, ...rest } of await repository.backups(await repository.names()))
    await repository.write(PATHS.manifest(name), encodeManifest(rest))
  for (const path of twins()) rmSync(join(lab.folder, path))
}

test.before(() => {
  const inTurn = new Semaphore(1)
  const { remove } = FolderTarget.prototype
  FolderTarget.prototype.remove = function (...given) {
    return inTurn.run(() => remove.apply(this, given))
  }
  FolderTarget.prototype.write = function (path, parts) {
    return inTurn.run(async () => {
      if (capacity < Infinity && usedBytes() + Buffer.concat(parts).length > capacity)
        throw new CommandError('disk-full', 'the disk is full')
      await write.call(this, path, parts)
    })
  }
})
test.before.each(async () => {
  capacity = Infinity
  lab = await BackupLab.start({ restorePoints: 'off' })
  await putKeys('old/', 100)
  await lab.raft('bucket create photos')
  await lab.raft('backup init T')
  await lab.raft('backup run T')
})
test.after.each(() => lab.node.stop())

test('a backup that fits without twins is made, and a later run adds them', async () => {
  await dropTwins()
  await putKeys('new/', 10)
  await lab.put('photos/a', randomBytes(100_000))
  capacity = usedBytes() + 480_000
  assert.match(await lab.raft('backup run T'), NO_ROOM)
  assert.match(await lab.raft('backup verify T'), /2 backups and 1 chunk are whole.*only once/s)
  capacity = Infinity
  assert.not.match(await lab.raft('backup run T'), NO_ROOM)
  assert.not.match(await lab.raft('backup verify T'), 'only once')
})

for (const [name, damage] of Object.entries(HIDDEN_DAMAGES))
  test(`twins of earlier backups give up their room, except that of a damaged file: ${name}`, async () => {
    await lab.put('photos/a', randomBytes(200_000))
    // The new backup shares none of these segments, so it does not repair them.
    await putKeys('old/', 100)
    const before = twins()
    // The largest twins go first, so these two would certainly be removed.
    const sizeOf = (path: string) => statSync(join(lab.folder, path)).size
    const needed = before.toSorted((one, other) => sizeOf(other) - sizeOf(one)).slice(0, 2)
    for (const path of needed) damage(join(lab.folder, path.replace('.copy', '')))
    capacity = usedBytes() + 620_000
    assert.match(await lab.raft('backup run T'), NO_ROOM)
    assert.ok(before.some((path) => !existsSync(join(lab.folder, path))))
    assert.ok(needed.every((path) => existsSync(join(lab.folder, path))))
    assert.equal(JSON.parse(await lab.raft('backup verify T --json', 1)).damaged, [])
  })

test('no twin goes for files that would not fit anyway', async () => {
  await lab.put('photos/a', randomBytes(16 * 2 ** 20))
  const before = twins()
  capacity = usedBytes() + 500_000
  assert.match(await lab.raft('backup run T', 1), 'the disk is full')
  assert.ok(before.every((path) => existsSync(join(lab.folder, path))))
})

test('a run whose keys do not fit gives the twins their room back', async () => {
  await putKeys('new/', 600)
  const before = filesIn(lab.folder)
  capacity = usedBytes() + 100_000
  assert.match(await lab.raft('backup run T', 1), 'the disk is full')
  assert.equal(filesIn(lab.folder).sort(), before.sort())
  assert.match(await lab.raft('backup verify T'), 'are whole')
})

test('twins that went for the manifest alone are no damage', async () => {
  const { write: limited } = FolderTarget.prototype
  FolderTarget.prototype.write = function (path, parts) {
    if (path.startsWith('backups/') && capacity === Infinity) capacity = usedBytes()
    return limited.call(this, path, parts)
  }
  await putKeys('new/', 1)
  await lab.raft('backup run T').finally(() => {
    FolderTarget.prototype.write = limited
  })
  assert.match(await lab.raft('backup verify T'), /are whole.*stored only once/s)
})

test('twins come back if only the manifest does not fit', async () => {
  const { write: limited } = FolderTarget.prototype
  FolderTarget.prototype.write = function (path, parts) {
    if (!path.startsWith('backups/')) return limited.call(this, path, parts)
    return Promise.reject(new CommandError('disk-full', 'the disk is full'))
  }
  const before = filesIn(lab.folder)
  await lab.raft('backup run T', 1).finally(() => {
    FolderTarget.prototype.write = limited
  })
  assert.equal(filesIn(lab.folder), before)
})

/** Copies the target to a bucket, and backs up to that with `isRefused` as its quota. */
async function runToBucket(isRefused: (key: string) => boolean, traits: Partial<MockS3> = {}) {
  const mock = Object.assign(await MockS3.start(), traits)
  for (const path of filesIn(lab.folder))
    mock.objects.set(path, readFileSync(join(lab.folder, path)))
  mock.fault = (method, key) => method === 'PUT' && isRefused(key) && '403 QuotaExceeded'
  const { code, output } = await command(
    `backup run ${mock.url} --no-encryption --data ${lab.data}`,
    ENV,
  )
  assert.is(code, 1, output)
  return { output, lost: twins().filter((path) => !mock.objects.has(path)) }
}

test('no twin goes from a bucket that is above its quota, or keeps old versions', async () => {
  for (const { output, lost } of [
    await runToBucket(() => true),
    await runToBucket((key) => key !== PROBE_FILE, { isVersioned: true }),
  ]) {
    assert.equal(lost, [])
    assert.match(output, 'Earlier backups are unharmed')
  }
})

test('where deletes give no room after all, few twins go, and the error says so', async () => {
  await putKeys('more/', 1000)
  await lab.raft('backup run T')
  const { output, lost } = await runToBucket((key) => key !== PROBE_FILE)
  assert.ok(lost.length > 0 && lost.length < twins().length / 4, `${lost.length}`)
  assert.match(output, 'does not take them back')
  assert.not.match(output, 'unharmed')
})

test('a full bucket that keeps old versions costs no recent backup', async () => {
  const mock = Object.assign(await MockS3.start(), { isVersioned: true })
  const raft = async (action: string) =>
    assert.is(
      (await command(`backup ${action} ${mock.url} --no-encryption --data ${lab.data}`, ENV)).code,
      0,
    )
  for (const action of ['init', 'run', 'run', 'run']) await raft(action)
  mock.fault = (method) => method === 'PUT' && '403 QuotaExceeded'
  await raft('schedule')
  await eventually('a failure', () => lab.node.status().backup?.failure)
  assert.is(mock.keys('backups/').length, 3)
})

test('a schedule says when its bucket keeps what a prune deletes', async () => {
  for (const isVersioned of [true, false]) {
    const mock = Object.assign(await MockS3.start(), { isVersioned })
    const raft = (line: string) =>
      command(`backup ${line} ${mock.url} --no-encryption --data ${lab.data}`, ENV)
    for (const action of ['init', 'run']) await raft(action)
    const { output } = await raft('schedule --keep 1d:1d --yes')
    assert.is(output.includes('the retention frees no room'), isVersioned, output)
    await eventually('a prune', () => mock.keys('backups/')[0]?.startsWith('backups/00000002'))
    await eventually(
      'the status',
      async () => (await lab.raft('status')).includes('pruning frees no room') === isVersioned,
    )
  }
})

test('a bucket of the cluster is recognised in a host name too', async () => {
  const db = await lab.node.client()
  const target = {
    write: (path, [bytes]) =>
      db.files.put('photos', `home/${path}`, bytes as Buffer).then(() => {}),
    remove: async () => true,
  } as Pick<Target, 'write' | 'remove'> as Target
  const refusal = refuseOwnBucket(db, { location: 'https://photos.s3.example.org/home', target })
  assert.match(await refusal.then(String, String), 'is its own bucket photos')
})

test('status tells of the missing twins of a scheduled run, until one has room', async () => {
  const findings = () => `${backupFindings(lab.node.status()).map(({ kind }) => kind)}`
  await dropTwins()
  capacity = usedBytes() + 250_000
  await lab.raft(`backup schedule T --cron @yearly`)
  assert.is(await eventually('a finding', () => findings() || undefined), 'backup-copies-missing')
  capacity = Infinity
  await lab.raft('backup schedule T')
  await eventually(
    'all twins',
    async () => !(await lab.raft('backup verify T')).includes('only once'),
  )
  assert.is(findings(), '')
})

test.run()
