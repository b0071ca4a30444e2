// timeout: 400 s
// long
/**
 * Writes that are held back while their caller goes on (rule 65), with real workerd and clients.
 */
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { PutObjectCommand } from '@aws-sdk/client-s3'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Client } from '../../../../client/client.ts'
import { idOfBlob, loadBlob } from '../../../../functions/store/blobs.ts'
import { deleteBlobsExcept, upload } from '../../../../functions/store/uploads.ts'
import { exclusively } from '../../../../functions/store/versions.ts'
import { getFile, listFiles, putFile } from '../../../../functions/workerd/files.ts'
import { accessOf } from '../../../../hosting/access.ts'
import { cleanUp, eventually, temporaryDirectory } from '../../../support/process/harness.ts'
import { addUser, asAdmin, endpointOf, sdkClient } from '../../../support/process/s3-cluster.ts'
import { type AppNode, signalAll } from '../workerd/app-cluster.ts'
import { call, series, sqlApp, startNodes } from './sql-app.ts'

const test = suite('late writes')
const folder = temporaryDirectory()
const bucket = 'fn-shop'
const HOLD = join(folder, 'hold')
const HELD = join(folder, 'held')
/**
 * In the node's HTTP server, it holds back the next PUT whose URL ends as the file HOLD says, until
 * the file HELD is deleted.
 */
const PRELOAD = `const [fs, { Server }] = [require('node:fs'), require('node:http')]
const [HOLD, HELD, { emit }] = [...${JSON.stringify([HOLD, HELD])}, Server.prototype]
Server.prototype.emit = function (...args) {
  const [event, request] = args
  const isHeld = event === 'request' && request.method === 'PUT' && fs.existsSync(HOLD) &&
    new RegExp(fs.readFileSync(HOLD, 'utf8')).test(request.url)
  if (!isHeld) return emit.apply(this, args)
  fs.renameSync(HOLD, HELD)
  const timer = setInterval(() => {
    if (fs.existsSync(HELD)) return
    clearInterval(timer)
    emit.apply(this, args)
  }, 20)
  return true
}`
let app: AppNode

const sql = (text: string) => app.until(call('sql', text), undefined, 'shop')

/** Lists the newest session's batches, which sort first. Earlier ones stay for a moment. */
async function batchesOf(admin: Client) {
  const files = await listFiles(admin, { bucket, key: 'v1/do/' })
  const batches = files.filter(({ key }) => key.includes('/log/'))
  return batches.filter(({ key }) => dirname(key) === dirname(`${batches[0]?.key}`))
}

/** The next session has a snapshot that outweighs its log, so that the log is merged. */
async function restart(): Promise<number> {
  signalAll(app.instancePids, 'SIGKILL')
  return (await sql('SELECT count(*) FROM notes'))[0][0]
}

async function untilMerged(admin: Client): Promise<void> {
  await eventually('a merge', async () => (await batchesOf(admin)).length < 30 || sleep(200, false))
}

test.before(async () => {
  writeFileSync(join(folder, 'hold.cjs'), PRELOAD)
  ;[app] = await startNodes({
    args: ['--s3', '127.0.0.1:0'],
    env: { NODE_OPTIONS: `--require ${join(folder, 'hold.cjs')}` },
  })
  await app.raft('deploy', sqlApp('shop'))
  await sql(`CREATE TABLE photos AS ${series(2)} SELECT randomblob(500000) FROM n`)
  await sql('CREATE TABLE notes (text)')
})
test.after.each(() => {
  for (const path of [HOLD, HELD]) rmSync(path, { force: true })
})
test.after(cleanUp)

test('the last batch before a merge arrives after that merge', () =>
  asAdmin(app.node, async (admin) => {
    const insert = (times: number) =>
      app.ask(call('repeat', "INSERT INTO notes VALUES ('a')", times), 'shop')
    const before = await restart()
    await insert(126)
    writeFileSync(HOLD, '/log/')
    // workerd gives the PUT up after 20 s, and sends the batch again when it closes the object.
    const failing = app.send(call('sql', "INSERT INTO notes VALUES ('a')"), 'shop').catch(() => {})
    await eventually(
      'the retry',
      async () => (await batchesOf(admin)).length !== 126 || sleep(500, false),
      60_000,
    )
    await failing
    await insert(5)
    await untilMerged(admin)
    assert.ok(existsSync(HELD))
    rmSync(HELD)
    await sleep(1000)
    assert.is(await restart(), before + 132)
    assert.not.match(app.log, 'missing frames')
  }))

for (const [bytes, outcome, kept] of [
  [1, /keeps all later writes/, 130],
  [1000, /goes back to that time/, 0],
] as const) {
  test(`a log in which a late write has replaced a merged batch opens, with rows of ${bytes} bytes`, () =>
    asAdmin(app.node, async (admin) => {
      const insert = (times: number) =>
        app.ask(call('repeat', `INSERT INTO notes VALUES (zeroblob(${bytes}))`, times), 'shop')
      const before = await restart()
      await insert(127)
      const path = { bucket, key: `${(await batchesOf(admin)).at(-1)?.key}` }
      const stray = await getFile(admin, path)
      await insert(3)
      await untilMerged(admin)
      await putFile(admin, path, stray)
      assert.is(await restart(), before + kept)
      assert.equal(await sql('PRAGMA quick_check'), [['ok']])
      await eventually("the host's report", () => outcome.test(app.log))
      assert.match(await app.raft('points'), 'before functions mend shop')
    }))
}

test('a log that is mended while its object is open loses no later write', () =>
  asAdmin(app.node, async (admin) => {
    const insert = (times: number) =>
      app.ask(call('repeat', "INSERT INTO notes VALUES ('a')", times), 'shop')
    const before = await restart()
    await insert(127)
    const path = { bucket, key: `${(await batchesOf(admin)).at(-1)?.key}` }
    const stray = await getFile(admin, path)
    await insert(3)
    await untilMerged(admin)
    await putFile(admin, path, stray)
    await app.raft('functions', 'mend', 'shop', `${path.key.split('/')[3]}`)
    await insert(20)
    assert.is(await restart(), before + 150)
  }))

test("an S3 client's PUT arrives after its retry and its next version", () =>
  asAdmin(app.node, async (admin) => {
    await app.raft('bucket', 'create', 'docs')
    const s3 = sdkClient(
      await endpointOf(app.node),
      await addUser(admin, 'ada', { write: [{ bucket: 'docs' }] }),
    )
    const put = (Body: string, abortSignal = new AbortController().signal) =>
      s3.send(new PutObjectCommand({ Bucket: 'docs', Key: 'a', Body }), { abortSignal })
    writeFileSync(HOLD, '/docs/a')
    const patience = new AbortController()
    const first = put('old', patience.signal).catch(() => {})
    await eventually('the held PUT', () => existsSync(HELD))
    patience.abort()
    await first
    for (const body of ['old', 'new']) await put(body)
    rmSync(HELD)
    await sleep(1000)
    assert.is(`${await getFile(admin, { bucket: 'docs', key: 'a' })}`, 'new')
  }))

test('the clean-up of a deploy arrives after the next deploy has found its blob stored', () =>
  asAdmin(app.node, async (admin) => {
    const access = await accessOf(admin)
    const bytes = Buffer.from('code')
    const blob = { ...idOfBlob(bytes), bytes: () => bytes }
    const late: (() => Promise<unknown>)[] = []
    const timingOut = new Proxy(admin, {
      get(client, name: 'txn') {
        const method = (client[name] as (...args: unknown[]) => Promise<unknown>).bind(client)
        if (!['txn', 'delete'].includes(name)) return method
        return (first: unknown) =>
          Promise.reject(new Error(`${late.push(() => method(first))} held`))
      },
    })
    await exclusively(access, 'site', async (held) => {
      await upload(access, 'site', [blob], held)
      await deleteBlobsExcept(
        { ...access, client: timingOut },
        'site',
        { kept: [], files: [] },
        held,
      ).catch(() => {})
    })
    await exclusively(access, 'site', (held) => upload(access, 'site', [blob], held))
    assert.is(late.length, 1)
    await late[0]?.()
    assert.equal(await loadBlob(admin, 'site', blob), bytes)
  }))

test.run()
