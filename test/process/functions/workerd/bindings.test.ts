/**
 * What the host adds to workerd: the client in `env`, secrets, triggers, logs, and bindings between
 * functions. `HOST_RUNTIME=bun` changes the runtime.
 */
import { readdirSync, readlinkSync } from 'node:fs'
import { connect } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { HostPorts } from '../../../../protocol/host-answers.ts'
import { TUNNEL_HEAD_BYTES } from '../../../../protocol/host-ports.ts'
import { cleanUp, eventually, get, put, QUICK_ELECTIONS } from '../../../support/process/harness.ts'
import { asAdmin } from '../../../support/process/s3-cluster.ts'
import { type AppNode, projectOf, startApps } from './app-cluster.ts'

const RAW = Uint8Array.from({ length: 256 }, (_, at) => at)
const TEXT = 'a "quoted" \\ line\nü😀\0end'

/** Each case is the body of an async function of `env`, and what it returns or throws. */
const CASES: Record<string, [code: string, expected: unknown]> = {
  vars: ['return [env.TEXT, env.LIST]', [TEXT, [1, null]]],
  'secret-bytes': ['return [env.RAW instanceof Uint8Array, ...env.RAW]', [true, ...RAW]],
  bytes: [
    `const big = new Uint8Array(1e6).map((_, at) => at * 7)
    await env.kv.put(K, big)
    const got = await env.kv.getBytes(K)
    return [got.length, got.every((byte, at) => byte === big[at]), String(await env.kv.ttl(K))]`,
    [1e6, true, 'Infinity'],
  ],
  text: [
    `await env.kv.put(K, env.TEXT.repeat(9000)); return (await env.kv.get(K)) === env.TEXT.repeat(9000)`,
    true,
  ],
  increment: ['return 1 + await env.kv.increment(K, undefined)', 2],
  txn: [
    `return (await env.kv.txn({ if: [[K, 'revision', '=', 0]], do: [['put', K, 'bytes']] })).succeeded`,
    true,
  ],
  list: [
    `await env.kv.putMany(Array.from({ length: 1200 }, (_, at) => ({ key: K + at, value: '' })))
    return [(await env.kv.list(K, { limit: 2 })).items.length, (await Array.fromAsync(env.kv.list(K))).length]`,
    [2, 1200],
  ],
  watch: [
    `const { revision } = await env.kv.put(K, 'seen')
    for await (const { value } of env.kv.watch(K, { from: revision })) return new TextDecoder().decode(value)`,
    'seen',
  ],
  'watch-before-next': [
    `const changes = env.kv.watch(K, { signal: AbortSignal.timeout(20_000) })
    await env.kv.put(K, 'early')
    for await (const { value } of changes) return new TextDecoder().decode(value)`,
    'early',
  ],
  lock: [
    `const add = async ({ proof }) => env.kv.txn({ if: [proof], do: [['put', K, (await env.kv.get(K) ?? '') + 'x']] })
    await Promise.all([1, 2, 3].map(() => env.lock(K, add)))
    return (await env.lock(K, async () => new Response(await env.kv.get(K)))).text()`,
    'xxx',
  ],
  'lock-throws': [
    `const own = new RangeError(); return env.lock(K, () => { throw own }).catch((error) => error === own)`,
    true,
  ],
  'lock-lost': [
    `return env.lock(K, ({ lease, signal }) => new Promise((resolve) => {
      signal.onabort = resolve
      env.kv.revokeLease(lease)
    })).catch((error) => error.code)`,
    'lock-lost',
  ],
  'lock-aborted': [
    `return env.lock(K, () => env.lock(K, () => 0, { signal: AbortSignal.timeout(50) }).catch((error) => error.code))`,
    'aborted',
  ],
  once: [
    `return [await env.once(K, () => ['bytes', 1]), await env.once(K, () => 2)]`,
    [
      ['bytes', 1],
      ['bytes', 1],
    ],
  ],
  elect: [
    `await (await env.kv.elect(K, 'first')).resign()
    await env.kv.elect(K, 'second')
    for await (const { value } of env.kv.elected(K)) return value`,
    'second',
  ],
  'wrong-value': ['await env.kv.put(K, new ArrayBuffer(3))', /^TypeError/],
  'other-keys': [`await env.kv.get('apps/other/key')`, /raft-p2p user grant fn_app --write PREFIX/],
  'other-locks': [
    `return env.lock('billing', () => 1).catch((error) => error.code)`,
    'unauthorised',
  ],
  'own-record': [
    `return env.kv.delete('functions/app').catch((error) => error.code)`,
    'unauthorised',
  ],
  'own-node': [
    `const tries = ['127.0.0.1', 'localhost', '[::ffff:127.0.0.1]', '0.0.0.0'].map((host) => fetch('http://' + host + ':' + env.PORT + '/readyz'))
    return (await Promise.allSettled(tries)).map(({ status }) => status)`,
    Array(4).fill('rejected'),
  ],
  unavailable: [`await env.AI.run('model')`, /env\.AI is a binding to .*AI/],
  cache: [
    `await caches.default.put('https://app.test/', new Response('kept', { headers: { 'cache-control': 'max-age=600' } }))
    return (await caches.default.match('https://app.test/')).text()`,
    'kept',
  ],
  'rate-limit': [`return env.LIMIT.limit({ key: K })`, { success: true }],
  'service-fetch': [
    `return (await env.OTHER.fetch('https://inner.test/a?b', { method: 'PUT', body: 'ü' })).json()`,
    ['https://inner.test/a?b', 'ü'],
  ],
  'service-rpc': ['return env.MATH.twice(20, (sum) => sum + 2)', 42],
  'service-missing': [
    `return (await env.ABSENT.fetch('http://inner.test/')).text()`,
    /function absent, which is not deployed/,
  ],
  'queue-unread': [`await env.UNREAD.send(1)`, /queue unread needs a consumer/],
}

const APP = `function fail(env) {
  throw new Error('broken by ' + env.PASSWORD)
}
const cases = {
  ${Object.entries(CASES).map(([name, [code]]) => `'${name}': async (env, K) => { ${code} }`)},
  version: (env) => env.MATH.version(),
  send: (env) => env.MAIL.send({ to: new Set(['n2']) }, { contentType: 'v8' }),
  abandon: (env, K) => new Promise((resolve) => env.lock(K, () => new Promise(() => resolve(1)))),
}
export default {
  async fetch(request, env) {
    const name = request.url.split('/').at(-1)
    if (name === 'fail') fail(env)
    return Response.json(await cases[name](env, 'apps/app/' + name + '/').catch(String) ?? null)
  },
  scheduled: ({ cron }, env) => env.kv.put('apps/app/tick', cron),
  changed: ({ key, value }, env) => env.kv.put('apps/app/change', key + value),
}`

function otherApp(version: number): string {
  const code = `import { WorkerEntrypoint } from 'cloudflare:workers'
  export class Arithmetic extends WorkerEntrypoint {
    twice(number, then) { return then(2 * number) }
      version() { return ${version} }
  }
  export default {
    fetch: async (request) => Response.json([request.url, await request.text()]),
    queue: ({ messages }, env) => env.kv.put('apps/other/mail', [...messages[0].body.to].join()),
  }`
  return projectOf('other', code, {
    queues: { consumers: [{ queue: 'mail', max_batch_timeout: 0 }] },
  })
}

const test = suite('bindings on workerd')
let app: AppNode
let url: string
const has = (key: string, value: string) =>
  eventually(
    () => `${key}\n${app.log}`,
    async () => (await get(url, key)) === value,
  )

test.before(async () => {
  const runtime = process.env.HOST_RUNTIME as 'bun' | 'deno' | undefined
  app = (
    await startApps([{ runtime: runtime ?? 'node', args: [...QUICK_ELECTIONS] }])
  )[0] as AppNode
  url = await app.node.url()
  await app.attempt(['functions', 'secret', 'app', 'RAW', '--bytes'], RAW)
  await app.attempt(['functions', 'secret', 'app', 'PASSWORD'], 'hunter"22')
  await app.raft('deploy', otherApp(1))
  const project = projectOf('app', APP, {
    vars: { TEXT, LIST: [1, null], PORT: new URL(url).port },
    ai: { binding: 'AI' },
    ratelimits: [{ name: 'LIMIT', namespace_id: '1', simple: { limit: 1, period: 60 } }],
    queues: {
      producers: [
        { binding: 'MAIL', queue: 'mail' },
        { binding: 'UNREAD', queue: 'unread' },
      ],
    },
    services: [
      { binding: 'OTHER', service: 'other' },
      { binding: 'MATH', service: 'other', entrypoint: 'Arithmetic' },
      { binding: 'ABSENT', service: 'absent' },
    ],
  })
  await app.raft('deploy', project, '--cron', '* * * * * *', '--watch', 'inbox/')
})
test.after(cleanUp)

for (const [name, [, expected]] of Object.entries(CASES)) {
  test(name, async () => {
    const found = await app.ask(name, 'app')
    if (expected instanceof RegExp) assert.match(found, expected, found)
    else assert.equal(found, expected)
  })
}

test('schedules and changes of keys reach their handlers', async () => {
  await put(url, 'inbox/a', '=1')
  await has('apps/app/change', 'inbox/a=1')
  await has('apps/app/tick', '* * * * * *')
})

test('a queue leads to its one consumer in another function', async () => {
  await app.ask('send', 'app')
  await has('apps/other/mail', 'n2')
  assert.match(
    (await app.attempt(['deploy', 'second', otherApp(1)])).stderr,
    /other already consumes mail/,
  )
})

test('a lock is free again when its request has ended', async () => {
  assert.equal([await app.ask('abandon', 'app'), await app.ask('abandon', 'app')], [1, 1])
})

test('an exception is logged with its source line, and secrets are neither in the log nor on disk', async () => {
  assert.is((await app.send('fail', 'app')).status, 500)
  await eventually(
    () => app.log,
    () => /broken by \[secret\]\n.*at fail \(index\.js:2:9\)/.test(app.log),
  )
  assert.not.match(app.log, 'hunter')
  for (const pid of process.platform === 'linux' ? app.instancePids : []) {
    assert.not.ok(readdirSync(readlinkSync(`/proc/${pid}/cwd`)).includes('config'))
  }
})

test('a service worker of an old date has its bindings as globals', async () => {
  const code = `const count = () => lock('apps/old/', () => kv.increment('apps/old/count'))
  addEventListener('fetch', (event) => event.respondWith(count().then(({ value }) => Response.json([value, WORD]))))`
  await app.raft(
    'deploy',
    projectOf('old', code, { compatibility_date: '2021-11-01', vars: { WORD: 'w' } }),
  )
  assert.equal(await app.ask('', 'old'), [1, 'w'])
})

test("the node's loopback ports serve only a caller with their secret", async () => {
  const { clients, tunnels, secret } = (await asAdmin(app.node, (admin) =>
    admin.admin('functions.ports'),
  )) as HostPorts
  const { memberId } = await app.node.status()
  const isAnswered = (port: number, text: string) =>
    new Promise((resolve) => {
      const socket = connect(port, '127.0.0.1').on('error', () => {})
      socket
        .on('data', () => socket.destroy())
        .on('close', () => resolve(socket.bytesRead > 0))
        .write(text)
    })
  const upgrade = `Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${'A'.repeat(22)}==`
  for (const given of [secret, '', '0'.repeat(secret.length)]) {
    const head = `${given} ${memberId} ${new URL(url).host}`.padEnd(TUNNEL_HEAD_BYTES)
    assert.is(
      await isAnswered(tunnels, `${head}GET /readyz HTTP/1.1\r\nHost: localhost\r\n\r\n`),
      given === secret,
    )
    assert.is(
      await isAnswered(
        clients,
        `GET /${given}/fn_app HTTP/1.1\r\nHost: localhost\r\n${upgrade}\r\n\r\n`,
      ),
      given === secret,
    )
  }
})

test('RPC follows a deploy of the called function', async () => {
  assert.is(await app.ask('version', 'app'), 1)
  await app.raft('deploy', otherApp(2))
  assert.is(await app.until('version', (version) => version > 1, 'app'), 2)
})

test('a version that cannot start is refused, and the running one stays', async () => {
  const broken = await app.attempt([
    'deploy',
    projectOf('app', `\nthrow new Error('no start')\nexport default {}`),
  ])
  assert.match(broken.stderr, /no start\n.*index\.js:2:7/, broken.stderr)
  const lacking = await app.attempt([
    'deploy',
    projectOf('app', 'export default { fetch() {} }'),
    '--cron',
    '* * * * *',
  ])
  assert.match(lacking.stderr, /no function "scheduled"/)
  assert.equal(await app.ask('vars', 'app'), CASES.vars?.[1])
})

test("the operator's grants open further keys, and removing the user closes all", async () => {
  const code = `export default {
    fetch: async ({ url }, { kv }) => Response.json(await kv.get(url.split('?')[1]).catch(String)),
  }`
  await app.raft('deploy', projectOf('reader', code))
  const read = (name: string) => app.ask(`?apps/${name}/key`, 'reader')
  assert.match(await read('other'), /^RaftError/)
  await app.raft('user', 'grant', 'fn_reader', '--read', 'apps/other/')
  for (const name of ['other', 'reader']) assert.is(await read(name), null)
  await app.raft('user', 'remove', 'fn_reader')
  for (const name of ['other', 'reader']) assert.match(await read(name), /^RaftError/)
})

test.run()
