// timeout: 600 s
// long
/**
 * All machines are lost, and the cluster is rebuilt from MinIO and the key, by
 * docs/operating/restore.md.
 */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { askFiles } from '../../../client/file-requests.ts'
import { freePort } from '../../support/free-port.ts'
import { cleanUp, eventually, raft, temporaryDirectory } from '../../support/process/harness.ts'
import { leading } from '../../support/process/leading.ts'
import { addUser, asAdmin, type Credentials, endpointOf } from '../../support/process/s3-cluster.ts'
import { seededBytes } from '../../support/seeded-bytes.ts'
import { areInstalled, fileWith } from '../etcd/programs.ts'
import { type AppNode, startApps } from '../functions/workerd/app-cluster.ts'
import { outputOf, startMinio, startProgram, variablesOf } from '../objects/s3-programs.ts'
import { ledgerProject, upTo } from './ledger-app.ts'

const drill = areInstalled('minio', 'restic') ? test : test.skip
test.after(cleanUp)

const withS3 = async () => ({ args: ['--s3', `127.0.0.1:${await freePort()}`] })

async function restic({ node }: AppNode, who: Credentials, ...words: string[]): Promise<string> {
  const endpoint = await endpointOf(node)
  const flags = [
    '--no-cache',
    '--repo',
    `s3:${endpoint}/restic`,
    '--password-file',
    fileWith('secret'),
  ]
  return outputOf(startProgram(['restic', ...flags, ...words], endpoint, who))
}

drill('a backup under load and across a leader kill restores one instant', async () => {
  const minio = await startMinio('vault')
  const env = variablesOf(minio.credentials)
  const target = [
    `${minio.endpoint}/vault/our home`,
    '--key-file',
    join(temporaryDirectory(), 'key'),
  ]
  const apps = await startApps(
    await Promise.all(upTo(3).map(async () => ({ ...(await withS3()), env }))),
  )
  const first = apps[0] as AppNode
  const project = ledgerProject()
  const photos = temporaryDirectory()
  const who = await asAdmin(first.node, (admin) =>
    addUser(admin, 'restic', { write: [{ bucket: 'restic' }] }),
  )
  writeFileSync(join(photos, 'film'), seededBytes(40e6))
  await restic(first, who, 'init')
  await restic(first, who, 'backup', photos)
  await first.raft('put', 'config/colour', 'green')
  await first.raft('config', 'set', 'replace-after=2h')
  await first.raft('deploy', project)
  await first.raft('d1', 'migrate', project)
  await first.setSecret('SECRET', 'kept', 'ledger')
  await first.raft('backup', 'init', ...target)

  const leader = await leading(apps.map(({ node }) => node))
  const [victim, survivor] = [true, false].map((is) =>
    apps.find(({ node }) => (node === leader) === is),
  ) as [AppNode, AppNode]
  let written = 0
  let isWriting = true
  const load = (async () => {
    for (; isWriting && written < 900; written++)
      await survivor.until(`${written + 1}`, undefined, 'ledger')
  })()
  await eventually('some writes', () => written > 10)
  const before = written
  const running = survivor.raft('backup', 'run', ...target, '--rate', '3MB')
  await eventually('a chunk on the target', () =>
    existsSync(join(minio.folder, 'vault/our home/chunks')),
  )
  const after = written
  await sleep(1000)
  await victim.killAll()
  assert.not.ok(existsSync(join(minio.folder, 'vault/our home/backups')))
  await running.finally(() => {
    isWriting = false
  })
  await load
  for (const app of apps) {
    if (app !== victim) await app.killAll()
    rmSync(`${app.node.options.data}`, { recursive: true, maxRetries: 5 })
  }

  assert.match((await raft(['backup', 'verify', ...target], { env })).stdout, /^OK 1 backup/)
  const data = temporaryDirectory()
  const restored = await raft(
    ['backup', 'restore', ...target, '--data', data, '--take-over', '--json'],
    { env },
  )
  assert.is(restored.code, 0, restored.stdout + restored.stderr)
  const topic = readFileSync(JSON.parse(restored.stdout).invitationFile, 'utf8').trim()
  const [, fresh] = (await startApps([
    { topic, data },
    { ...(await withS3()), topic, env },
  ])) as [AppNode, AppNode]
  await fresh.raft('files', 'check')
  assert.is((await fresh.node.status()).objects?.isCollectionHeld, false)
  await fresh.raft('backup', 'run', ...target)
  const { head } = await asAdmin(fresh.node, (admin) =>
    askFiles(admin, 'credentials', { user: 'restic' }),
  )
  const again = { accessKeyId: head.accessKey, secretAccessKey: head.secretKey }
  assert.match(await restic(fresh, again, 'check', '--read-data'), 'no errors were found')
  assert.match(await fresh.raft('get', 'config/colour'), 'green')
  assert.match(await fresh.raft('config', '--json'), '7200000')
  assert.is(await fresh.until('secret', undefined, 'ledger'), 'kept')
  const stores: number[][] = await fresh.until('all', undefined, 'ledger')
  const counts = stores.map(({ length }) => length)
  assert.equal(stores, counts.toSorted((a, b) => b - a).map(upTo))
  const fewest = Math.min(...counts)
  const most = Math.max(...counts)
  assert.ok(
    fewest >= before && most <= fewest + 1 && most <= after + 1,
    `${before} ${counts} ${after}`,
  )
  await fresh.until('1000', undefined, 'ledger')
})

test.run()
