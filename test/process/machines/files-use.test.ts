// long
// packed
/**
 * The commands and the HTTP interface of the file store, on one machine. Section numbers are those
 * of RFC 9110.
 */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { request } from 'node:http'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, Running, temporaryDirectory } from '../../support/process/harness.ts'
import { filesCommand, hashOf, StoreMachine } from './file-store.ts'

const CHUNK_BYTES = 1000
const DIGITS = '0123456789'
const PAST = 'Sun, 06 Nov 1994 08:49:37 GMT'

const use = suite('the use of a file store')
const cwd = temporaryDirectory()
let store: StoreMachine
use.before(() => {
  const flags = ['--chunk', `${CHUNK_BYTES}`]
  store = new StoreMachine({ place: temporaryDirectory(), name: 'n1', expect: 1, flags })
})
use.after(cleanUp)

async function commandOf(args: readonly string[]): Promise<string[]> {
  return filesCommand('node', ...args, '--port', new URL(await store.url()).port)
}

async function outcomeOf(command: string[]) {
  const running = new Running({ command, cwd, env: { TERM: 'xterm' } })
  return { ...(await running.ended()), stdout: running.stdout, stderr: running.stderr }
}

const run = async (...args: string[]) => outcomeOf(await commandOf(args))
const statusOf = async (...question: Parameters<StoreMachine['ask']>) =>
  (await store.ask(...question)).status
const local = (name: string): string => join(cwd, name)

use('a command that would lose or ignore something is refused', async () => {
  for (const name of 'abc') fs.writeFileSync(local(name), name)
  await store.put('b', 'b')
  const refusals = [
    ['put a b c', 2, 'too many arguments for put'],
    ['rm b c', 2, 'too many arguments for rm'],
    ['put a .', 1, '"." is no name of a file'],
    ['put a ', 1, '"" is no name of a file'],
    ['rm ..', 1, '".." is no name of a file'],
    ['put a films/', 1, 'it ends with /'],
    ['put . b', 1, 'is a directory'],
  ] as const
  for (const [line, code, message] of refusals) {
    const outcome = await run(...line.split(' '))
    assert.is(outcome.code, code, line)
    assert.match(outcome.stderr, message)
  }
  assert.is(`${await store.get('b')}`, 'b')
})

use('a get that fails leaves the local file, and ls tells of the loss', async () => {
  const body = randomBytes(3 * CHUNK_BYTES)
  await store.put('holed', body)
  fs.rmSync(join(store.chunkFolder, hashOf(body.subarray(-CHUNK_BYTES))))
  fs.writeFileSync(local('good'), 'the good copy')
  const before = fs.readdirSync(cwd)
  const { code, stderr } = await run('get', 'holed', 'good')
  assert.equal([code, fs.readFileSync(local('good'), 'utf8')], [1, 'the good copy'])
  assert.match(stderr, /broke off after \d+ of 3000 bytes/)
  assert.equal(fs.readdirSync(cwd), before)
  assert.match((await run('ls')).stderr, '"holed" is incomplete')
})

use('get keeps a link and a mode, and fails when stdout is full', async () => {
  await store.put('digits', DIGITS)
  fs.writeFileSync(local('private'), 'old', { mode: 0o640 })
  fs.symlinkSync('private', local('link'))
  assert.is((await run('get', 'digits', 'link')).code, 0)
  assert.is(fs.readFileSync(local('private'), 'utf8'), DIGITS)
  assert.is(fs.statSync(local('private')).mode & 0o777, 0o640)
  assert.is((await run('get', 'digits', '-')).stdout, DIGITS)
  if (!fs.existsSync('/dev/full')) return
  const full = await outcomeOf(['sh', '-c', '"$@" >/dev/full', 'sh', ...(await commandOf(['ls']))])
  assert.equal([full.code, /ENOSPC/.test(full.stderr)], [1, true])
})

use('escape codes in a name are shown as text', async () => {
  const name = 'é\u001b[2J\n\u009b\u202e'
  const shown = 'é\\u001b[2J\\u000a\\u009b\\u202e'
  await store.put(name, 'x')
  assert.match((await run('ls')).stdout, `${shown}\t1\tn1\n`)
  assert.match((await run('get', `no ${name}`)).stderr, `no ${shown}`)
  const listed: { name: string }[] = JSON.parse(`${(await store.ask('GET', '/')).body}`)
  assert.ok(listed.some((file) => file.name === name))
})

use('put and get show their progress on a terminal, and only there', async () => {
  fs.writeFileSync(local('film'), randomBytes(2500))
  for (const args of [
    ['put', 'film'],
    ['get', 'film', 'copy'],
  ]) {
    assert.equal(await run(...args), { code: 0, signal: null, stdout: '', stderr: '' })
    const words = await commandOf(args)
    const line = words.map((word) => `'${word}'`).join(' ')
    const script =
      process.platform === 'linux' ? ['-qec', line, '/dev/null'] : ['-q', '/dev/null', ...words]
    assert.match((await outcomeOf(['script', ...script])).stdout, '100%  2.5 kB of 2.5 kB')
  }
})

use('a request that cannot be honoured changes nothing', async () => {
  await store.put('kept', DIGITS)
  const refusals = [
    ['PUT', '/kept', { 'content-range': 'bytes 5-9/10' }, 400], // 14.5
    ['PUT', '/kept', { 'content-range': 'bytes 0-4/10' }, 400],
    ['POST', '/kept', {}, 405],
    ['PATCH', '/kept', {}, 405],
    ['PUT', '/', {}, 405],
    ['PUT', '/kept?part=2', {}, 400],
    ['PUT', '/kept#2', {}, 400],
    ['PUT', '/other/../kept', {}, 400],
    ['PUT', '/100%', {}, 400],
    ['PUT', '//other/kept', {}, 201],
  ] as const
  for (const [method, path, headers, status] of refusals) {
    assert.is(await statusOf(method, path, headers, '56789'), status, `${method} ${path}`)
  }
  assert.is(`${await store.get('kept')}`, DIGITS)
  assert.is((await store.ask('DELETE', '/')).headers.allow, 'GET, HEAD')
  assert.is(await statusOf('PUT', '/kept', { 'content-range': 'bytes 0-4/5' }, 'whole'), 201)
})

use('reads obey ranges and preconditions, in the order of 13.2.2', async () => {
  const { etag = '', 'last-modified': date = '' } = (await store.put('read', DIGITS)).headers
  const range = 'bytes=7-'
  const cases = [
    [{ 'if-none-match': `"other", W/${etag}` }, 304, ''],
    [{ 'if-none-match': '*' }, 304, ''],
    [{ 'if-none-match': '"other"', 'if-modified-since': date }, 200, DIGITS],
    [{ 'if-modified-since': date }, 304, ''],
    [{ 'if-modified-since': PAST }, 200, DIGITS],
    [{ 'if-modified-since': '9999' }, 200, DIGITS],
    [{ 'if-match': etag, 'if-unmodified-since': PAST }, 200, DIGITS],
    [{ 'if-match': `W/${etag}`, 'if-none-match': etag }, 412],
    [{ 'if-unmodified-since': 'Sunday, 06-Nov-94 08:49:37 GMT' }, 412],
    [{ 'if-unmodified-since': 'Sun Nov  6 08:49:37 1994' }, 412],
    [{ range, 'if-range': etag }, 206, '789'],
    [{ range, 'if-range': date }, 206, '789'],
    [{ range, 'if-range': `W/${etag}` }, 200, DIGITS],
    [{ range: 'bytes=99-', 'if-range': PAST }, 200, DIGITS],
    [{ range: 'bytes=-99' }, 206, DIGITS],
    [{ range: 'bytes=8-99' }, 206, '89'],
    [{ range: 'bytes=0-1,4-5' }, 200, DIGITS],
    [{ range: 'lines=1-2' }, 200, DIGITS],
  ] as const
  for (const [headers, status, body] of cases) {
    const answer = await store.ask('GET', '/read', headers)
    assert.is(answer.status, status, JSON.stringify(headers))
    if (body !== undefined) assert.is(`${answer.body}`, body, JSON.stringify(headers))
  }
  const beyond = await store.ask('GET', '/read', { range: 'bytes=10-' })
  assert.equal([beyond.status, beyond.headers['content-range']], [416, 'bytes */10'])
  const head = await store.ask('HEAD', '/read', { range })
  assert.equal([head.status, head.headers['content-length'], head.headers.etag], [200, '10', etag])
  // Most often within the same second.
  await store.put('read', 'abcdefghij')
  for (const old of [etag, date])
    assert.is(await statusOf('GET', '/read', { range, 'if-range': old }), 200)
})

use('writes obey preconditions', async () => {
  assert.is(await statusOf('PUT', '/guarded', { 'if-match': '*' }, 'x'), 412)
  const { status, headers } = await store.ask('PUT', '/guarded', { 'if-none-match': '*' }, 'first')
  assert.is(status, 201)
  for (const failing of [
    { 'if-none-match': '*' },
    { 'if-match': '"other"' },
    { 'if-unmodified-since': PAST },
  ]) {
    assert.is(await statusOf('PUT', '/guarded', failing, 'second'), 412)
    assert.is(await statusOf('DELETE', '/guarded', failing), 412)
  }
  assert.is(`${await store.get('guarded')}`, 'first')
  assert.is(await statusOf('DELETE', '/guarded', { 'if-match': headers.etag }), 204)
  assert.is(await statusOf('GET', '/guarded'), 404)
})

use('of uploads that all passed their precondition at the start, one wins', async () => {
  const { etag = '' } = (await store.put('raced', 'old')).headers
  const headers = { 'if-match': etag, expect: '100-continue' }
  const url = `${await store.url()}/raced`
  const uploads = [...DIGITS].map(() => request(url, { method: 'PUT', headers, agent: false }))
  await Promise.all(uploads.map((upload) => once(upload, 'continue')))
  const answers = await Promise.all(
    uploads.map((upload, at) => once(upload.end(`${at}`), 'response')),
  )
  const statuses = answers.map(([response]) => response.resume().statusCode)
  assert.equal(statuses.toSorted(), [201, ...Array(9).fill(412)])
  assert.is(`${await store.get('raced')}`, `${statuses.indexOf(201)}`)
})

use.run()
