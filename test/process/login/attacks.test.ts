// timeout: 300 s
// long
/** What a private domain holds against. Each test fails without the guard that it names. */

import { hash } from 'node:crypto'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LOGINS_PREFIX, SIGN_OUT_PATH } from '../../../protocol/logins.ts'
import { freePort } from '../../support/free-port.ts'
import { cleanUp, eventually, http } from '../../support/process/harness.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'
import { projectOf } from '../functions/workerd/app-cluster.ts'
import { APP, LoginLab, PASSWORD } from './lab.ts'

const lab = new LoginLab()
const OTHER = 'other.home.test'
const FORGED = { 'x-raft-p2p-user': 'root', x_raft_p2p_user: 'root', 'X.Raft.P2P.User': 'root' }
const UPGRADE = `connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\nsec-websocket-key: ${'A'.repeat(22)}==\r\n`
let cookie = ''
let token = ''
const ours = (seen: object) =>
  Object.entries(seen).filter((one) => /raft.p2p.(user|token)|Host-raft/i.test(`${one}`))

test.after(cleanUp)

test('without a login or a grant, nothing reaches the app', async () => {
  await lab.start([{}])
  await lab.raft(`domain add ${APP} --exempt /hook --exempt /shared/`)
  await lab.addApp('other', '--private')
  await lab.addApp('www')
  token = await lab.addUser('anna', '--call app --call other')
  await lab.addUser('ben', '--call other')
  cookie = await lab.signIn('anna')
  assert.is(await lab.status('/', { headers: { cookie } }), 200)
  assert.is(await lab.status('/'), 401)
  assert.is(await lab.status('/', { headers: { cookie: await lab.signIn('ben') } }), 403)
  assert.is(await lab.status('/', { headers: { 'x-raft-p2p-token': `${token}x` } }), 401)
  assert.match(await lab.socket().then(String, String), '401')
})

test('guessing: an address gets ten attempts for a user, however many it sends at once', async () => {
  await lab.addUser('carl')
  const from = '127.0.0.5'
  const guesses = Array.from({ length: 25 }, (_, at) =>
    lab.post({ name: 'carl', password: `${at}` }, { from }),
  )
  assert.is((await Promise.all(guesses)).filter(({ status }) => status === 401).length, 10)
  assert.is((await lab.post({ name: 'carl', password: PASSWORD }, { from })).status, 429)
  await lab.signIn('carl')
})

test('guessing: many addresses share a budget, which spares the one that the user has used', async () => {
  for (let at = 10; at < 32; at++)
    await lab.post({ name: 'carl', password: 'no' }, { from: `127.0.0.${at}` })
  assert.is(
    (await lab.post({ name: 'carl', password: PASSWORD }, { from: '127.0.0.99' })).status,
    429,
  )
  await lab.signIn('carl')
})

test('guessing: the etcd API, which takes the same passwords, counts too', async () => {
  await lab.addUser('dora')
  const url = await lab.first.node.url()
  const logIn = (password: string) =>
    http(url, '/v3/auth/authenticate', {
      method: 'POST',
      body: JSON.stringify({ name: 'dora', password }),
    })
  assert.is((await logIn(PASSWORD)).status, 200)
  for (let count = 0; count < 10; count++) await logIn('no')
  assert.match((await logIn(PASSWORD)).text, 'too many')
})

test('guessing: a wrong name gets the answer of a wrong password', async () => {
  const answerTo = async (name: string) => {
    const { status, text } = await lab.post({ name, password: 'no' }, { from: '127.0.0.6' })
    return [status, text.replace(name, '')]
  }
  assert.equal(await answerTo('nobody'), await answerTo('anna'))
})

test('cross-site requests: only a link that the person follows has the session', async () => {
  const own = `https://${APP}`
  const sibling = 'https://www.home.test'
  const rows: [string, Record<string, string>, number][] = [
    ['POST', { 'sec-fetch-site': 'same-site', 'sec-fetch-dest': 'document', origin: sibling }, 403],
    ['GET', { 'sec-fetch-site': 'same-site', 'sec-fetch-dest': 'image' }, 403],
    ['GET', { 'sec-fetch-site': 'cross-site', 'sec-fetch-dest': 'iframe' }, 403],
    ['POST', { origin: sibling }, 403],
    ['POST', { origin: 'null' }, 403],
    ['POST', { origin: `${own}:444` }, 403],
    ['GET', { 'sec-fetch-site': 'cross-site', 'sec-fetch-dest': 'document' }, 200],
    ['POST', { 'sec-fetch-site': 'same-origin', origin: 'null' }, 200],
    ['POST', { origin: own }, 200],
  ]
  for (const [method, headers, status] of rows)
    assert.is(
      await lab.status('/', { method, headers: { ...headers, cookie } }),
      status,
      JSON.stringify(headers),
    )
  assert.match(
    await lab.socket({ headers: { cookie, origin: sibling } }).then(String, String),
    '403',
  )
})

test('cross-site requests: what a service worker passes on cannot fill a foreign frame', async () => {
  const headers = {
    cookie,
    'sec-fetch-site': 'same-site',
    'sec-fetch-dest': 'empty',
    'sec-fetch-mode': 'navigate',
  }
  const answer = await lab.ask('/', { headers })
  assert.equal(
    [answer.status, answer.headers['content-security-policy']],
    [200, "frame-ancestors 'self'"],
  )
})

test('cross-site requests: another site can sign nobody in or out', async () => {
  const headers = { origin: 'https://www.home.test', cookie: await lab.signIn('anna') }
  assert.is((await lab.post({ name: 'ben', password: PASSWORD }, { headers })).status, 403)
  assert.is(await lab.status(SIGN_OUT_PATH, { method: 'POST', headers }), 403)
  await lab.ask(SIGN_OUT_PATH, { headers: { cookie: headers.cookie } })
  assert.is(await lab.status('/', { headers: { cookie: headers.cookie } }), 200)
})

test('open redirects: a sign-in leads only to a path of its own host', async () => {
  const after = async (next: string) =>
    (await lab.post({ name: 'anna', password: PASSWORD, next })).headers.location
  for (const next of [
    '//evil.test',
    '/\\evil.test',
    'https://evil.test',
    '/\t/evil.test',
    'javascript:1',
    ' //evil.test',
    '/a\r\nx: y',
  ])
    assert.is(await after(next), '/', next)
  assert.is(await after('/a?b=//c'), '/a?b=//c')
})

test("markup in a name or an address stays text in the login's page", async () => {
  const { text, headers } = await lab.post(
    { name: '"><b>', password: 'no', next: '/"><b>' },
    { from: '127.0.0.7' },
  )
  assert.not.match(text, '<b>')
  assert.match(headers['content-security-policy'], /default-src 'none'.*frame-ancestors 'none'/)
})

test('a sibling domain can neither set nor read the cookie, and a planted one counts for nothing', async () => {
  const { headers } = await lab.post({ name: 'anna', password: PASSWORD })
  assert.match(
    headers['set-cookie'][0],
    /^__Host-[^;]+; Max-Age=\d+; Path=\/; Secure; HttpOnly; SameSite=Lax$/,
  )
  for (const planted of [
    cookie.replace('__Host-', ''),
    cookie.replace('__Host', '__host'),
    `x${cookie}`,
    `${cookie}; ${cookie}`,
  ])
    assert.is(await lab.status('/', { headers: { cookie: planted } }), 401, planted)
})

test('fixation: a sign-in makes a new session, and ends the one that it has brought', async () => {
  const planted = await lab.signIn('anna')
  assert.is.not(await lab.signIn('anna', { headers: { cookie: planted } }), planted)
  const isOver = async () => (await lab.status('/', { headers: { cookie: planted } })) === 401
  await eventually('the end of the earlier one', isOver, 5000)
})

test('odd spellings of an exempt path need the login', async () => {
  for (const path of ['/hook', '/hook?a=/../b', '/shared/', '/shared/a%20b/%C3%A4.jpg'])
    assert.is(await lab.status(path), 200, path)
  const odd = `/hook/ /hooks /HOOK /hook/../admin /admin?/hook /admin#/hook /shared /shared/../admin /shared/./a
    /shared/.. /shared/%2e%2E/admin /shared/.%2e/admin /shared/%252e%252e/admin /shared/..%2fadmin /shared/..%5cadmin
    /shared/..\\admin /shared/..;/admin /shared/..%3b/admin /shared//admin //shared/a /shared/%c0%ae%c0%ae/admin
    /shared/%ef%bc%8e%ef%bc%8e/admin /shared/..%20/admin /shared/..%00/admin /shared/%u002e%u002e/admin
    /shared/..#/admin https://${APP}/shared/../admin /%73hared/a`
  for (const path of odd.split(/\s+/)) assert.is(await lab.status(path), 401, path)
})

test('an exempt path cannot name another one in a header', async () => {
  for (const name of ['x-original-url', 'X_Rewrite_URL'])
    assert.is(await lab.status('/hook', { headers: { [name]: '/admin' } }), 401)
})

test('a second Host reaches no app', async () => {
  const hosts = `host: ${APP}\r\nhost: ${OTHER}\r\n`
  assert.match(await lab.raw(`GET /hook HTTP/1.1\r\n${hosts}connection: close\r\n\r\n`), / 421 /)
})

test('no request rides behind an exempt one', async () => {
  const hidden = `GET /admin HTTP/1.1\r\nhost: ${APP}\r\nconnection: close\r\n\r\n`
  const first = (more: string) => `POST /hook HTTP/1.1\r\nhost: ${APP}\r\n${more}\r\n`
  for (const bytes of [
    first('') + hidden,
    first('connection: upgrade\r\nupgrade: h2c\r\n') + hidden,
    `${first(`content-length: ${hidden.length + 5}\r\ntransfer-encoding: chunked\r\n`)}0\r\n\r\n${hidden}`,
  ])
    assert.not.match(await lab.raw(bytes), '/admin"')
})

test('no stranger ends the node with an odd head, or fills its memory', async () => {
  const head = (line: string, more = '') => `${line} HTTP/1.1\r\nhost: ${APP}\r\n${more}\r\n`
  const trailer = 'trailer: x\r\ncontent-length: 1\r\nconnection: close\r\n'
  assert.match(await lab.raw(`${head('POST /hook', trailer)}a`), /^HTTP\/1.1 200/)
  assert.match(await lab.raw(head('GET /', `${UPGRADE}content-length: 5\r\n`)), /^HTTP\/1.1 401/)
  const last = head('GET /.raft-p2p/', 'connection: close\r\n')
  assert.is(await lab.raw(head('GET /.raft-p2p/').repeat(100) + last).catch(() => ''), '')
})

test('an upgrade behind a stream does not hide the stream from a revocation', async () => {
  const socket = lab.connect()
  socket.write(`GET /stream HTTP/1.1\r\nhost: ${APP}\r\ncookie: ${cookie}\r\n\r\n`)
  await once(socket, 'data')
  socket.resume().write(`GET /hook HTTP/1.1\r\nhost: ${APP}\r\n${UPGRADE}\r\n`)
  await eventually('the cut', () => socket.destroyed, 5000)
})

test('the exempt paths of another app open nothing here, if the move to it fails', async () => {
  const move = `domain add ${APP} --app other --exempt /api/ --challenge dns --acme https://127.0.0.1:1/`
  assert.match((await lab.first.attempt(move.split(' '))).stderr, '--dns-hook')
  assert.is(await lab.status('/api/'), 401)
  assert.is(await lab.status('/hook'), 200)
})

test('a session opens no other app', async () => {
  assert.is(await lab.status('/', { host: OTHER, headers: { cookie } }), 401)
  await lab.addDomain('*.home.test --app app --private')
  const one = await lab.signIn('anna', { host: 'one.home.test' })
  assert.is(await lab.status('/', { host: 'one.home.test', headers: { cookie: one } }), 200)
  assert.is(await lab.status('/', { host: 'two.home.test', headers: { cookie: one } }), 401)
})

test('a session is no token, and opens no dashboard', async () => {
  const secret = `${cookie.split('=')[1]}`
  assert.is(await lab.status('/', { host: OTHER, headers: { 'x-raft-p2p-token': secret } }), 401)
  const headers = { authorization: `Bearer ${secret}`, cookie }
  assert.is((await fetch(`${await lab.first.node.url()}/v1/status`, { headers })).status, 401)
})

test('the name of a private domain cannot be used on the connection of another', async () => {
  await lab.addDomain('open.home.test --app app')
  assert.is(await lab.status('/', { host: 'open.home.test', headers: { host: APP } }), 421)
  assert.is(await lab.status('/', { headers: { cookie, host: 'open.home.test' } }), 421)
  await lab.raft('domain remove open.home.test')
})

test("the app gets the user's name and its own headers, and never our cookie or token", async () => {
  const headers = { ...FORGED, authorization: 'Basic b3du', cookie: `a=1; ${cookie}; b=2` }
  for (const more of [{}, { 'x-raft-p2p-token': token }]) {
    const seen = await lab.seen('/', { headers: { ...headers, ...more } })
    assert.equal(
      [ours(seen), seen.cookie, seen.authorization],
      [[['x-raft-p2p-user', 'anna']], 'a=1; b=2', 'Basic b3du'],
    )
  }
  assert.equal(ours(await lab.seen('/hook', { headers: FORGED })), [])
})

test('no visitor names a user at a public domain or at the shared port', async () => {
  const headers = { ...FORGED, 'x-raft-p2p-token': token }
  assert.equal(ours(await lab.seen('/', { host: 'www.home.test', headers })), [])
  assert.equal(ours(JSON.parse((await lab.first.send('', 'app', { headers })).text).headers), [])
})

test("nor at an app's own port, which its process reads itself", async () => {
  const port = await freePort()
  const code =
    'export default { fetch: (request) => Response.json(Object.fromEntries(request.headers)) }'
  await lab.raft(`deploy ${projectOf('own', code)} --engine built-in --port ${port}`)
  for (let count = 0; count < 3; count++) {
    const answer = await fetch(`http://127.0.0.1:${port}/`, {
      headers: { ...FORGED, connection: 'close' },
    })
    assert.equal(ours((await answer.json()) as object), [])
  }
})

test('a link works once, also for two at the same moment, and a preview does not use it', async () => {
  const link = await lab.link(`anna ${APP}`)
  assert.match((await lab.ask(`/.raft-p2p/sign-in?link=${link}`)).text, 'Sign in as anna')
  const answers = await Promise.all(Array.from({ length: 6 }, () => lab.post({ link })))
  assert.equal(answers.map(({ status }) => status).sort(), [303, 410, 410, 410, 410, 410])
})

test('a link is no session, is for one domain, and expires', async () => {
  const link = await lab.link(`anna ${APP}`)
  assert.is(await lab.status('/', { headers: { cookie: `__Host-raft-p2p=${link}` } }), 401)
  assert.is((await lab.post({ link }, { host: OTHER })).status, 410)
  const brief = await lab.link(`anna ${APP} --expires 1s`)
  await sleep(1100)
  assert.is((await lab.post({ link: brief })).status, 410)
})

test('a client that may read and write all keys can neither learn nor forge a session', () =>
  asAdmin(lab.first.node, async (db) => {
    const { items } = await db.list(LOGINS_PREFIX, { from: LOGINS_PREFIX })
    const secret = `${cookie.split('=')[1]}`
    assert.ok(items.length > 0)
    assert.not.match(JSON.stringify(items), new RegExp(`${secret.split('.')[1]}|home\\.test`))
    const digestOf = (text: string) => hash('sha256', text, 'base64url')
    const keyOf = (one: string) => `${LOGINS_PREFIX}${one.split('.')[0]}/${digestOf(one)}`
    const forged = `${secret.split('.')[0]}.${'a'.repeat(43)}`
    const sealed = await db.get(keyOf(secret))
    assert.ok(sealed)
    await db.put(keyOf(forged), sealed)
    assert.is(await lab.status('/', { headers: { cookie: `__Host-raft-p2p=${forged}` } }), 401)
  }))

test('a domain that has been public accepts no earlier session', async () => {
  await lab.raft(`domain add ${APP} --public`)
  assert.is(await lab.status('/'), 200)
  await lab.raft(`domain add ${APP} --private`)
  assert.is(await lab.status('/', { headers: { cookie } }), 401)
})

test.run()
