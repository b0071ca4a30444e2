// timeout: 400 s
// long
/** `files put` and `files get` of folders, on one real node. */
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import fs from 'node:fs'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket, WebSocketServer } from 'ws'
import { loseCopy, readIfPresent } from '../../support/process/chunk-damage.ts'
import {
  cleanUp,
  eventually,
  type NodeProcess,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { chunkFilesOf } from '../../support/process/s3-cluster.ts'
import { writeFiles } from '../../support/project-files.ts'
import { areInstalled } from '../etcd/programs.ts'
import { startSite } from './folder-site.ts'

const cwd = temporaryDirectory()
const at = (name: string): string => join(cwd, name)
const textAt = (name: string): string => fs.readFileSync(at(name), 'utf8')
const assertSame = (a: string, b: string) => execFileSync('diff', ['-r', a, b], { cwd })
const numbered = (count: number) =>
  Object.fromEntries(Array.from({ length: count }, (_, n) => [`${n % 7}/${n}`, `${n}`]))
const pathsOf = ({ failed }: { failed: { path: string }[] }) => failed.map(({ path }) => path)

let site: Awaited<ReturnType<typeof startSite>>
test.before(async () => {
  site = await startSite(cwd)
})
test.after(cleanUp)

test('a folder goes up and down, only changes are copied again, and nothing is deleted', async () => {
  writeFiles(at('tree'), {
    ...numbered(1001),
    '-': '',
    '\ufeffé \n%2F': 'a',
    '..\\b': 'b',
    'p.html': 'old',
  })
  fs.mkdirSync(at('tree/empty/inner'), { recursive: true })
  assert.equal(await site.counts('files put tree box/t'), [1005, 0, 0])
  assert.equal(await site.counts('files get box/t'), [1005, 0, 0])
  assertSame('tree', 't')
  assert.is(
    (await site.sdk.headObject({ Bucket: 'box', Key: 't/p.html' })).ContentType,
    'text/html',
  )
  writeFiles(cwd, { 'tree/p.html': 'new', 't/own': 'own' })
  fs.rmSync(at('tree/0/0'))
  assert.equal(await site.counts('files put ./tree// box/t/'), [1, 1, 1003])
  assert.equal(await site.counts('files get box/t/ t'), [1, 1, 1004])
  assert.equal(['t/p.html', 't/own'].map(textAt), ['new', 'own'])
  await site.run('files get box/absent/ none/', 3)
  assert.not.ok(fs.existsSync(at('none')))
  assert.match((await site.run('files get box/t/ t/own', 1)).message, 'must be a folder')
})

const withRclone = areInstalled('rclone') ? test : test.skip
withRclone(
  "rclone's multipart objects are compared by content, and it agrees with a put",
  async () => {
    const bytes = randomBytes(7e6)
    fs.writeFileSync(join(writeFiles(at('parts'), { 'a/é b': 'a' }), 'large'), bytes)
    await site.rclone('copy parts store:box/parts --s3-chunk-size 5555k')
    assert.match(`${(await site.sdk.headObject({ Bucket: 'box', Key: 'parts/large' })).ETag}`, '-2')
    assert.equal(await site.counts('files put parts box/parts'), [0, 0, 2])
    assert.equal(await site.counts('files get box/parts'), [0, 0, 2])
    fs.writeFileSync(at('parts/large'), bytes.fill(0, 7e6 - 16))
    fs.mkdirSync(at('parts/empty'))
    assert.equal(await site.counts('files put parts box/parts'), [1, 1, 1])
    await site.rclone('check parts store:box/parts')
  },
)

test('get names each key that has no place in the folder, and writes nothing outside', async () => {
  const bad = [
    '../up',
    `${cwd}/jail/abs`,
    'a//b',
    './c',
    'link/x',
    'soft',
    'dangling',
    'loop/x',
    'pipe',
    'both',
    'data/',
    'n'.repeat(256),
    'nul\0',
    'twin',
  ]
  for (const key of [...bad, 'both/inner', 'TWIN'])
    await site.sdk.putObject({ Bucket: 'box', Key: `odd/${key}`, Body: key })
  writeFiles(at('jail'), { kept: 'kept', 'in/TWIN': 'TWIN' })
  for (const [name, to] of Object.entries({
    link: '..',
    soft: '../kept',
    dangling: '../new',
    loop: 'loop',
  }))
    fs.symlinkSync(to, at(`jail/in/${name}`))
  // A hard link gives both names one inode, as a disk that ignores case does.
  if (!fs.existsSync(at('jail/in/twin'))) fs.linkSync(at('jail/in/TWIN'), at('jail/in/twin'))
  execFileSync('mkfifo', [at('jail/in/pipe')])
  const end = await site.run('files get box/odd/ jail/in', 1)
  assert.equal(pathsOf(end), bad.map((key) => `box/odd/${key}`).sort())
  assert.equal(fs.readdirSync(at('jail')), ['in', 'kept'])
  assert.equal(['jail/kept', 'jail/in/both/inner'].map(textAt), ['kept', 'both/inner'])
  await site.run('files get box/odd/both')
  await site.run('files get box/odd/data/ data')
  assert.equal(['both', 'data'].map(textAt), ['both', 'data/'])
})

test('put names what it cannot store, on each runtime', async () => {
  const long = Array(4).fill('n'.repeat(200)).join('/')
  writeFiles(at('mixed'), { good: 'good', [long]: '' })
  fs.symlinkSync('.', at('mixed/loop'))
  execFileSync('mkfifo', [at('mixed/pipe')])
  const latin1 = process.platform === 'linux' ? ['\ufffd'] : []
  if (latin1.length > 0) fs.writeFileSync(Buffer.from(at('mixed/é'), 'latin1'), '')
  for (const runtime of ['node', 'bun', 'deno'] as const) {
    const end = await site.run(`files put mixed box/${runtime.repeat(99)}`, 1, runtime)
    assert.equal(
      [end.files, pathsOf(end)],
      [1, ['loop', long, 'pipe', ...latin1].map((one) => `mixed/${one}`)],
      runtime,
    )
  }
})

test('a grant on the folder is enough to get it, but not to put it', async () => {
  writeFiles(at('door'), numbered(9))
  await site.run('files put door box/door')
  const { token } = await site.run('user add guest --read-bucket box/door/')
  assert.equal(await site.counts(`files get box/door new/door --token ${token}`), [9, 0, 0])
  assert.is((await site.run(`files put door box/door/2 --token ${token}`, 5)).failed.length, 9)
})

test('an interrupted get leaves the old file, and the next one no draft', async () => {
  writeFiles(cwd, { 'big/film': 'x'.repeat(40e6), 'half/film': 'old' })
  await site.run('files put big box/big')
  for (const signal of ['SIGINT', 'SIGKILL'] as const) {
    const running = site.start('files get box/big half')
    const watcher = fs.watch(at('half'), () => running.child.killed || running.signal(signal))
    await running.ended().finally(() => watcher.close())
    assert.equal(
      [textAt('half/film').length, fs.readdirSync(at('half')).length],
      [3, signal === 'SIGINT' ? 1 : 2],
    )
  }
  await site.run('files get box/big half')
  assertSame('big', 'half')
})

test('put stores an object again whose chunks are lost', async () => {
  const node = site.node as NodeProcess
  const { token } = await site.run('user add mender --write-bucket box/lost/')
  writeFiles(at('lost'), { sound: 's'.repeat(99_000), film: 'f'.repeat(99_000) })
  await site.run('files put lost box/lost')
  for (const flags of ['', ` --token ${token}`]) {
    for (const path of chunkFilesOf(node))
      if (readIfPresent(path)?.includes('f'.repeat(99))) loseCopy(path)
    await site.run('files get box/lost/film', 4)
    await eventually('the loss', async () => (await node.status()).objects?.unreadableChunks)
    await site.run('files check', 1)
    assert.equal(await site.counts(`files put lost box/lost${flags}`), [1, 1, 1])
    await site.run('files get box/lost/film')
    assertSame('film', 'lost/film')
  }
})

test('put says that a file may be stored if only the last answer is lost', async () => {
  const url = await site.node?.url()
  const { token } = await site.run('user add doubter --write-bucket box')
  const relay = new WebSocketServer({ host: '127.0.0.1', port: 0 })
  relay.on('connection', (near, { url: path }) => {
    const far = new WebSocket(`${url}${path}`, near.protocol, {
      headers: { authorization: `Bearer ${token}` },
    })
    const opened = once(far, 'open')
    near
      .on('message', (bytes) => void opened.then(() => far.send(bytes)))
      .on('close', () => far.close())
    far.on('message', (bytes) =>
      `${bytes}`.includes('"etag"') ? near.terminate() : near.send(bytes),
    )
  })
  await once(relay, 'listening')
  writeFiles(at('doubt'), { a: 'a' })
  const flags = `--connect ws://127.0.0.1:${(relay.address() as AddressInfo).port} --token ${token}`
  const { failed } = await site
    .run(`files put doubt box/doubt ${flags}`, 4)
    .finally(() => relay.close())
  assert.equal(await site.counts('files put doubt box/doubt'), [0, 0, 1])
  assert.match(failed[0].problem, 'may have been stored')
})

test('a node with few connections serves, and at its loss the rest is named', async () => {
  const few = await startSite(cwd, {
    topic: `few-${randomBytes(9).toString('hex')}`,
    args: ['--max-clients', '4'],
  })
  writeFiles(at('few'), numbered(300))
  await few.run('files put few box')
  await few.run('files get box')
  assertSame('few', 'box')
  const running = few.start('files get box cut --json --timeout 2s')
  await eventually('its start', () => fs.existsSync(at('cut')))
  await few.node?.kill()
  assert.is((await running.ended()).code, 4)
  const { files, failed } = JSON.parse(running.stdout)
  assert.is(files + failed.length, 300)
})

test.run()
