// timeout: 300 s
// long
/** Files and apps in the dashboard, in Chromium, on a node without `--s3`. */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { dirname, join } from 'node:path'
import type { Page } from 'playwright-core'
import * as assert from 'uvu/assert'
import { axeFindings, browserSuite, openPage } from '../../support/browser.ts'
import { downloaded, dropFiles, shows } from '../../support/dashboard.ts'
import {
  agreed,
  cleanUp,
  eventually,
  http,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { chunkFilesOf } from '../../support/process/s3-cluster.ts'
import { type AppNode, startApps } from '../functions/workerd/app-cluster.ts'

const NAME = 'host-a-d385'
const test = browserSuite('files in the dashboard')
let app: AppNode
let url: string
let page: Page

const button = (name: string) => page.getByRole('button', { name, exact: true })
const stored = (bucket: string, key: string) =>
  http(url, `/v1/files?${new URLSearchParams({ bucket, key })}`)
const askLink = (token: string, body: object) =>
  http(url, '/v1/files/link', {
    method: 'POST',
    headers: { authorization: `Bearer ${token}` },
    body: JSON.stringify(body),
  })

function fileOf(name: string, content: string | Buffer, folder = temporaryDirectory()): string {
  const path = join(folder, name)
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, content)
  return path
}

/**
 * Creates a bucket and a user of this name, opens the bucket as that user, and returns its token.
 */
async function openBucket(name: string, grants = ['--write-bucket', name]): Promise<string> {
  await app.raft('bucket', 'create', name)
  const token = (await app.raft('user', 'add', name, ...grants)).trim()
  ;({ page } = await openPage(`${url}/#token=${token}`))
  await page.getByRole('link', { name: 'Buckets' }).click()
  await button(name).click()
  return token
}

test.before(async () => {
  ;[app] = (await startApps([{ args: ['--name', NAME] }])) as [AppNode]
  url = await app.node.url()
})
test.after.each(() => page.close())
test.after(cleanUp)

test('a download resumes where it was cut, unless the file has changed', async () => {
  const token = await openBucket('resume')
  const bytes = randomBytes(7e6)
  await app.raft('files', 'put', fileOf('a', bytes), 'resume/a')
  // No connection lasts for the whole file, so starting over cannot succeed.
  const line = createServer((near) => {
    const far = connect(Number(new URL(url).port), '127.0.0.1')
    near.pipe(far).pipe(near)
    far.on('data', () => far.bytesRead > 3e6 && far.destroy())
    far.on('error', () => {}).on('close', () => near.end())
    near.on('error', () => {}).on('close', () => far.destroy())
  })
  await once(line.listen(0, '127.0.0.1').unref(), 'listening')
  await page.goto(`http://127.0.0.1:${(line.address() as AddressInfo).port}/#token=${token}`)
  await page.getByRole('link', { name: 'Buckets' }).click()
  await button('resume').click()
  const started = page.waitForEvent('download')
  assert.ok((await downloaded(page, 'a'))[1].equals(bytes))
  line.close()
  const { search, searchParams } = new URL((await started).url())
  assert.ok(Number.parseInt(`${searchParams.get('ticket')}`, 10) > Date.now() + 3_600_000)

  const link = `${url}/v1/files${search}`
  const etag = `${(await fetch(link, { method: 'HEAD' })).headers.get('etag')}`
  await app.raft('files', 'put', fileOf('a', '0123456789'), 'resume/a')
  for (const [headers, expected] of [
    [{ range: 'bytes=2-', 'if-range': etag }, '200 null 0123456789'],
    [{ range: 'bytes=2-4' }, '206 bytes 2-4/10 234'],
    [{ range: 'bytes=-2' }, '206 bytes 8-9/10 89'],
    [{ range: 'bytes=10-' }, '416 bytes */10 '],
  ] as const) {
    const answer = await fetch(link, { headers })
    assert.is(
      `${answer.status} ${answer.headers.get('content-range')} ${await answer.text()}`,
      expected,
    )
  }
})

test('a download that fails says why', async () => {
  await openBucket('broken')
  const before = chunkFilesOf(app.node)
  await app.raft('files', 'put', fileOf('a', randomBytes(500_000)), 'broken/a')
  for (const path of chunkFilesOf(app.node)) if (!before.includes(path)) rmSync(path)
  const { text } = await stored('broken', 'a')
  await page.reload()
  await page.getByRole('link', { name: 'Buckets' }).click()
  await button('broken').click()
  await button('Download: a').click()
  await page.getByText(JSON.parse(text).detail).waitFor()
  await app.raft('files', 'rm', 'broken/a', '--yes')
})

test('a dropped folder with odd names comes back, and is deleted after a question', async () => {
  await openBucket('odd')
  const folder = join(temporaryDirectory(), 'trip')
  const files = Object.entries({ 'a b#c%2F+&.bin': 5e6, "Grüße 日本 (it's).txt": 9, empty: 0 }).map(
    ([name, size]) => [name, randomBytes(size)] as const,
  )
  for (const [name, bytes] of files) fileOf(name, bytes, folder)
  for (let at = 0; at < 101; at++) fileOf(`many/${at}`, `${at}`, folder)
  await dropFiles(page, folder, fileOf('trip.txt', 'beside'))
  await shows(page, 'Uploads', '105 of 105 stored')
  await button('trip/').click()
  for (const [name, bytes] of files) {
    const [savedName, saved] = await downloaded(page, `trip/${name}`)
    assert.equal([savedName, saved.equals(bytes)], [name, true])
  }
  assert.equal(await axeFindings(page), [])
  await page.setViewportSize({ width: 360, height: 800 })
  assert.is(await page.evaluate('document.documentElement.scrollWidth'), 360)
  for (const answer of ['Cancel', 'Delete']) {
    await button('Delete: trip/empty').click()
    assert.is((await stored('odd', 'trip/empty')).status, 200)
    await button(answer).click()
  }
  await button('odd/').click()
  await button('Delete: trip/').click()
  await page.getByText('This deletes 103 files').waitFor()
  await page.getByText('A restore point is taken first').waitFor()
  await button('Delete').click()
  await shows(page, 'Buckets', 'odd16 B')
  const line = await page.getByText('To undo the deletes').locator('code').textContent()
  assert.match(await app.raft(...`${line}`.split(' ').slice(1)), '103 to bring back')
})

test('it replaces only the files that it has asked about', async () => {
  await openBucket('twice')
  await page.locator('input[type=file]').first().setInputFiles(fileOf('a', 'old'))
  await shows(page, 'Uploads', '1 of 1 stored')
  await dropFiles(page, fileOf('a', 'new'), fileOf('b', 'new'))
  await button('Skip them').click()
  await shows(page, 'Uploads', '1 of 2 stored, 1 skipped')
  assert.is((await stored('twice', 'a')).text, 'old')
  await dropFiles(page, fileOf('a', 'new'), fileOf('c', 'new'))
  await button('Replace').waitFor()
  await app.raft('files', 'put', fileOf('c', 'theirs'), 'twice/c')
  await button('Replace').click()
  await shows(page, 'Uploads', 'has appeared meanwhile')
  assert.is((await stored('twice', 'a')).text, 'new')
  assert.is((await stored('twice', 'c')).text, 'theirs')
})

test('a link opens one file, never as a page, and ends with its time, grant or user', async () => {
  const token = await openBucket('links', ['--read-bucket', 'links'])
  const key = '../a.html'
  const html = '<script>document.title = "stored page"</script>'
  for (const one of [key, '../b.html'])
    await app.raft('files', 'put', fileOf('a', html), `links/${one}`)
  await button('../').click()
  await button(`Link: ${key}`).click()
  await page.getByText('only on this computer').waitFor()
  const link = `${await page.locator('dialog code').textContent()}`
  assert.is(await page.locator('button', { hasText: /Delete|Upload/ }).count(), 0)
  assert.not.match(link, token)
  const answer = await fetch(link)
  assert.equal(
    [await answer.text(), answer.headers.get('content-type')],
    [html, 'application/octet-stream'],
  )
  await Promise.all([page.waitForEvent('download'), page.evaluate(`location.href = "${link}"`)])
  assert.not.match(await page.title(), 'stored page')

  const statusOf = async (address: string) => (await fetch(address)).status
  const { ticket } = JSON.parse((await http(url, '/v1/watch/ticket', { method: 'POST' })).text)
  const brief = JSON.parse((await askLink(token, { bucket: 'links', key, validMs: 1000 })).text)
  for (const changed of [
    link.replace('a.html', 'b.html'),
    link.replace(/ticket=.*/, `ticket=${ticket}`),
    link.replace(/\.\d+\.[\w-]+$/, ''),
  ])
    assert.is(await statusOf(changed), 401, changed)
  assert.match(await (await fetch(link.replace(/files.*&/, 'watch?'))).text(), 'not valid here')
  await eventually('its end', async () => /has expired/.test((await http(url, brief.path)).text))
  for (const [status, body] of [
    [400, { key, validMs: 1e12 }],
    [400, { key: 1 }],
    [404, { key: 'absent' }],
    [401, { key, bucket: 'other' }],
  ] as const)
    assert.is((await askLink(token, { bucket: 'links', ...body })).status, status)
  for (const [action, status] of [
    ['revoke', 401],
    ['grant', 200],
  ] as const) {
    await app.raft('user', action, 'links', '--read-bucket', 'links')
    assert.is(await statusOf(link), status)
  }
  await app.raft('user', 'remove', 'links')
  assert.is(await statusOf(link), 401)
  await app.raft('user', 'add', 'links', '--read-bucket', 'links')
  assert.is(await statusOf(link), 401)
})

test('a user finds its own prefix, and a quota refuses only what exceeds it', async () => {
  await openBucket('shared', ['--write-bucket', 'shared/home/zoë/'])
  await app.raft('bucket', 'set', 'shared', '--max-size', '1MB')
  await button('home/zoë/').click()
  const folder = join(temporaryDirectory(), 'docs')
  for (const size of [9e6, 1, 8e6]) fileOf(`${size}`, Buffer.alloc(size, 'a'), folder)
  await page.locator('input[webkitdirectory]').setInputFiles(folder)
  await shows(page, 'Uploads', /1 of 3 stored, 2 failed(.*bucket's quota){2}/)
  assert.is((await stored('shared', 'home/zoë/docs/1')).text, 'a')
})

test('the overview links to each app, and shows whole names', async () => {
  await app.raft(
    'deploy',
    'hello',
    fileOf('a.js', 'export default { fetch: () => new Response("hi") }'),
  )
  ;({ page } = await openPage(url, { viewport: { width: 360, height: 800 } }))
  const href = await page.getByRole('link', { name: '/fn/hello/' }).getAttribute('href')
  assert.is(await (await fetch(`${href}`)).text(), 'hi')
  const isWhole = 'one.offsetHeight < 24 && one.scrollWidth <= one.offsetWidth'
  assert.equal(
    await page.evaluate(
      `Array.from(document.querySelectorAll('.ring b, td b'), (one) => ${isWhole} && one.textContent.trim())`,
    ),
    [NAME, NAME],
  )
  const authorization = `Bearer ${(await app.raft('user', 'add', 'nobody')).trim()}`
  assert.equal(
    JSON.parse((await http(url, '/v1/apps', { headers: { authorization } })).text).apps,
    [],
  )
})

test('an upload starts over after a lost connection', async () => {
  await openBucket('again')
  await page.evaluate(`{
    const { send } = WebSocket.prototype
    globalThis.pieces = 0
    WebSocket.prototype.send = function (frame) {
      if (frame.byteLength > 1e5 && ++pieces === 3) this.close()
      else send.call(this, frame)
    }
  }; null`)
  const bytes = randomBytes(6e6)
  await dropFiles(page, fileOf('a', bytes))
  await shows(page, 'Uploads', '1 of 1 stored')
  assert.ok(await page.evaluate('pieces > 3'))
  assert.ok((await downloaded(page, 'a'))[1].equals(bytes))
})

test('an upload that is stopped, or loses its node, leaves the old file', async () => {
  await openBucket('lost')
  const file = fileOf('big', 'old')
  await app.raft('files', 'put', file, 'lost/big')
  truncateSync(file, 1e9)
  const begin = async () => {
    await button('Replace').click()
    await shows(page, 'Uploads', /MiB of/)
  }
  await dropFiles(page, file)
  await begin()
  await button('Stop').click()
  await shows(page, 'Uploads', 'Not stored: the upload was cancelled')
  await button('Try again').click()
  await begin()
  await app.killAll()
  await shows(page, 'Uploads', 'Not stored: the upload was interrupted')
  app.node.restart()
  await agreed([app.node])
  url = await app.node.url()
  assert.is((await stored('lost', 'big')).text, 'old')
})

test.run()
