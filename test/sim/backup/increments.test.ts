// timeout: 400 s
// long
/**
 * Counts the bytes of a backup after a small change, and damages and prunes what backups share. The
 * node and the runs are production code in this process.
 */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { type AddressInfo, createServer, connect as dial } from 'node:net'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { exclusively } from '../../../backup/exclusive.ts'
import { planPrune, prune } from '../../../backup/prune.ts'
import { copiesOf, Repository } from '../../../backup/repository.ts'
import { BackupRun } from '../../../backup/run.ts'
import { inParallel } from '../../../base/in-parallel.ts'
import { askFiles } from '../../../client/file-requests.ts'
import { connect } from '../../../client/node.ts'
import { defineMachine } from '../../../node/machines/define-machine.ts'
import { FEATURE_LEVEL } from '../../../node/members/feature-level.ts'
import { KvMachine } from '../../../node/state/kv/kv.ts'
import type { StateMachine } from '../../../node/state/machine.ts'
import { createNode } from '../../../server/node.ts'
import { Counter } from '../../support/counter.ts'
import { MockS3, S3_DAMAGES } from '../../support/mock-s3.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'
import { eventually } from '../../support/wait.ts'

const S3_KEYS = { accessKeyId: 'dummy', secretAccessKey: 'dummy', region: 'us-east-1' }
const TEXTS = defineMachine({
  name: 'texts',
  initial: {} as Record<string, string>,
  commands: { set: (all, key: string, text: string) => void Object.assign(all, { [key]: text }) },
})
const ends: (() => unknown)[] = []
test.after.each(async () => {
  for (const end of ends.splice(0)) await end()
})

async function start({
  isCustom = false,
  key = null as string | null,
  machine = TEXTS as () => StateMachine,
} = {}) {
  const data = temporaryDirectory()
  const s3 = await MockS3.start()
  const options = { topic: 'the increments of backups', expect: 1, listen: '127.0.0.1:0', data }
  const node = await createNode(
    { ...options, dht: 'off', lan: false, local: false },
    { log: false, ...(isCustom && { machine }) },
  )
  await node.ready()
  let linkBytes = 0
  const link = createServer((near) => {
    const far = dial(Number(new URL(node.url).port), '127.0.0.1')
    for (const one of [near, far])
      one
        .setNoDelay()
        .on('error', () => {})
        .on('data', ({ length }) => (linkBytes += length))
    near.pipe(far).pipe(near)
  }).listen(0, '127.0.0.1')
  await once(link, 'listening')
  const { token } = (await (await node.client()).admin('token', { role: 'admin' })) as {
    token: string
  }
  const url = `ws://127.0.0.1:${(link.address() as AddressInfo).port}`
  const open = () => connect(url, { token, followLeader: false })
  const db = await open()
  ends.push(
    () => db.close(),
    () => node.stop(),
    () => link.close(),
  )
  const newOwner = `${node.status().clusterId}`
  const repository = await Repository.open({ location: s3.url, s3: S3_KEYS, key }, { newOwner })
  const set = (name: string, text: string) =>
    isCustom ? db.call('set', [name, text]) : db.put(name, text)
  return {
    ...{ s3, db, url, data, repository, set },
    fill: (count: number, keyOf = (at: number) => `key/${at}`, bytes = 8000) =>
      inParallel(Array(count).keys(), 100, (at) =>
        set(keyOf(at), randomBytes(bytes / 2).toString('hex')),
      ),
    async backUp() {
      const client = await open()
      const before = linkBytes
      const run = new BackupRun(client, repository, { stop: client.closed })
      const backup = await run.run().finally(() => client.close())
      return { ...backup, sentBytes: run.sentBytes, linkBytes: linkBytes - before }
    },
    keepNewest: () =>
      exclusively(db, repository, db.closed, async (turn) =>
        prune(repository, await planPrune(repository, [{ everyMs: 1, count: 1 }], turn), turn),
      ),
    /** Runs `work` before the next write to this folder. */
    before(folder: string, work: () => Promise<unknown>): void {
      s3.fault = async (method, path) => {
        if (method !== 'PUT' || !path.startsWith(folder)) return
        s3.fault = () => null
        await work()
      }
    },
    async verify(): Promise<void> {
      for (const one of await repository.backups(await repository.names()))
        await repository.stateOf(one).blobs()
    },
  }
}

for (const isCustom of [false, true]) {
  const kind = isCustom ? 'a custom machine' : 'keys'

  test(`${kind}: a small change costs under a tenth, on the target and on the link`, async () => {
    const site = await start({ isCustom, key: 'the key' })
    site.s3.fault = (method) => method === 'DELETE' && '403 AccessDenied'
    await site.fill(1500)
    assert.ok((await site.backUp()).linkBytes > 12e6)
    const changes = {
      'a key at the start': () => site.set('!', ''),
      'three shorter values': () => site.fill(3, (at) => `key/${400 * at}`, 10),
      'a key that changes all the time': () => site.fill(200, () => 'hot'),
    }
    for (const [name, change] of Object.entries(changes)) {
      await change()
      const { sentBytes, linkBytes } = await site.backUp()
      assert.ok(Math.max(sentBytes, linkBytes) < 1.2e6, `${name}: ${sentBytes}, ${linkBytes}`)
    }
    assert.equal(readdirSync(join(site.data, 'snapshots')), [])
    for (const path of site.s3.keys('segments/'))
      assert.is(Number(site.s3.objects.get(path)?.length) % 4096, 0)
  })

  test(`${kind}: a prune keeps what is shared, and erases the old values`, async () => {
    const site = await start({ isCustom })
    const hasSecret = () => [...site.s3.objects.values()].some((one) => one.includes('erase me'))
    await site.fill(50)
    await site.set('key/3', 'erase me, erase me')
    await site.backUp()
    await site.set('key/3', '')
    const backup = await site.backUp()
    assert.ok(hasSecret())
    assert.equal((await site.keepNewest()).removed, [1])
    await site.verify()
    assert.not.ok(hasSecret())
    assert.is(
      site.s3.keys('segments/').length,
      2 * (await site.repository.segmentsOf(backup)).length,
    )
  })
}

test('a hand-written machine is cloned only for snapshots, so its backups are whole files', async () => {
  const site = await start({ isCustom: true, machine: () => new Counter() })
  assert.is((await site.backUp()).isSegmented, false)
  await site.verify()
})

for (const how of S3_DAMAGES)
  test(`a run repairs lost and damaged segments, also for the backup before: ${how}`, async () => {
    const site = await start()
    await site.fill(200)
    const segments = await site.repository.segmentsOf(await site.backUp())
    const [lost, damaged] = segments
      .slice(segments.length >> 1)
      .map(({ id }) => site.s3.keys('segments/').find((path) => path.endsWith(id)))
    for (const path of copiesOf(`${lost}`)) site.s3.objects.delete(path)
    for (const path of copiesOf(`${damaged}`)) site.s3[how](path)
    assert.match(await site.verify().then(String, String), 'is missing')
    await site.backUp()
    await site.verify()

    site.s3[how](damaged)
    site.s3.fault = (method, path) => method === 'PUT' && path === damaged && '403 AccessDenied'
    await site.repository.stateOf(await site.backUp()).blobs()
    for (const path of site.s3.keys('states/')) site.s3[how](path)
    await site.repository.stateOf(await site.backUp()).blobs()
  })

for (const folder of ['segments/', 'states/', 'backups/'])
  test(`without locks, a run is whole after a prune or a rival before its ${folder}`, async () => {
    const site = await start({ isCustom: true })
    await site.fill(50)
    for (const _ of [1, 2]) await site.backUp()
    site.before(folder, site.keepNewest)
    await site.set('key/3', '')
    await site.backUp()
    await site.verify()

    site.before(folder, () => site.fill(50).then(site.backUp).then(site.keepNewest))
    await site.set('key/4', '')
    await site.repository.stateOf(await site.backUp()).blobs()
    await site.verify()
  })

test('a target that replaces no file goes on with format 1, and any other mixes both', async () => {
  const site = await start()
  site.s3.fault = (method, path) =>
    method === 'PUT' && site.s3.objects.has(path) && '403 AccessDenied'
  assert.is((await site.backUp()).isSegmented, false)
  site.s3.fault = () => null
  assert.is((await site.backUp()).isSegmented, true)
  await site.verify()
  await site.keepNewest()
  assert.equal(site.s3.keys('states/00000001'), [])
  await site.verify()
})

test('the clone of a stalled run is released after many writes, and so is that of a failed one', async () => {
  const site = await start()
  await site.fill(8, undefined, 1e6)
  const { release } = KvMachine.prototype
  const value = await site.db.get('key/7')
  let releases = 0
  KvMachine.prototype.release = function () {
    releases++
    release.call(this)
  }
  ends.push(() => Object.assign(KvMachine.prototype, { release }))
  site.before('segments/', async () => {
    assert.is(releases, 0)
    for (const _ of [1, 2, 3]) await site.fill(8, undefined, 1e6)
    await eventually('the release', () => releases === 1)
  })
  const stored = await site.repository.stateOf(await site.backUp()).value('keys', 'key/7')
  assert.ok(`${Buffer.from(stored ?? [])}` === value)
  site.s3.fault = (method) => method === 'PUT' && '403 AccessDenied'
  assert.match(await site.backUp().then(String, String), 'AccessDenied')
  await eventually('the second release', () => releases === 2)
})

test('a download needs the admin role, and names what is wrong with a request', async () => {
  const { db, url } = await start()
  const errorOf = (asked: Promise<unknown>) => asked.then(String, String)
  for (const [operation, args] of [
    ['token', { role: 'write' }],
    ['users.add', { name: 'all', write: [''] }],
  ] as const) {
    const { token } = (await db.admin(operation, args)) as { token: string }
    const client = await connect(url, { token, followLeader: false })
    ends.push(() => client.close())
    assert.match(
      await errorOf(askFiles(client, 'openState', { readsLevel: FEATURE_LEVEL })),
      'needs the admin role',
    )
  }
  const cutting = { unit: 1, seed: '' }
  assert.match(
    await errorOf(askFiles(db, 'openState', { readsLevel: FEATURE_LEVEL, cutting })),
    '"cutting" must be',
  )
  await askFiles(db, 'openState', { readsLevel: FEATURE_LEVEL })
  assert.match(await errorOf(askFiles(db, 'readSegment', { segment: '' })), '"segment" must be')
  assert.match(await errorOf(askFiles(db, 'nextSegments', {})), 'begin it again')
})

test.run()
