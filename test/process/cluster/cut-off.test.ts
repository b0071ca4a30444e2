// timeout: 240 s
// long
/** What the last of three members still serves, before and after a restart. n3 holds no chunks. */
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../support/free-port.ts'
import { cleanUp, eventually, http, temporaryDirectory } from '../../support/process/harness.ts'
import {
  addUser,
  asAdmin,
  type Credentials,
  chunkFilesOf,
  endpointOf,
  type RawRequest,
  raw,
} from '../../support/process/s3-cluster.ts'
import { writeFiles } from '../../support/project-files.ts'
import { story } from '../../support/story.ts'
import { type AppNode, projectOf, startApps } from '../functions/workerd/app-cluster.ts'

const PHOTO = randomBytes(300_000)
const PLAIN = "export default { fetch: () => Response.json('plain') }"
const COUNTER = `import { DurableObject } from 'cloudflare:workers'
export class Counter extends DurableObject {
  next() {
    const count = (this.ctx.storage.kv.get('count') ?? 0) + 1
    this.ctx.storage.kv.put('count', count)
    return count
  }
}
export default { fetch: async (_, env) => Response.json(await env.COUNTER.getByName('a').next()) }`
const OBJECTS = {
  durable_objects: { bindings: [{ name: 'COUNTER', class_name: 'Counter' }] },
  migrations: [{ tag: 'v1', new_sqlite_classes: ['Counter'] }],
}

const step = story(test)
let n1: AppNode
let n2: AppNode
let n3: AppNode
let owner: Credentials
let guest: Credentials
let cutAtMs = 0

test.after(cleanUp)

async function s3(app: AppNode, request: RawRequest, credentials = owner) {
  return raw(await endpointOf(app.node), credentials, request)
}

async function restart(app: AppNode): Promise<void> {
  app.node.restart()
  await app.node.running.waitForEvent('functions', ({ text }) => /served at/.test(`${text}`))
}

async function expectOwnerReads(): Promise<void> {
  const sinceCutMs = Date.now() - cutAtMs
  const photo = await s3(n1, { path: '/photos/cat.jpg', headers: { origin: 'http://localhost' } })
  assert.ok(photo.body.equals(PHOTO), `${photo.status} ${photo.body.subarray(0, 300)}`)
  assert.is(photo.headers['raft-stale'], 'true')
  const lagMs = Number(photo.headers['raft-lag-ms'])
  assert.ok(lagMs > sinceCutMs - 2000 && lagMs < sinceCutMs + 60_000, `${lagMs}, ${sinceCutMs}`)
  assert.match(`${(await s3(n1, { path: '/photos?list-type=2' })).body}`, '<Key>last.txt</Key>')
  assert.match(`${(await s3(n1, { path: '/' })).body}`, '<Name>photos</Name>')
  const absent = await s3(n1, { path: '/photos/dog.jpg' })
  assert.equal([absent.code, absent.headers['raft-stale']], ['NoSuchKey', 'true'])
  assert.is((await s3(n1, { path: '/photos/cat.jpg' }, guest)).code, 'AccessDenied')

  const swap = { method: 'PUT', path: '/photos/cat.jpg', headers: { 'if-none-match': '*' } }
  for (const request of [{ path: '/papers/tax.txt' }, { ...swap, body: 'x' }]) {
    const { status, body } = await s3(n1, request)
    assert.is(status, 503, request.path)
    assert.match(`${body}`, 'no majority')
  }

  const folder = temporaryDirectory()
  const fetched = await n1.attempt(['files', 'get', '--stale', 'photos', folder])
  assert.match(fetched.stderr, /not up to date, so the changes of the last \d+ s may be missing/)
  assert.ok(readFileSync(join(folder, 'cat.jpg')).equals(PHOTO))
  assert.is(await n1.raft('files', 'get', '--stale', 'papers/tax.txt', '-'), 'tax')
}

async function expectAppsWithoutState(): Promise<void> {
  assert.is((await n1.send('', 'site')).text, '<h1>home</h1>')
  assert.is(await n1.ask('', 'plain'), 'plain')
  assert.is(await n1.ask('', 'module'), 'plain')
  const { status, text } = await n1.send('', 'counter')
  assert.is(status, 503, text)
  assert.match(text, 'no majority: this node reaches 1 of 3 voters')
  // The node's domains and proxy depend on the same report of its host.
  await eventually('that status names the sites', async () =>
    /sites,\s+and\s+apps\s+without\s+state/.test((await n1.attempt(['status'])).stdout),
  )
}

step('with a majority, reads of a bucket that allows stale ones are not marked', async () => {
  const options = async (name: string, ...more: string[]) => ({
    listen: `127.0.0.1:${await freePort()}`,
    args: ['--name', name, '--s3', `127.0.0.1:${await freePort()}`, ...more],
  })
  const all = [await options('n1'), await options('n2'), await options('n3', '--capacity', '0')]
  ;[n1, n2, n3] = (await startApps(all)) as [AppNode, AppNode, AppNode]
  await asAdmin(n1.node, async (admin) => {
    owner = await addUser(admin, 'owner', { write: [{ bucket: '*' }] })
    guest = await addUser(admin, 'guest', { read: [{ bucket: 'photos' }] })
  })
  for (const path of ['/photos', '/papers']) await s3(n1, { method: 'PUT', path })
  assert.match(await n1.raft('bucket', 'set', 'photos', '--stale-reads', 'on'), 'stale reads')
  await n1.raft('deploy', projectOf('plain', PLAIN))
  await n1.raft('deploy', projectOf('counter', COUNTER, OBJECTS))
  const files = writeFiles(temporaryDirectory(), {
    'site/index.html': '<h1>home</h1>',
    'module.js': PLAIN,
  })
  await n1.raft('deploy', 'site', join(files, 'site'))
  await n1.raft('deploy', 'module', join(files, 'module.js'))
  assert.is(await n1.until('', undefined, 'counter'), 1)
  await s3(n1, { method: 'PUT', path: '/photos/cat.jpg', body: PHOTO })
  await s3(n1, { method: 'PUT', path: '/papers/tax.txt', body: 'tax' })
  await eventually('the copy on n1', () => chunkFilesOf(n1.node).length > 0)
  const { status, headers } = await s3(n1, { path: '/photos/cat.jpg' }, guest)
  assert.equal([status, headers['raft-stale']], [200, undefined])
  await asAdmin(n1.node, (admin) =>
    admin.admin('users.revoke', { name: 'guest', read: [{ bucket: 'photos' }] }),
  )
  await s3(n1, { method: 'PUT', path: '/photos/last.txt', body: 'last' })
})

step('a member that is cut off serves its files, sites and apps without state', async () => {
  // No write follows, so only a save of its own puts the last commit index on the disks.
  await pause(2500)
  await Promise.all([n2.killAll(), n3.killAll()])
  cutAtMs = Date.now()
  await n1.node.running.waitForEvent('alarm.raised', ({ kind }) => kind === 'no-quorum')
  await pause(3000)
  await expectOwnerReads()
  await expectAppsWithoutState()
  const refused = await n1.attempt(['files', 'ls', 'photos'])
  assert.is(refused.code, 4)
  assert.match(refused.stderr, /no majority.*add --stale/s)
  assert.match(await n1.raft('files', 'ls', '--stale'), 'papers')
  const { stderr } = await n1.attempt(['lock', '--wait', '5s', 'a', 'true'])
  assert.match(stderr, 'waiting for the cluster: This node reaches 1 of 3 voters')
  assert.match(
    (await n1.attempt(['functions', 'logs', 'plain'])).stderr,
    'only the lines on the disk of n1',
  )
  const token = (await n1.raft('token')).trim()
  const download = async (path: string) =>
    http(await n1.node.url(), `/v1/files?${path}`, {
      headers: { authorization: `Bearer ${token}` },
    })
  const { text, headers } = await download('bucket=photos&key=last.txt')
  assert.equal([text, headers.get('raft-stale')], ['last', 'true'])
  assert.is((await download('bucket=papers&key=tax.txt')).status, 503)
})

step('and after a power cut too', async () => {
  await n1.killAll()
  await restart(n1)
  await expectOwnerReads()
  await expectAppsWithoutState()
})

step('a file whose chunks are elsewhere fails at once, and names their members', async () => {
  await n1.killAll()
  await restart(n3)
  assert.is(`${(await s3(n3, { path: '/photos/last.txt' })).body}`, 'last')
  const startMs = Date.now()
  const { status, body } = await s3(n3, { path: '/photos/cat.jpg' })
  assert.is(status, 503)
  assert.match(`${body}`, /it is on (n1 and n2|n2 and n1), which this node does not reach/)
  assert.ok(Date.now() - startMs < 3000)
  const { code, stderr } = await n3.attempt(['files', 'get', '--stale', 'photos/cat.jpg', '-'])
  assert.is(code, 4)
  assert.match(stderr, /it is on n\d and n\d/)
})

step('all works again when a second member returns', async () => {
  assert.is(await n3.ask('', 'plain'), 'plain')
  await restart(n1)
  assert.is(await n3.until('', undefined, 'counter'), 2)
  const { body, headers } = await s3(n3, { path: '/photos/cat.jpg' })
  assert.equal([body.equals(PHOTO), headers['raft-stale']], [true, undefined])
  assert.match(await n3.raft('bucket', 'set', 'photos', '--stale-reads', 'off'), 'now: none')
})

test.run()
