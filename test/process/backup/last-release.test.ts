// timeout: 400 s
// long
/**
 * The last release and this version share a target. Both back up a node of the release, and each
 * restores the other's backups of it. Once the node is upgraded, the release is refused.
 */
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Repository } from '../../../backup/repository.ts'
import {
  CLI,
  cleanUp,
  eventually,
  Running,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'
import { haveRelease, LAST_RELEASE, releaseCli } from '../../support/release.ts'
import { story } from '../../support/story.ts'
import { call, sqlApp } from '../functions/databases/sql-app.ts'
import { type AppNode, startApps } from '../functions/workerd/app-cluster.ts'

const OLD = releaseCli(LAST_RELEASE)
const FILES = { inline: randomBytes(100), packed: randomBytes(50_000), large: randomBytes(3e6) }
const folder = temporaryDirectory()
const location = temporaryDirectory()
const target = `${location} --no-encryption`
const step = haveRelease(LAST_RELEASE) ? story(test) : test.skip
let app: AppNode

test.after(cleanUp)

async function run(cli: string, line: string, at = app, code = 0): Promise<string> {
  const env = { RAFT_P2P_DATA: at.node.options.data, RAFT_P2P_TOPIC: TOPIC }
  const running = new Running({ command: [process.execPath, cli, ...line.split(' ')], env })
  assert.is((await running.ended(120_000)).code, code, `${line}: ${running.tail()}`)
  return running.stdout + running.stderr
}

async function expectFiles(cli: string, at = app): Promise<void> {
  const copies = temporaryDirectory()
  await run(cli, `files get files/ ${copies}`, at)
  for (const [name, bytes] of Object.entries(FILES))
    assert.ok(bytes.equals(readFileSync(join(copies, name))), name)
}

async function expectRestored(cli: string, backup: number): Promise<void> {
  const data = temporaryDirectory()
  await run(cli, `backup restore ${target} --at ${backup} --data ${data}`)
  const at = (await startApps([{ cli, data }]))[0] as AppNode
  assert.equal(await at.until(call('sql', 'SELECT * FROM notes'), undefined, 'site'), [['kept']])
  assert.is(await asAdmin(at.node, (admin) => admin.get('leased')), 'renewed')
  await expectFiles(cli, at)
  await at.killAll()
}

async function expectUndo(cli: string, source: string): Promise<void> {
  await run(cli, 'files rm files/large')
  await run(cli, `undo files files ${source} --yes`)
  await expectFiles(cli)
}

step('both versions back up a node of the release', async () => {
  app = (await startApps([{ cli: OLD }]))[0] as AppNode
  await run(OLD, `deploy ${sqlApp('site')}`)
  await app.until(call('sql', 'CREATE TABLE IF NOT EXISTS notes (text)'), undefined, 'site')
  await app.ask(call('sql', "INSERT INTO notes VALUES ('kept')"), 'site')
  await run(OLD, 'bucket create files')
  for (const [name, bytes] of Object.entries(FILES)) {
    writeFileSync(join(folder, name), bytes)
    await run(OLD, `files put ${join(folder, name)} files/${name}`)
  }
  await asAdmin(app.node, async (admin) => {
    const { lease } = await admin.grantLease(600_000)
    await admin.put('leased', 'renewed', { lease })
    await admin.keepLease(lease)
  })
  await run(OLD, 'points take')
  await run(OLD, `backup init ${target}`)
  for (const cli of [OLD, CLI]) await run(cli, `backup run ${target}`)
})

step(
  'only this version backs it up after its upgrade, and the target has a mix of levels',
  async () => {
    await app.raft('stop')
    await app.node.running.ended()
    app = app.with({ cli: CLI })
    await app.node.ready()
    await eventually('level 8', async () => (await app.node.status()).featureLevel === 8)
    assert.match(await run(OLD, `backup run ${target}`, app, 1), 'Upgrade raft-p2p')
    await run(CLI, `backup run ${target}`)
    assert.match(await run(CLI, `backup verify ${target}`), 'OK 3 backups')
    const repository = await Repository.open({ location, key: null })
    const records = (await repository.backups(await repository.names())).map((one) =>
      repository.stateOf(one).configuration(),
    )
    assert.equal(
      (await Promise.all(records)).map((one) => one?.featureLevel),
      [5, 7, 8],
    )
  },
)

step("this version undoes from the release's restore points and backups", async () => {
  await expectUndo(CLI, '--at 1')
  await expectUndo(CLI, `--from ${target} --at 1`)
})

step("each restores the other's backups", async () => {
  for (const backup of [1, 3]) await expectRestored(CLI, backup)
  await expectRestored(OLD, 2)
})

step('a prune of the release leaves the newest backup whole', async () => {
  await run(OLD, `backup prune ${target} --keep 1d:1d`)
  assert.match(await run(CLI, `backup verify ${target}`), /OK [12] backup/)
  await expectRestored(CLI, 3)
})

test.run()
