/** The library's calls for backups. They must agree with the commands. */
import { randomBytes } from 'node:crypto'
import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Backups, type UndoOptions, undoKeys } from '../../../server/admin.ts'
import { BackupLab, command, filesIn, outputOf } from '../../support/backup-lab.ts'
import { HIDDEN_DAMAGES } from '../../support/damages.ts'
import { MockS3 } from '../../support/mock-s3.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'
import { eventually } from '../../support/wait.ts'

const env = { AWS_ACCESS_KEY_ID: 'dummy', AWS_SECRET_ACCESS_KEY: 'dummy' }
let lab: BackupLab
let backups: Backups

const failureOf = (call: Promise<unknown>) =>
  call.then(
    () => assert.unreachable(),
    (error) => error,
  )

test.before(async () => {
  lab = await BackupLab.start()
  backups = new Backups(await lab.node.client())
  // The mock's bucket has this name too.
  await lab.raft('bucket create vault')
  await lab.put('vault/file', randomBytes(50_000))
})
test.after(() => lab.node.stop())

test('a program backs up with the content of a key file, and the command lists the same', async () => {
  const named = { target: lab.folder, key: 'a key of two\r\nlines\n' }
  writeFileSync(`${lab.folder}.key`, named.key)
  assert.is((await failureOf(backups.run(named))).code, 'not-found')
  await backups.init(named)
  let last: object = {}
  await backups.run({
    ...named,
    onProgress: (progress) => {
      last = progress
    },
  })
  assert.equal(last, { stage: 'copying files', bytes: 50_000, total: 50_000 })
  const printed = JSON.parse(
    await lab.raft(`backup list ${lab.folder} --key-file ${lab.folder}.key --json`),
  )
  assert.is(printed.backups.length, 1)
  assert.equal(await new Backups().list(named), { ...printed, warnings: [] })
})

test('a schedule keeps omitted settings, and the other calls use its target', async () => {
  const mock = await MockS3.start()
  await backups.schedule({ target: mock.url, key: null, env, keep: '1w:1y', prune: false })
  await eventually('a backup', () => lab.node.status().backup?.ageMs != null)
  const moved = await backups.schedule({ target: `${lab.folder}-2`, key: null, dryRun: true })
  assert.match(`${moved.keep} ${moved.losses[0]?.text}`, /^7d:365d A cluster has one schedule/)
  assert.is(lab.node.status().backup?.isAppendOnly, true)
  assert.is((await backups.run()).id, 2)
  const ids = async () => (await backups.list()).backups.map(({ id }) => id)
  for (const dryRun of [true, false]) {
    const { removed } = await backups.prune({ keep: '1d:1d', dryRun })
    assert.equal([removed, await ids()], [[1], dryRun ? [1, 2] : [2]])
  }
  assert.is((await backups.verify()).isWhole, true)
  mock.damage(mock.keys('chunks/')[0])
  mock.damage(mock.keys('segments/')[0])
  const named = { target: mock.url, key: null, env, repair: true }
  const { isWhole, damaged, repaired } = await new Backups().verify(named)
  assert.equal([isWhole, damaged.map(({ file }) => file), repaired], [false, ['vault/file'], 1])
  const withCluster = await backups.verify(named)
  assert.equal([withCluster.isWhole, withCluster.repaired], [true, 1])
  await backups.unschedule()
  assert.match((await failureOf(backups.list())).message, 'a target is required')
})

for (const [name, damageOne] of Object.entries(HIDDEN_DAMAGES))
  test(`a run by hand and a repair replace a damaged chunk that the cluster has: ${name}`, async () => {
    const folder = `${lab.folder}-${name}`
    const target = `${folder} --no-encryption`
    await lab.put('vault/second', randomBytes(50_000))
    await lab.raft(`backup init ${target}`)
    await lab.raft(`backup run ${target}`)
    const chunks = filesIn(folder).filter((path) => path.startsWith('chunks/'))
    const damage = () => {
      for (const path of chunks) damageOne(join(folder, path))
    }
    for (const remedy of [`run ${target}`, `verify ${target} --repair`]) {
      damage()
      assert.match(await lab.raft(`backup verify ${target}`, 1), 'vault/second')
      await lab.raft(`backup ${remedy}`)
      await lab.raft(`backup verify ${target}`)
    }
    damage()
    const withoutCluster = `backup verify ${target} --repair --data ${temporaryDirectory()}`
    assert.match(await outputOf(withoutCluster, 1), /vault\/second.*could not be replaced/s)
    // A chunk that nothing can replace stays, and is named.
    const lost = `chunks/ab/${'ab'.repeat(12)}-0000`
    mkdirSync(join(folder, 'chunks/ab'), { recursive: true })
    writeFileSync(join(folder, lost), 'damaged')
    damageOne(join(folder, lost))
    assert.match(await lab.raft(`backup run ${target}`), 'could not be replaced')
    assert.ok(filesIn(folder).includes(lost))
    await lab.raft('files rm vault/second')
  })

test('a dry run only reads, also where the cluster has a bucket of the same name', async () => {
  const mock = await MockS3.start()
  const methods = new Set<string>()
  mock.fault = (method) => methods.add(method)
  for (const action of ['init', 'schedule'] as const) {
    const { losses } = await backups[action]({ target: mock.url, key: null, env, dryRun: true })
    const { output } = await command(
      `backup ${action} ${mock.url} --no-encryption --dry-run --data ${lab.data}`,
      env,
    )
    assert.equal([...methods], ['GET'])
    assert.match(output, `${losses[0]?.text}`)
  }
})

test('wrong options are refused, and a signal ends the wait for a target', async () => {
  const refusals = {
    'did you mean "dryRun"': () => backups.prune({ dryrun: true } as object),
    'takes true or false': () => backups.export(lab.folder, { secrets: 'no' } as object),
    '"keep" takes': () => backups.prune({ keep: '7' }),
    '"cron" "often"': () => backups.schedule({ cron: 'often' }),
    '"key" must be': () => backups.init({ target: lab.folder }),
    '"key" must have': () => backups.init({ target: lab.folder, key: '' }),
    'without a client': () => new Backups().run(),
  }
  for (const [text, call] of Object.entries(refusals))
    assert.match((await failureOf(call())).message, text)
  const { url: target } = Object.assign(await MockS3.start(), { fault: () => '503 SlowDown' })
  const waiting = backups.run({ target, key: null, env, signal: AbortSignal.timeout(50) })
  assert.is((await failureOf(waiting)).code, 'aborted')
})

test('an undo refuses an option that would pick another backup, or skip its point', async () => {
  const db = await lab.node.client()
  const from = { target: lab.folder, key: 'a key of two\nlines' }
  const refusals = {
    'has no option "id"': { from: { ...from, id: 1 } },
    'did you mean "target"': { from: { targt: lab.folder } },
    '"withoutPoint" of the undo of keys takes true or false': { withoutPoint: 'false' },
  }
  for (const [text, options] of Object.entries(refusals))
    assert.match((await failureOf(undoKeys(db, 'a/', options as UndoOptions))).message, text)
})

test('a change that is aborted on its way may have been applied', async () => {
  const db = await lab.node.client()
  const stop = new AbortController()
  const admin = db.admin.bind(db)
  db.admin = (...request) => {
    const answer = admin(...request)
    setImmediate(() => stop.abort())
    return answer
  }
  await db.status()
  const { code, maybeApplied } = await failureOf(
    new Backups(db).unschedule({ signal: stop.signal }),
  )
  assert.equal([code, maybeApplied], ['aborted', true])
})

test('a prune that is aborted between its removals may have been applied', async () => {
  const mock = await MockS3.start()
  const named = { target: mock.url, key: null, env }
  await backups.init(named)
  for (const _ of [1, 2]) await backups.run(named)
  const stop = new AbortController()
  mock.fault = (method) => method === 'DELETE' && stop.abort()
  const { code, maybeApplied } = await failureOf(
    backups.prune({ ...named, keep: '1d:1d', signal: stop.signal }),
  )
  assert.equal([code, maybeApplied], ['aborted', true])
})

test('a machine without the scheduled folder names its member, and the command to run there', async () => {
  const folder = `${lab.folder}-scheduled`
  const { name } = lab.node.status()
  await backups.schedule({ target: folder, key: null })
  await eventually('a backup', () => lab.node.status().backup?.ageMs != null)
  renameSync(folder, `${folder}.away`)
  const message = `the folder ${folder} is on ${name}, but this machine has no raft-p2p-backup.json at that path`
  for (const words of [
    'backup list',
    'backup run',
    `backup run ${folder} --no-encryption`,
    'backup schedule --rate 5MB',
    'undo files vault --from backup --dry-run',
  ])
    assert.match(await lab.raft(words, 3), `${message}\nOn ${name}, run: raft-p2p ${words}\n`)
  const failure = await failureOf(backups.list())
  assert.equal([failure.code, failure.message], ['not-found', message])
  assert.match(failure.hint, `On ${name}, make the same call.`)
  await backups.unschedule()
})

test('a folder that the member lacks is not scheduled, and the old schedule stays', async () => {
  const old = `${lab.folder}-old`
  const target = `${lab.folder}-laptop`
  await backups.schedule({ target: old, key: null })
  const db = await lab.node.client()
  const admin = db.admin.bind(db)
  db.admin = (...request) => {
    if (request[0] === 'backup.schedule') renameSync(target, `${target}.away`)
    return admin(...request)
  }
  const { message, hint } = await failureOf(new Backups(db).schedule({ target, key: null }))
  const { name, backup } = lab.node.status()
  assert.is(
    message,
    `a scheduled folder must be on a member, but ${name} has no raft-p2p-backup.json in ${target}. The schedule to ${old} stays`,
  )
  assert.match(hint, 'raft-p2p backup run <folder> --no-encryption')
  assert.is(backup?.target, old)
  await backups.unschedule()
})

test('the removal of a missing bucket does not advise to create it', async () => {
  for (const flag of ['', ' --dry-run'])
    assert.is(await lab.raft(`bucket remove absent${flag}`, 3), 'the bucket does not exist\n')
})

test.run()
