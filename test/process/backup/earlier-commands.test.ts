// timeout: 400 s
// long
/**
 * The commands of the releases copy a cluster that was upgraded from 0.4.0. With
 * `TEST_RELEASE=0.5.0` it is upgraded to that release, and the first test fails.
 */
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { otherCopyOf } from '../../../backup/repository.ts'
import { FEATURE_LEVEL } from '../../../node/members/feature-level.ts'
import { snapshotVersion } from '../../../node/storage/snapshots/snapshot-format.ts'
import { filesIn } from '../../support/backup-lab.ts'
import { BUILD } from '../../support/process/disk-cluster.ts'
import {
  CLI,
  cleanUp,
  eventually,
  Running,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'
import { haveRelease, RELEASES, type Release, releaseCli } from '../../support/release.ts'
import { call, sqlApp } from '../functions/databases/sql-app.ts'
import { type AppNode, startApps } from '../functions/workerd/app-cluster.ts'

const ALL = Object.keys(RELEASES) as Release[]
const hasReleases = ALL.every(haveRelease)
const withReleases = hasReleases ? test : test.skip
const OLD = releaseCli('0.4.0')
const folder = temporaryDirectory()
const FILES = { inline: randomBytes(100), packed: randomBytes(50_000), large: randomBytes(3e6) }
let app: AppNode

async function run(cli: string, line: string, { code = 0, at = app } = {}): Promise<string> {
  const env = { RAFT_P2P_DATA: at.node.options.data, RAFT_P2P_TOPIC: TOPIC }
  const running = new Running({ command: [process.execPath, cli, ...line.split(' ')], env })
  assert.is((await running.ended(120_000)).code, code, `${line}: ${running.tail()}`)
  return running.stdout + running.stderr
}

async function newTarget(cli: string): Promise<string> {
  const target = `${temporaryDirectory()} --no-encryption`
  await run(cli, `backup init ${target}`)
  return target
}

test.before(async () => {
  if (!hasReleases) return
  app = (await startApps([{ cli: OLD }]))[0] as AppNode
  await run(OLD, `deploy ${sqlApp('site')}`)
  await app.until(call('sql', 'CREATE TABLE IF NOT EXISTS notes (text)'), undefined, 'site')
  await app.raft('stop')
  await app.node.running.ended()
  app = app.with({ cli: CLI, ...BUILD })
  await app.node.ready()
  await eventually('the next level', async () => (await app.node.status()).featureLevel > 4)
})
test.after(cleanUp)

withReleases('the backup of 0.4.0 is restored whole, by 0.4.0 and by this version', async () => {
  await run(OLD, 'bucket create files')
  for (const [name, bytes] of Object.entries({ ...FILES, deleted: FILES.packed })) {
    writeFileSync(join(folder, name), bytes)
    await run(OLD, `files put ${join(folder, name)} files/${name}`)
  }
  await run(OLD, 'points take')
  await run(OLD, 'files rm files/deleted')
  await app.until(call('sql', 'SELECT 1'), undefined, 'site')
  await app.ask(call('sql', "INSERT INTO notes VALUES ('kept')"), 'site')
  await asAdmin(app.node, async (admin) => {
    const { lease } = await admin.grantLease(600_000)
    await admin.put('leased', 'renewed', { lease })
    await admin.keepLease(lease)
  })
  const target = await newTarget(OLD)
  await run(OLD, `backup run ${target}`)
  assert.match(await run(OLD, `backup verify ${target}`), 'OK 1 backup')
  const restoreWith = async (cli: string) => {
    const data = temporaryDirectory()
    await run(cli, `backup restore ${target} --data ${data}`)
    const at = (await startApps([{ cli, data }]))[0] as AppNode
    assert.equal(await at.until(call('sql', 'SELECT * FROM notes'), undefined, 'site'), [['kept']])
    assert.is(await asAdmin(at.node, (admin) => admin.get('leased')), 'renewed')
    const copies = temporaryDirectory()
    await at.raft('files', 'get', 'files/', copies)
    for (const [name, bytes] of Object.entries(FILES))
      assert.ok(bytes.equals(readFileSync(join(copies, name))), name)
    await at.killAll()
  }
  await Promise.all([OLD, CLI].map(restoreWith))
})

withReleases('a shared database refuses only the backup of 0.4.0', async () => {
  await app.raft('deploy', sqlApp('job', { database_name: 'site' }))
  const target = await newTarget(OLD)
  const refusal = await run(OLD, `backup run ${target}`, { code: 1 })
  assert.match(refusal, /shared database or bucket of the function job. Upgrade raft-p2p/)
  assert.not.match(refusal, /damaged|salvage|applied/)
  for (const action of ['run', 'verify'])
    await run(releaseCli('0.5.0'), `backup ${action} ${target}`)
  assert.match(await run(CLI, `backup downgrade ${target}`, { code: 3 }), 'Nothing was changed')
  await app.raft('functions', 'remove', 'job')
  await run(OLD, `backup run ${await newTarget(OLD)}`)
})

withReleases(
  '0.6.0 restores a new backup, and so does 0.5.0 unless it would lose a setting',
  async () => {
    const old = releaseCli('0.5.0')
    const target = await newTarget(CLI)
    await run(CLI, `backup run ${target}`)
    assert.match(await run(old, `backup verify ${target}`), 'OK 1 backup')
    await run(old, `backup restore ${target} --data ${temporaryDirectory()}`)
    const settings = [
      ['config set access=strict', 'config set access=open', 'config', /access = strict/],
      [
        'bucket set stale --stale-reads on',
        'bucket remove stale',
        'bucket list --json',
        /"staleReads": ?true/,
      ],
    ] as const
    await run(CLI, 'bucket create stale')
    for (const [change, undo, show, shown] of settings) {
      await run(CLI, change)
      await run(CLI, `backup run ${target}`)
      await run(CLI, undo)
      for (const cli of [CLI, releaseCli('0.6.0')]) {
        const data = temporaryDirectory()
        await run(cli, `backup restore ${target} --data ${data}`)
        const at = (await startApps([{ cli, data }]))[0] as AppNode
        assert.match(await run(cli, show, { at }), shown)
        await at.killAll()
      }
    }
  },
)

withReleases(
  'each release keeps the second copies, and removes them with their backups',
  async () => {
    for (const release of ['0.4.0', '0.5.0'] as const) {
      const old = releaseCli(release)
      const target = await newTarget(CLI)
      const files = () =>
        filesIn(`${target.split(' ')[0]}`).filter((path) => /^(segments|states|backups)/.test(path))
      for (const cli of [release === '0.4.0' ? old : CLI, old]) {
        await run(cli, `backup run ${target}`)
        await run(CLI, `backup verify ${target} --repair`)
      }
      await run(old, `backup prune ${target} --keep 1d:1d`)
      assert.match(await run(old, `backup verify ${target}`), 'OK 1 backup')
      assert.equal(
        files()
          .map((path) => otherCopyOf(path))
          .sort(),
        files(),
      )
      assert.not.match(files().join(), '00000001-')
      await run(old, `backup run ${target}`)
      await run(old, `backup restore ${target} --at 2 --data ${temporaryDirectory()}`)
    }
  },
)

withReleases(
  "`snapshot save` of each release, and the route, get the node's own file",
  async () => {
    const file = join(folder, 'snapshot')
    await app.raft('user', 'add', 'laptop', '--roaming')
    for (const release of ALL) {
      await run(releaseCli(release), `snapshot save ${file}`)
      assert.is(snapshotVersion(readFileSync(file)), FEATURE_LEVEL, release)
    }
    await run(CLI, `snapshot restore ${file} --data ${temporaryDirectory()}`)
    const token = (await app.raft('token', '--role', 'admin')).trim()
    const url = `${(await app.node.url()).replace(/^ws/, 'http')}/v1/snapshot`
    const answer = await fetch(url, { headers: { authorization: `Bearer ${token}` } })
    assert.is(snapshotVersion(new Uint8Array(await answer.arrayBuffer())), FEATURE_LEVEL)
    await app.raft('user', 'remove', 'laptop')
  },
)

test.run()
