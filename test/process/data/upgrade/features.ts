/**
 * The features that a cluster uses while it is upgraded. A release adds a row for each of its own.
 * The rows run in their order, so one may use what an earlier one has set up.
 */
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { chmodSync, readdirSync, readFileSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { PACKS_FOLDER } from '../../../../objects/packs/format.ts'
import type * as Admin from '../../../../server/admin.ts'
import { bodyOf, DOMAIN, FAR_CRON } from '../../../fixtures/v4/contents.ts'
import { ASSETS, LONG_VALUE } from '../../../fixtures/v6/contents.ts'
import { filesIn, flipBit } from '../../../support/backup-lab.ts'
import { freePort } from '../../../support/free-port.ts'
import { NAMED_CERTIFICATES } from '../../../support/network/certificate.ts'
import { eventually, http, TOPIC, temporaryDirectory } from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { importRelease, LAST_RELEASE } from '../../../support/release.ts'
import { seededBytes } from '../../../support/seeded-bytes.ts'
import { fileWith } from '../../etcd/programs.ts'
import { call, sqlApp } from '../../functions/databases/sql-app.ts'
import { STATEFUL_APP } from '../../functions/workerd/app-cluster.ts'
import { pageAt } from '../domain-page.ts'
import { useEverything, useLevel2 } from '../library-use.ts'
import { outputOf } from '../versions.ts'
import type { Installation } from './installation.ts'
import { Bucket } from './traffic.ts'

export type Round = 'before' | 'after'

export interface Feature {
  readonly name: string
  /** Returns flags of a node. The upgraded node gets the same. */
  flags?(at: number): string[] | Promise<string[]>
  readonly env?: NodeJS.ProcessEnv
  setUp?(): Promise<unknown>
  /**
   * Reads and writes as a user of the release does. It runs before and after the upgrade, and both
   * results must be equal. So a write is undone, or has the round in its name.
   */
  probe(round: Round): Promise<unknown>
  /** Runs when this node has been upgraded. Before the last one, the cluster is mixed. */
  afterNode?(at: number): Promise<unknown>
  /** Runs when the feature level has risen. */
  afterAll?(): Promise<unknown>
}

export function featuresOf(cluster: Installation): Feature[] {
  return [keys, files, apps, operations, access, limits].flatMap((rowsOf) => rowsOf(cluster))
}

const MIB = 2 ** 20
/**
 * A command that reads the state itself must know its level, so the changelog says to upgrade it.
 */
const readerOf = (round: Round) => (round === 'after' ? ({ version: 'present' } as const) : {})

const ROUNDS: readonly Round[] = ['before', 'after']
const PAGE = '/site/page'

const digestOf = (data: string | Uint8Array) => createHash('sha256').update(data).digest('hex')
const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => assert.unreachable('the call was not refused'),
    ({ code }) => code,
  )

const adminLibrary = () => importRelease<typeof Admin>(LAST_RELEASE, 'server/admin.js')

function keys(cluster: Installation): Feature[] {
  let lease: number
  let user: string
  let roaming: string
  let erased: number
  return [
    {
      name: 'the commands for keys',
      setUp: () => cluster.run('put shop/greeting grüße'),
      async probe() {
        const compare = [{ key: 'shop/stock', target: 'value', op: '=', value: '2' }]
        const steps = [{ op: 'increment', key: 'shop/orders' }]
        // biome-ignore lint/suspicious/noThenProperty: this is the file format of `txn`.
        const input = JSON.stringify({ compare, then: steps })
        const results = [
          (await cluster.run('increment shop/stock 2')).replace(/revision \d+/, 'revision'),
          await cluster.refused('cas shop/stock 1 0'),
          await cluster.refused('get shop/absent'),
        ]
        await cluster.run('txn', { input })
        results.push(await cluster.run('list shop/', { at: 1 }))
        for (const key of ['shop/stock', 'shop/orders']) await cluster.db.delete(key)
        return results
      },
    },
    {
      name: 'the library',
      probe: (round) => useEverything(cluster.db, `library ${round}`),
      afterAll: async () => useEverything(await cluster.connect('present'), 'present library'),
    },
    {
      name: 'a lock, a lease and a job that has run once',
      async setUp() {
        lease = (await cluster.db.grantLease(3_600_000)).lease
        await cluster.db.put('leased', 'held', { lease })
      },
      async probe(round) {
        await cluster.db.keepLease(lease)
        return [
          await cluster.db.get('leased'),
          await cluster.db.once('job', () => round),
          await cluster.run('lock nightly -- echo held'),
        ]
      },
    },
    {
      name: 'tokens',
      probe: () => cluster.run('token'),
      async afterAll() {
        assert.is(await cluster.run('token', { version: 'present' }), cluster.token)
      },
    },
    {
      name: 'keys that expire, etcd and export',
      async probe(round) {
        await useLevel2(cluster.db, cluster.app().node, `level 2 ${round}`)
        const input = await cluster.run('export --prefix shop/')
        await cluster.db.delete('shop/greeting')
        await cluster.run('import', { input })
        return cluster.db.get('shop/greeting')
      },
    },
    {
      name: 'a user',
      async setUp() {
        user = await cluster.run('user add alice --read shop/')
      },
      async probe() {
        const db = await cluster.connect(LAST_RELEASE, user)
        const results = [await db.get('shop/greeting'), await codeOf(db.put('shop/greeting', ''))]
        db.close()
        return results
      },
    },
    {
      name: 'a roaming user',
      async setUp() {
        roaming = await cluster.run('user add laptop --roaming --read shop/')
      },
      probe: () => cluster.runAs(roaming, 'get shop/greeting'),
    },
    {
      name: 'appends beyond 64 KiB',
      async probe() {
        for (const part of [LONG_VALUE, LONG_VALUE]) await cluster.db.append('appended', part)
        assert.is(await cluster.db.get('appended'), LONG_VALUE + LONG_VALUE)
        await cluster.db.delete('appended')
      },
    },
    {
      name: 'a purge',
      async setUp() {
        erased = (await cluster.db.put('erased', 'a secret')).revision
        await cluster.db.delete('erased')
        await cluster.run('snapshot purge --yes')
      },
      async probe(round) {
        const code = await codeOf(cluster.db.get('erased', { atRevision: erased }))
        // A purge ends the watches that are behind, so the next one waits until the traffic is
        // over.
        if (round === 'after') await cluster.run('snapshot purge --yes')
        return code
      },
    },
  ]
}

function files(cluster: Installation): Feature[] {
  const sizes = { inline: 100, small: 50_000, large: 1.5 * MIB }
  const uploaded = seededBytes(sizes.large)
  const packed = Array.from({ length: 8 }, (_, at) => `/files/packed/${at}`)
  return [
    {
      name: 'files',
      flags: async () => ['--s3', `127.0.0.1:${await freePort()}`],
      async setUp() {
        await cluster.run(['user', 'add', 'editor', '--write-bucket', '*'])
        await cluster.run('bucket create files')
        const access = JSON.parse(await cluster.run('bucket access files --user editor --json'))
        cluster.keys = { accessKeyId: access.accessKey, secretAccessKey: access.secretKey }
        assert.is((await cluster.s3(0, 'PUT', `/${Bucket}`)).status, 200)
        for (const [name, size] of Object.entries(sizes))
          await cluster.s3(0, 'PUT', `/files/kept/${name}`, seededBytes(size))
      },
      async probe(round) {
        const results: unknown[] = [await cluster.run('files ls files/kept/ --json')]
        for (const name of Object.keys(sizes)) {
          const { status, headers, body } = await cluster.s3(1, 'GET', `/files/kept/${name}`)
          assert.is(status, 200)
          results.push(headers.etag, headers['last-modified'], digestOf(body))
        }
        const source = join(temporaryDirectory(), 'a')
        const copy = join(temporaryDirectory(), 'b')
        writeFileSync(source, uploaded)
        await cluster.run(['files', 'put', source, `files/${round}`])
        await cluster.run(['files', 'get', `files/${round}`, copy], { at: 2 })
        return [...results, digestOf(readFileSync(copy))]
      },
    },
    {
      name: 'a public bucket',
      async setUp() {
        await cluster.run('bucket create site --public')
        assert.is((await cluster.s3(2, 'PUT', PAGE, bodyOf(PAGE))).status, 200)
      },
      async probe() {
        const { url } = await cluster.app().node.running.waitForEvent('s3.listening')
        const { status, text } = await http(`${url}`, PAGE)
        assert.is(status, 200)
        return digestOf(text)
      },
    },
    {
      name: 'packs with deleted records',
      async setUp() {
        for (const path of packed) await cluster.s3(0, 'PUT', path, bodyOf(path))
        for (const path of packed.slice(2, 5)) await cluster.s3(0, 'DELETE', path)
        const folder = `${cluster.app().node.options.data}/objects.d`
        assert.match(`${readdirSync(folder, { recursive: true })}`, `/${PACKS_FOLDER}/`)
      },
      async probe() {
        const read = async (path: string, at: number) => {
          const { code, body } = await cluster.s3(at, 'GET', path)
          return code ?? body.equals(bodyOf(path))
        }
        return Promise.all(packed.map(read))
      },
    },
    {
      name: "the library's files, with a condition and a range",
      async probe() {
        const { files } = await cluster.admin()
        const { etag } = await files.put('files', 'library', uploaded)
        const part = await files.get('files', 'library', { start: 10, end: 20 })
        const results = [etag, await part?.bytes()]
        results.push(await codeOf(files.put('files', 'library', '', { ifMatch: 'another' })))
        await files.delete('files', 'library', { ifMatch: etag })
        return [...results, await files.stat('files', 'library')]
      },
    },
    {
      name: 'a date and an executable bit, and stale reads',
      async setUp() {
        const script = fileWith('#!/bin/sh')
        chmodSync(script, 0o755)
        utimesSync(script, 1e9, 1e9)
        await cluster.run(['files', 'put', script, 'files/script'])
        await cluster.run('bucket set files --stale-reads on')
      },
      async probe() {
        const copy = join(temporaryDirectory(), 'script')
        await cluster.run(['files', 'get', 'files/script', copy, '--stale'], { at: 1 })
        const { mode, mtimeMs } = statSync(copy)
        assert.equal([mode & 0o100, mtimeMs], [0o100, 1e12])
        assert.match(await cluster.run('bucket list'), /^files .*stale/m)
      },
    },
    {
      // Only a cluster in which two members store files keeps earlier versions, as does
      // test/fixtures/v6.
      name: 'files salvage',
      probe: () => cluster.run('files salvage files --json'),
    },
  ]
}

function apps(cluster: Installation): Feature[] {
  const ask = (path: string, name?: string, at = 0) => cluster.app(at).until(path, undefined, name)
  const stores = ['object', 'd1', 'r2']
  const moduleOf = (round: string) =>
    fileWith(
      `export default { fetch: async (_, env) =>
        Response.json(['${round}', env.SECRET, await env.kv.get('shop/greeting')]) }`,
      'hello.js',
    )
  // On the shared port, the path of an asset includes the function's prefix.
  const siteOf = (text: string) =>
    writeFiles(temporaryDirectory(), {
      'index.html': '<h1>Hello</h1>',
      'fn/pages/page.json': `"${text}"`,
    })
  /** Waits for an answer of this version, because a deploy takes a moment to reach each node. */
  const answerOf = (name: string, path: string, version: string) =>
    cluster.app(1).until(path, (answer) => [answer].flat()[0] === version, name)
  /** Waits until the timer of the kept server fires on some node, without a request. */
  const nextTick = async (): Promise<void> => {
    const sinceMs = Date.now()
    const ticks = () => cluster.apps.flatMap(({ log }) => log.match(/(?<=kept at )\d+/g) ?? [])
    await eventually('a tick', () => ticks().some((atMs) => Number(atMs) > sinceMs), 90_000)
  }
  const checkAsset = (at: number, path: string, bytes = ASSETS[path as keyof typeof ASSETS]) =>
    eventually(path, async () => (await cluster.app(at).asset('album', path)).body.equals(bytes))
  return [
    {
      name: 'a function with a secret',
      async setUp() {
        // This is the upgrade step for apps that use keys outside their own prefix.
        for (const user of ['fn_hello', 'fn_retried'])
          await cluster.run(`user add ${user} --read shop/`)
        await cluster.run(['deploy', 'hello', moduleOf('first')])
        await cluster.run('functions secret hello SECRET', { input: 'sesame' })
      },
      async probe(round) {
        const running = await cluster.app().until('', ([, secret]) => secret !== null, 'hello')
        await cluster.run(['deploy', 'hello', moduleOf(round)])
        const deployed = await answerOf('hello', '', round)
        return [running.slice(1), deployed.slice(1)]
      },
    },
    {
      name: 'an app with a Durable Object, D1 and R2',
      async setUp() {
        await cluster.run(['deploy', STATEFUL_APP])
        await cluster.run('functions secret stateful SECRET', { input: 'sesame' })
        await cluster.run(['d1', 'migrate', STATEFUL_APP])
        for (const store of stores) await ask(`${store}-write/kept?${store}`)
      },
      async probe(round) {
        const results = [await cluster.app().until('setting/SECRET', (value) => value !== null)]
        for (const store of stores) {
          await ask(`${store}-write/${round}?new`)
          results.push(
            await ask(`${store}-read/kept`),
            [await ask(`${store}-read/${round}`)].flat()[0],
          )
        }
        const query = "SELECT * FROM cells WHERE name = 'kept'"
        return [
          ...results,
          await cluster.run(['d1', 'execute', 'main', query, '--function', 'stateful']),
        ]
      },
      async afterNode(at) {
        assert.is(await ask('setting/SECRET', undefined, at), 'sesame')
        for (const store of stores)
          assert.is([await ask(`${store}-read/kept`, undefined, at)].flat()[0], store)
      },
    },
    {
      name: 'a Workflow that waits',
      async setUp() {
        for (const round of ROUNDS) {
          await ask(`order/order-${round}`)
          await cluster.app().until(`object-read/order-${round}`, (count) => count === 1)
        }
      },
      async probe(round) {
        await ask(`pay/order-${round}?paid`)
        const isComplete = ({ status }: { status: string }) => status === 'complete'
        return (await cluster.app().until(`order-status/order-${round}`, isComplete)).output
      },
    },
    {
      name: 'a shared database',
      setUp: () => cluster.run(['deploy', sqlApp('job', { database_name: 'main' })]),
      async probe(round) {
        await ask(call('sql', `REPLACE INTO cells VALUES ('job-${round}', 'shared')`), 'job')
        return [
          await ask(call('sql', "SELECT value FROM cells WHERE name = 'kept'"), 'job'),
          await ask(`d1-read/job-${round}`),
        ]
      },
    },
    {
      name: 'a site',
      setUp: () => cluster.run(['deploy', 'pages', siteOf('first')]),
      async probe(round) {
        await ask('page.json', 'pages')
        const { status, text, headers } = await cluster.app().send('', 'pages')
        await cluster.run(['deploy', 'pages', siteOf(round)])
        await answerOf('pages', 'page.json', round)
        return [status, text, headers.get('etag')]
      },
    },
    {
      name: 'a server',
      setUp() {
        const code = `require('node:http')
          .createServer(({ method }, response) => response.end(JSON.stringify(method)))
          .listen(3000)`
        return cluster.run(['deploy', 'server', fileWith(code, 'server.js')])
      },
      probe: () => ask('', 'server'),
    },
    {
      name: 'a server that is kept running',
      setUp() {
        const code = `setInterval(() => console.log('kept at', Date.now()), 1000)
          require('node:http').createServer().listen(3000)`
        return cluster.run(['deploy', 'kept', fileWith(code, 'server.js'), '--keep-running'])
      },
      probe: nextTick,
      afterNode: nextTick,
    },
    {
      name: 'a large site',
      setUp: () => cluster.run(['deploy', 'album', writeFiles(temporaryDirectory(), ASSETS)]),
      async probe(round) {
        await checkAsset(0, 'photos/large.jpg')
        const folder = writeFiles(temporaryDirectory(), { ...ASSETS, 'round.txt': round })
        await cluster.run(['deploy', 'album', folder])
        await checkAsset(1, 'round.txt', Buffer.from(round))
        await checkAsset(1, 'photos/small.jpg')
        return (await cluster.run('files ls fn.assets/album/')).match(/[\da-f]{64}/g)
      },
      afterNode: (at) => checkAsset(at, 'photos/large.jpg'),
    },
    {
      name: 'a deploy and a rollback by a program, with retries',
      async probe(round) {
        const apps = new (await adminLibrary()).Apps(await cluster.admin())
        const name = 'retried'
        if (round === 'before') await cluster.run(['deploy', name, moduleOf(''), '--retries', '2'])
        const { version } = await apps.deploy(moduleOf(round), { name })
        await apps.deploy(moduleOf('a mistake'), { name })
        await apps.rollback(name, { to: version })
        assert.match(await cluster.run('functions'), /retried .*retries 2/)
        return (await answerOf(name, '', round)).slice(1)
      },
    },
  ]
}

function operations(cluster: Installation): Feature[] {
  const zones = ['home', 'parents', 'office']
  const manual = temporaryDirectory()
  const scheduled = [temporaryDirectory(), '--key-file', fileWith('the key of the backups')]
  const alerts: string[] = []
  const present = { version: 'present' } as const
  const checkQuota = async (at: number) =>
    assert.is((await cluster.s3(at, 'PUT', '/site/second', bodyOf(''))).code, 'QuotaExceeded')
  const checkSchedule = async (at: number) => {
    const { backup } = await cluster.app(at).node.status()
    assert.equal([backup?.cron, backup?.isLate, backup?.failure], [FAR_CRON, false, undefined])
  }
  return [
    {
      name: 'members, settings and a snapshot',
      async probe(round) {
        const file = join(temporaryDirectory(), 'snapshot')
        await cluster.run(['snapshot', 'save', file])
        // Only the present version can restore a snapshot of its own feature level.
        const flags = ['--data', temporaryDirectory(), '--topic', TOPIC]
        if (round === 'after') await outputOf('present', ['snapshot', 'restore', file, ...flags])
        const members: { memberId: number; role: string }[] = JSON.parse(
          await cluster.run('members --json'),
        )
        return [
          members.map(({ memberId, role }) => [memberId, role]),
          JSON.parse(await cluster.run('status --json')).clusterId,
          await cluster.run('config get max-voters'),
        ]
      },
    },
    {
      name: 'zones',
      flags: (at) => ['--zone', `${zones[at]}`],
      setUp: () => cluster.run(`bucket set ${Bucket} --zones 2 --max-size 1GB`),
      probe: async () => (await cluster.run('layout')).match(RegExp(zones.join('|'), 'g'))?.sort(),
      async afterAll() {
        const layout = await cluster.run('layout', present)
        for (const zone of zones) assert.match(layout, zone)
      },
    },
    {
      name: 'a bucket at its quota',
      setUp: () => cluster.run('bucket set site --max-objects 1'),
      probe: () => checkQuota(0),
      afterNode: checkQuota,
    },
    {
      name: 'a domain',
      flags: () => ['--https', '127.0.0.1:0', '--http-port', '0'],
      setUp() {
        const [{ cert, key }] = NAMED_CERTIFICATES
        const pem = ['--cert', fileWith(cert), '--key', fileWith(key)]
        return cluster.run(['domain', 'add', DOMAIN, '--bucket', 'site', ...pem])
      },
      probe: async () => digestOf(await pageAt(cluster.app().node, DOMAIN, '/page')),
      async afterNode(at) {
        assert.is(await pageAt(cluster.app(at).node, DOMAIN, '/page'), `${bodyOf(PAGE)}`)
      },
    },
    {
      name: 'a webhook',
      async setUp() {
        const receiver = createServer((request, response) => {
          alerts.push(`${request.url}`)
          request.resume().on('end', () => response.end())
        })
        cluster.atEnd(() => receiver.close())
        await once(receiver.listen(0, '127.0.0.1'), 'listening')
        const { port } = receiver.address() as AddressInfo
        await cluster.run(`alerts set http://127.0.0.1:${port}/hook --after 1h`)
        assert.equal(alerts.splice(0), ['/hook'])
      },
      async probe() {
        await cluster.run('alerts test')
        return alerts.splice(0)
      },
      async afterAll() {
        await cluster.run('alerts test', present)
        assert.equal(alerts.splice(0), ['/hook'])
      },
    },
    {
      name: 'a schedule of backups',
      async setUp() {
        // The last node to be upgraded owns the schedule.
        await cluster.run(['backup', 'schedule', ...scheduled, '--cron', FAR_CRON], { at: 2 })
        await cluster.app(2).node.running.waitForEvent('backup.made')
      },
      probe: () => checkSchedule(0),
      async afterNode(at) {
        await checkSchedule(at)
        if (at === 0) await cluster.run(['backup', 'run', ...scheduled], present)
      },
      async afterAll() {
        assert.match(await outputOf('present', ['backup', 'verify', ...scheduled]), 'OK 2 backups')
      },
    },
    {
      name: 'backups by command',
      setUp: () => cluster.run(['backup', 'init', manual, '--no-encryption']),
      async probe(round) {
        const backup = (action: string, ...words: string[]) =>
          cluster.run(['backup', action, manual, ...words, '--no-encryption'], readerOf(round))
        await backup('run')
        if (round === 'after') assert.match(await backup('verify'), 'OK 2 backups')
        return digestOf(await backup('get', `files/${round}`, '-'))
      },
    },
    {
      name: 'the second copies of a backup',
      async probe(round) {
        const verify = ['backup', 'verify', manual, '--no-encryption', '--json']
        flipBit(join(manual, `${filesIn(manual).findLast((path) => path.startsWith('backups/'))}`))
        const { damagedCopies } = JSON.parse(
          (await cluster.refused(verify, readerOf(round))).stdout,
        )
        const { repaired } = JSON.parse(await cluster.run([...verify, '--repair'], readerOf(round)))
        assert.equal([damagedCopies.length, repaired], [1, 1])
      },
    },
    {
      name: 'export --all',
      async probe(round) {
        const out = join(temporaryDirectory(), 'out')
        await cluster.run(['export', '--all', out], readerOf(round))
        assert.match(readFileSync(join(out, 'keys.jsonl'), 'utf8'), 'shop/greeting')
        const paths = ['buckets/files/kept/large', 'apps/album/assets/photos/large.jpg']
        return paths.map((path) => digestOf(readFileSync(join(out, path))))
      },
    },
    {
      name: 'an admin operation of a program, with its dry run',
      async probe() {
        const { administer } = await adminLibrary()
        const db = await cluster.admin()
        const { blob } = await administer(db, 'points.take', { reason: 'by a program' })
        const { losses } = await administer(db, 'points.remove', { blob, dryRun: true })
        assert.is(losses.length, 1)
        await administer(db, 'points.remove', { blob })
      },
    },
    {
      name: 'restore points',
      async probe(round) {
        await cluster.run('points take')
        await cluster.db.put('shop/greeting', 'a mistake')
        await cluster.run('undo keys shop/ --yes', readerOf(round))
        return cluster.db.get('shop/greeting')
      },
      // The two versions take turns to undo a delete, each from a point that the release has taken.
      async afterNode(at) {
        assert.is((await cluster.s3(at, 'DELETE', PAGE)).status, 204)
        await cluster.run('undo files site --yes', at === 1 ? { at: 2 } : { ...present, at })
        assert.ok((await cluster.s3(at + 1, 'GET', PAGE)).body.equals(bodyOf(PAGE)))
      },
    },
  ]
}

function access(cluster: Installation): Feature[] {
  const statusOf = async (path: string, at = 0) =>
    (await http(await cluster.app(at).node.url(), path)).status
  const links: string[] = []
  const checkLinks = async (at: number) =>
    assert.equal(await Promise.all(links.map((path) => statusOf(path, at))), [401, 200])
  let administrator: string
  return [
    {
      name: 'an administrator on a laptop',
      async setUp() {
        administrator = await cluster.run('user add operator --admin')
      },
      probe: () => cluster.runAs(administrator, 'config get max-voters'),
    },
    {
      name: 'a revoked link',
      async setUp() {
        const url = await cluster.app().node.url()
        const headers = { authorization: `Bearer ${cluster.token}` }
        for (const key of ['kept/inline', 'kept/small']) {
          const body = JSON.stringify({ bucket: 'files', key })
          const { text } = await http(url, '/v1/files/link', { method: 'POST', headers, body })
          links.push(JSON.parse(text).path)
        }
        await cluster.run(['files', 'unshare', url + links[0]])
      },
      probe: () => checkLinks(0),
      afterNode: checkLinks,
    },
    {
      // The harness asks for the status without a token, so only the probe makes access strict.
      name: 'strict access',
      async probe() {
        const kept = await cluster.run('config get access')
        for (const [setting, status] of [
          ['strict', 401],
          ['open', 200],
        ] as const) {
          await cluster.run(`config set access=${setting}`)
          for (const at of cluster.apps.keys())
            await eventually(setting, async () => (await statusOf('/v1/status', at)) === status)
        }
        return kept
      },
    },
  ]
}

/** These rows come last, because they fill the state. */
function limits(cluster: Installation): Feature[] {
  const stateOf = async () => {
    const { state } = await cluster.app().node.status()
    assert.ok(state)
    return state
  }
  let filled = 0
  const fillTo = async (bytes: number): Promise<void> => {
    for (let now = (await stateOf()).bytes; now < bytes; now += MIB / 4)
      await cluster.db.put(`ballast/${filled++}`, Buffer.alloc(MIB / 4))
  }
  const largestKey = 'k'.repeat(4096)
  const largestValue = 'v'.repeat(1.5 * MIB)
  // With this memory, the state has room for 8 MiB.
  const smallMachine = { env: { RAFT_P2P_MEMORY: '128MiB' }, roomBytes: 8 * MIB }
  const limitedByMemory = () =>
    eventually('a limit from memory', async () => (await stateOf()).limitedBy !== undefined)
  const ballast = async () => (await cluster.db.get(`ballast/${filled - 1}`))?.length
  return [
    {
      name: 'the largest key and value',
      setUp: () => cluster.db.put(largestKey, largestValue),
      async probe() {
        const { db } = cluster
        const isKept = (await db.get(largestKey)) === largestValue
        await db.put(largestKey, largestValue)
        return [
          isKept,
          await codeOf(db.put('k'.repeat(4096 + 1), '')),
          await codeOf(db.put('new', Buffer.alloc(1.5 * MIB + 1))),
        ]
      },
    },
    {
      name: 'a state near the limit from memory',
      env: smallMachine.env,
      async setUp() {
        await limitedByMemory()
        assert.is((await stateOf()).bytesMax, smallMachine.roomBytes)
        await fillTo(0.8 * smallMachine.roomBytes)
      },
      probe: ballast,
      afterAll: limitedByMemory,
    },
  ]
}
