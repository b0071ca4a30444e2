// timeout: 400 s
// long
/**
 * A cluster of 0.4.0 is upgraded under traffic. It has zones, a quota, restore points, a domain, a
 * webhook and a schedule of backups, and each stays in use after each node's upgrade.
 */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { askFiles } from '../../../client/file-requests.ts'
import { bodyOf, DOMAIN, FAR_CRON } from '../../fixtures/v4/contents.ts'
import { NAMED_CERTIFICATES } from '../../support/network/certificate.ts'
import { eventually, temporaryDirectory } from '../../support/process/harness.ts'
import {
  addUser,
  asAdmin,
  type Credentials,
  endpointOf,
  raw,
} from '../../support/process/s3-cluster.ts'
import { haveRelease } from '../../support/release.ts'
import { fileWith } from '../etcd/programs.ts'
import type { AppNode } from '../functions/workerd/app-cluster.ts'
import { pageAt } from './domain-page.ts'
import { Bucket, endTraffic, upgradeUnderTraffic } from './upgrade-traffic.ts'
import { dataOf, outputOf, type Version } from './versions.ts'

const withRelease = haveRelease('0.4.0') ? test : test.skip
const ZONES = ['home', 'parents', 'office']
const PAGE = '/site/page'
const backups = [temporaryDirectory(), '--key-file', fileWith('the key of the backups')]
let keys: Credentials

const alerts: string[] = []
const receiver = createServer((request, response) => {
  alerts.push(`${request.url}`)
  request.resume().on('end', () => response.end())
})

test.after(() => endTraffic().finally(() => receiver.close()))

const run = (version: Version, { node }: AppNode, ...words: string[]) =>
  outputOf(version, [...words, ...dataOf(node)])

/** Repeats a request while the node answers 503, as it does during an election. */
function s3({ node }: AppNode, method: string, path: string, body?: Buffer) {
  return eventually(`${method} ${path}`, async () => {
    const answer = await raw(await endpointOf(node), keys, { method, path, ...(body && { body }) })
    return answer.status !== 503 && answer
  })
}

async function begin(apps: readonly AppNode[]): Promise<void> {
  // The last node to be upgraded owns the schedule of backups.
  const last = apps.at(-1) as AppNode
  const old = (...words: string[]) => run('0.4.0', last, ...words)
  keys = await asAdmin(last.node, async (admin) => {
    await askFiles(admin, 'createBucket', { bucket: 'site', isPublic: true })
    return addUser(admin, 'editor', { write: [{ bucket: 'site' }] })
  })
  assert.is((await s3(last, 'PUT', PAGE, bodyOf(PAGE))).status, 200)
  await once(receiver.listen(0, '127.0.0.1'), 'listening')
  const webhook = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/hook`
  const [{ cert, key }] = NAMED_CERTIFICATES
  await old('bucket', 'set', 'site', '--max-objects', '1')
  await old('bucket', 'set', Bucket, '--zones', '2', '--max-size', '1GB')
  await old(
    'domain',
    'add',
    DOMAIN,
    '--bucket',
    'site',
    '--cert',
    fileWith(cert),
    '--key',
    fileWith(key),
  )
  await old('alerts', 'set', webhook, '--after', '1h')
  await old('backup', 'schedule', ...backups, '--cron', FAR_CRON)
  await last.node.running.waitForEvent('backup.made')
  await old('points', 'take')
}

async function check(apps: readonly AppNode[], at: number): Promise<void> {
  const [upgraded, other] = [apps[at], apps[(at + 1) % 3]] as [AppNode, AppNode]
  assert.is((await s3(upgraded, 'PUT', '/site/second', bodyOf(''))).code, 'QuotaExceeded')
  // The two versions take turns to undo a delete, each from a point that 0.4.0 has taken.
  assert.is((await s3(upgraded, 'DELETE', PAGE)).status, 204)
  const [version, through] =
    at === 1 ? (['0.4.0', other] as const) : (['present', upgraded] as const)
  await run(version, through, 'undo', 'files', 'site', '--yes')
  assert.ok((await s3(other, 'GET', PAGE)).body.equals(bodyOf(PAGE)))
  assert.is(await pageAt(upgraded.node, DOMAIN, '/page'), `${bodyOf(PAGE)}`)
  const { backup } = await upgraded.node.status()
  assert.equal([backup?.cron, backup?.isLate, backup?.failure], [FAR_CRON, false, undefined])
  if (at === 0) await run('present', upgraded, 'backup', 'run', ...backups)
  if (at < 2) return
  const layout = await run('present', upgraded, 'layout')
  for (const zone of ZONES) assert.match(layout, zone)
  await run('present', upgraded, 'alerts', 'test')
  assert.equal(alerts, ['/hook', '/hook'])
  assert.match(await outputOf('present', ['backup', 'verify', ...backups]), 'OK 2 backups')
}

withRelease('no acknowledged write is lost, whichever version leads', () =>
  upgradeUnderTraffic('0.4.0', {
    argsOf: (at) => ['--zone', `${ZONES[at]}`, '--https', '127.0.0.1:0', '--http-port', '0'],
    begin,
    check,
  }),
)

test.run()
