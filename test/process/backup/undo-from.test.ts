// timeout: 400 s
// long
/** `undo --from` brings a prefix or an app from a backup into a living cluster. */
import { hash, randomBytes } from 'node:crypto'
import { readdirSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../support/free-port.ts'
import { DiskCluster, removeAll } from '../../support/process/disk-cluster.ts'
import { eventually, temporaryDirectory } from '../../support/process/harness.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'
import { type AppNode, startApps } from '../functions/workerd/app-cluster.ts'
import { ledgerProject, upTo } from './ledger-app.ts'

test.after.each(removeAll)

const OTHER_TOPIC = { topic: randomBytes(32).toString('hex') }

function newTarget() {
  const root = temporaryDirectory()
  const folder = join(root, 'target')
  const chunks = () =>
    readdirSync(join(folder, 'chunks'), { recursive: true, encoding: 'utf8' })
      .filter((name) => name.includes('/'))
      .map((name) => join(folder, 'chunks', name))
  return { words: [folder, '--key-file', join(root, 'key')], chunks }
}

async function putInParts(cluster: DiskCluster, path: string, sizes: number[]): Promise<void> {
  const begun = await cluster.send({
    method: 'POST',
    path: `${path}?uploads`,
    headers: { 'x-amz-meta-note': 'in parts' },
  })
  const upload = `uploadId=${/<UploadId>(\w+)/.exec(`${begun.body}`)?.[1]}`
  let parts = ''
  for (const [at, size] of sizes.entries()) {
    const { headers } = await cluster.send({
      method: 'PUT',
      path: `${path}?partNumber=${at + 1}&${upload}`,
      body: randomBytes(size),
    })
    parts += `<Part><PartNumber>${at + 1}</PartNumber><ETag>${headers.etag}</ETag></Part>`
  }
  const body = Buffer.from(`<CompleteMultipartUpload>${parts}</CompleteMultipartUpload>`)
  assert.is((await cluster.send({ method: 'POST', path: `${path}?${upload}`, body })).status, 200)
}

test('keys and files return into their own cluster, and into one of another topic', async () => {
  const old = await DiskCluster.of([{}])
  const { words, chunks } = newTarget()
  const from = `--from ${words.join(' ')}`
  for (const [key, size] of Object.entries({
    'a/empty': 0,
    'a/small': 900,
    'a/%C3%A9': 70_000,
    'a/large': 5e6,
    b: 1,
  }))
    await old.put(key, size, { 'x-amz-meta-note': 'kept', 'content-type': 'image/png' })
  await putInParts(old, '/bucket/a/parts', [5_300_001, 300_000])
  const described = (cluster: DiskCluster) =>
    Promise.all(
      ['empty', 'small', '%C3%A9', 'large', 'parts', 'parts?partNumber=2'].map(async (key) => {
        const { headers, body } = await cluster.send({ path: `/bucket/a/${key}` })
        const names = ['etag', 'last-modified', 'x-amz-meta-note', 'content-type']
        return [hash('sha256', body), ...names.map((name) => headers[name])]
      }),
    )
  const before = await described(old)
  await asAdmin(old.n(1), async (admin) => {
    await admin.put('k/plain', 'value')
    await admin.put('k/lasting', '', { ttlMs: 600_000 })
    await admin.put('k/brief', '', { ttlMs: 8000 })
  })
  const expired = sleep(12_000)
  await old.run(`backup schedule ${words.join(' ')}`)
  await eventually(
    'a backup',
    async () => typeof (await old.n(1).status()).backup?.ageMs === 'number',
  )
  await old.deleteAll()
  assert.match(
    await old.run('undo files bucket/a/ --from backup'),
    /From backup 1 .*4 to bring back.* 1 unchanged/,
  )
  assert.equal(await described(old), before)
  await old.n(1).kill()

  await expired
  const other = await DiskCluster.of([OTHER_TOPIC])
  assert.match(await other.run(`undo keys k/ ${from}`), '2 to bring back')
  await other.send({ method: 'DELETE', path: '/bucket' })
  await other.run(`undo files bucket/a/ ${from} --dry-run`)
  assert.is((await other.send({ path: '/bucket' })).status, 404)
  await other.run(`undo files bucket/a/ ${from} --at 1`)
  assert.equal(await described(other), before)
  assert.match(await other.run(`undo files bucket/a/ ${from}`), 'Nothing differs')
  await other.put('a/new', 1)
  assert.match(await other.run(`undo files bucket/a/ ${from}`, { code: 3 }), 'brings nothing back')
  assert.match(await other.run('undo keys k/ --no-encryption', { code: 2 }), 'needs --from')

  rmSync(`${chunks().find((path) => Math.abs(statSync(path).size - 300_000) < 100)}`)
  assert.match(
    await other.run(`undo files bucket/a/ --to copy ${from}`, { code: 1 }),
    'for 1 file: copy/parts',
  )
  assert.match(
    await other.run(`undo files bucket/a/ --to copy ${from} --dry-run`),
    /1 to bring back.* 4 unchanged/,
  )
  assert.not.match(`${(await other.send({ path: '/copy?uploads' })).body}`, '<Upload>')
})

test('an app returns under another topic through an outage, but not from a damaged backup', async () => {
  const [old] = (await startApps([{}])) as [AppNode]
  const { words, chunks } = newTarget()
  const project = ledgerProject()
  await old.raft('deploy', project)
  await old.setSecret('SECRET', 'kept', 'ledger')
  await old.raft('d1', 'migrate', project, '--without-point')
  assert.equal(JSON.parse(await old.raft('points', '--json')).points, [])
  for (const number of upTo(2)) await old.until(`${number}`, undefined, 'ledger')
  await asAdmin(old.node, async (admin) => {
    for (const round of upTo(20))
      await Promise.all(upTo(1000).map((at) => admin.put(`apps/ledger/${round}-${at}`, '')))
  })
  for (const action of ['init', 'run']) await old.raft('backup', action, ...words)
  await old.node.kill()

  const [app] = (await startApps([
    { ...OTHER_TOPIC, listen: `127.0.0.1:${await freePort()}` },
  ])) as [AppNode]
  const holds = async (last: number) =>
    assert.equal(await app.until('all', undefined, 'ledger'), Array(4).fill(upTo(last)))
  const undo = ['undo', 'app', 'ledger', '--from', ...words]
  const outage = async () => {
    await asAdmin(app.node, (admin) =>
      eventually('the first write', async () => (await admin.get('apps/ledger/1-1')) !== null),
    )
    await app.node.kill()
    await sleep(13_000)
    app.node.restart()
  }
  await Promise.all([app.raft(...undo), outage()])
  await holds(2)
  assert.is(await app.until('secret', undefined, 'ledger'), 'kept')
  await app.until('3', undefined, 'ledger')
  await holds(3)
  for (const path of chunks()) rmSync(path)
  assert.match(
    (await app.attempt([...undo, '--to', 'twin'])).stderr,
    /damaged data[\s\S]*Nothing was changed/,
  )
  assert.not.match(await app.raft('functions'), 'twin')
})

test('the default of an app that would only remove its keys is refused', async () => {
  const [app] = (await startApps([{}])) as [AppNode]
  await app.raft('deploy', ledgerProject())
  await app.raft('config', 'set', 'restore-points=1s:1m')
  await eventually('a point', async () => Boolean((await app.node.status()).points?.count))
  await app.raft('config', 'set', 'restore-points=off')
  await app.raft('put', 'apps/ledger/new', 'value')
  const { stdout, stderr } = await app.attempt(['undo', 'app', 'ledger'])
  assert.match(stderr, 'brings nothing back', stdout + stderr)
  assert.match(await app.raft('get', 'apps/ledger/new'), 'value')
})

test.run()
