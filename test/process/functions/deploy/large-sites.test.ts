// timeout: 500 s
// long
/** The large assets of a large site are files of the object store. n3 holds no chunks. */
import { hash, randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Client } from '../../../../client/client.ts'
import { deleteFilesExcept, storeFiles } from '../../../../functions/store/blob-files.ts'
import { idOfBlob, loadBlob } from '../../../../functions/store/blobs.ts'
import { decodeMessage } from '../../../../protocol/objects.ts'
import { freePort } from '../../../support/free-port.ts'
import { cleanUp, eventually, temporaryDirectory } from '../../../support/process/harness.ts'
import { asAdmin } from '../../../support/process/s3-cluster.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { story } from '../../../support/story.ts'
import { type AppNode, projectOf, startApps } from '../workerd/app-cluster.ts'

const MIB = 2 ** 20
const SHARED = randomBytes(4 * MIB)
const OWN = Array.from({ length: 8 }, () => randomBytes(100_000))
const WORKER = "export default { fetch: () => Response.json('code') }"

const step = story(test)
let n1: AppNode
let n2: AppNode
let n3: AppNode

test.after(cleanUp)

const filesOf = (version: number) => ({
  'index.html': `<h1>${version}</h1>`,
  'photos/shared.jpg': SHARED,
  'photos/own.jpg': OWN[version] as Buffer,
})
const siteOf = (version: number) => writeFiles(temporaryDirectory(), filesOf(version))
const keyOf = (name: string, bytes?: Buffer) => `${name}/${hash('sha256', bytes as Buffer)}`
const admin = <T>(work: (db: Client) => Promise<T>) => asAdmin(n1.node, work)

async function expectVersion(app: AppNode, name: string, version: number): Promise<void> {
  for (const [path, content] of Object.entries(filesOf(version))) {
    let last = ''
    await eventually(
      () => `${name}/${path} of version ${version}: ${last}\n${app.log.slice(-2000)}`,
      async () => {
        const { status, body } = await app.asset(name, path.replace('index.html', ''))
        last = `${status} ${body.subarray(0, 100)}`
        return body.equals(Buffer.from(content)) || pause(200, false)
      },
    )
  }
}

const storedFiles = (name: string) =>
  admin(async (db) => {
    const found = new Map<string, number>()
    for await (const one of db.files.list('fn.assets', { prefix: `${name}/` }))
      found.set(one.key, one.modifiedMs)
    return found
  })

const bytesInKeys = (name: string) =>
  admin(async (db) => {
    let bytes = 0
    for await (const { value } of db.listBytes(`functions/${name}/blobs/`)) bytes += value.length
    return bytes
  })

async function restart(app: AppNode): Promise<void> {
  app.node.restart()
  await app.node.running.waitForEvent('functions', ({ text }) => /served at/.test(`${text}`))
}

step('large assets are files, which every node serves, also after a rollback', async () => {
  const options = async (name: string, ...more: string[]) => ({
    listen: `127.0.0.1:${await freePort()}`,
    args: ['--name', name, ...more],
  })
  const all = [await options('n1'), await options('n2'), await options('n3', '--capacity', '0')]
  ;[n1, n2, n3] = (await startApps(all)) as [AppNode, AppNode, AppNode]
  await n1.raft('deploy', 'site', siteOf(0))
  const told = await n1.raft('deploy', 'site', siteOf(1))
  assert.match(told, /4\.1 MiB of assets are files in the bucket fn\.assets\./)
  assert.ok((await bytesInKeys('site')) < 200_000, 'the photos are not among the keys')
  for (const app of [n1, n2, n3]) await expectVersion(app, 'site', 1)
  await n1.raft('deploy', 'site', '--rollback')
  await expectVersion(n3, 'site', 0)
})

step('a deploy sends only what is new or was overwritten, and keeps five versions', async () => {
  const shared = keyOf('site', SHARED)
  const first = (await storedFiles('site')).get(shared)
  for (const version of [2, 3, 4, 5]) await n1.raft('deploy', 'site', siteOf(version))
  assert.is((await storedFiles('site')).get(shared), first)
  await admin((db) => db.files.put('fn.assets', shared, randomBytes(SHARED.length)))
  await n1.raft('deploy', 'site', siteOf(6))
  assert.equal(
    [...(await storedFiles('site')).keys()],
    [shared, ...OWN.slice(2, 7).map((one) => keyOf('site', one))].sort(),
  )
  await expectVersion(n2, 'site', 6)
})

step('a delayed delete spares a file that a later deploy has found stored', () =>
  admin(async (db) => {
    const blob = { ...idOfBlob(SHARED), bytes: () => SHARED }
    const { signal } = new AbortController()
    let late: (() => Promise<unknown>) | undefined
    const delaying = {
      status: () => db.status(),
      admin(...request: Parameters<Client['admin']>) {
        const { type } = decodeMessage(request[1] as Uint8Array).head as { type: string }
        if (type !== 'remove') return db.admin(...request)
        late = () => db.admin(...request)
        return Promise.reject(new Error('delayed'))
      },
    } as Client
    await storeFiles(db, 'late', [blob], signal)
    await deleteFilesExcept(delaying, 'late', [], async () => {}).catch(() => {})
    await storeFiles(db, 'late', [blob], signal)
    assert.ok(await late?.())
    assert.ok(SHARED.equals(await loadBlob(db, 'late', blob)))
    await deleteFilesExcept(db, 'late', [], async () => {})
    assert.is((await storedFiles('late')).size, 0)
  }),
)

step('undo brings back the files of its version, and leaves those of a rollback', async () => {
  const { id } = JSON.parse(await n1.raft('points', 'take', '--json'))
  await n1.raft('deploy', 'site', siteOf(7))
  await admin((db) => db.files.delete('fn.assets', keyOf('site', OWN[6])))
  await n1.raft('undo', 'app', 'site', '--at', `${id}`, '--yes')
  await expectVersion(n3, 'site', 6)
  await n1.raft('deploy', 'site', '--rollback')
  await expectVersion(n3, 'site', 7)
})

step('an export has them by their names, and a backup brings a removed site back', async () => {
  const out = join(temporaryDirectory(), 'out')
  const target = join(temporaryDirectory(), 'backups')
  await n1.raft('export', '--all', out)
  for (const [path, content] of Object.entries(filesOf(7)))
    assert.ok(readFileSync(join(out, 'apps/site/assets', path)).equals(Buffer.from(content)), path)
  assert.not.match(readFileSync(join(out, 'SHA256SUMS'), 'utf8'), 'fn.assets')

  await n1.raft('backup', 'init', target, '--no-encryption')
  await n1.raft('backup', 'run', target, '--no-encryption')
  await n1.raft('functions', 'remove', 'site', '--yes')
  assert.is((await storedFiles('site')).size, 0)
  await n1.raft('points', 'remove', 'all', '--yes')
  await n1.raft('undo', 'app', 'site', '--from', target, '--no-encryption', '--yes')
  assert.is((await storedFiles('site')).size, 2)
  await expectVersion(n2, 'site', 7)
})

step('the built-in engine reads them too, also under strict access', async () => {
  const files = Object.entries(filesOf(1)).map(([path, bytes]) => [`public/${path}`, bytes])
  const config = { assets: { directory: 'public' } }
  const project = projectOf('plain', WORKER, config, Object.fromEntries(files))
  await n1.raft('deploy', project, '--engine', 'built-in')
  assert.is((await storedFiles('plain')).size, 2)
  await expectVersion(n2, 'plain', 1)
  await n1.raft('config', 'set', 'access=strict')
  await n1.killAll()
  await restart(n1)
  await expectVersion(n1, 'plain', 1)
})

step('a member that is cut off serves the files whose chunks it has', async () => {
  await admin((db) =>
    eventually('all copies', async () => (await db.status()).objects?.missingCopies === 0),
  )
  // No write follows, so only a save of its own puts the last commit index on the disks.
  await pause(2500)
  await Promise.all([n1.killAll(), n2.killAll(), n3.killAll()])
  await restart(n1)
  await expectVersion(n1, 'site', 7)
  await expectVersion(n1, 'plain', 1)
})

step('one without the chunks serves the rest, and all once they are in reach', async () => {
  await n1.killAll()
  await restart(n3)
  await eventually('the page', async () => `${(await n3.asset('site', '')).body}` === '<h1>7</h1>')
  const { status, body } = await n3.asset('site', 'photos/own.jpg')
  assert.equal(
    [status, `${body}`],
    [503, 'this file is lost, or on machines that are out of reach\n'],
  )
  // The line passes through the node, and so can come after the host's answer.
  await eventually(
    () => n3.log,
    () => /2 assets cannot be read yet: .*it is on n\d and n\d/.test(n3.log),
  )
  await restart(n1)
  await expectVersion(n3, 'site', 7)
})

test.run()
