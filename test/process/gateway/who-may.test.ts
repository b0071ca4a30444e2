// timeout: 300 s
// long
/**
 * A node is started as in the tutorial, with no flag about access. Each kind of caller then tries
 * each port and route, and one table says who may do what.
 */
import { once } from 'node:events'
import { type AddressInfo, connect as connectTcp, createServer } from 'node:net'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { connect } from '../../../client/client.ts'
import { GrpcClient } from '../../support/grpc.ts'
import {
  cleanUp,
  eventually,
  http,
  ROOT,
  Running,
  raft,
  runtimeCommand,
} from '../../support/process/harness.ts'
import { hasOwnNetwork } from '../unattended/visitor.ts'

/** The address that the runner gives a file with a network of its own. */
const LAN = '10.76.0.1'
const STRANGERS = ['local', 'tunnel', 'lan', 'wrong'] as const
const CALLERS = [...STRANGERS, 'user', 'read', 'write', 'admin'] as const
type Name = (typeof CALLERS)[number]

/**
 * `local` and `tunnel` run as the node's OS user. `user` may write `own/` and the bucket `photos`.
 */
const TABLE = {
  'health and the page': CALLERS,
  'read own/': ['user', 'read', 'write', 'admin'],
  'write own/': ['user', 'write', 'admin'],
  'read another key': ['read', 'write', 'admin'],
  'write another key': ['write', 'admin'],
  "write an app's key": ['admin'],
  'read a file': ['user', 'read', 'write', 'admin'],
  "publish an app's bucket": ['admin'],
  administer: ['admin'],
  'S3 without keys': [],
  'call a private app': ['local', 'tunnel'],
} satisfies Record<string, readonly Name[]>
const WITHOUT_TOKEN = ['/', '/healthz', '/readyz', '/v1/openapi.json']

interface Caller {
  /** Returns the address at which this caller reaches a port of the node. */
  at(port: number): string
  readonly token?: string
}

const networked = hasOwnNetwork() ? test : test.skip
const callers = {} as Record<Name, Caller>
const tunnels = new Map<number, ReturnType<typeof createServer>>()

async function said(line: string): Promise<string> {
  const { code, stdout, stderr } = await raft(line.split(' '), { input: 'a photo' })
  assert.is(code, 0, `${line}: ${stderr}`)
  return stdout.trim()
}

function send({ at, token }: Caller, port: number, line: string, body?: unknown) {
  const [method = '', path = ''] = line.split(' ')
  const request = {
    method,
    headers: token === undefined ? {} : { authorization: `Bearer ${token}` },
    ...(body !== undefined && { body: JSON.stringify(body) }),
  }
  // A busy node may not be ready for a moment, or may have closed a kept-alive connection.
  return eventually(line, async () => {
    const answer = await http(at(port), path, request)
    return answer.status !== 0 && answer.status !== 503 && answer
  })
}

const isOk = async (...args: Parameters<typeof send>) => (await send(...args)).status === 200

/** Reads or writes a key through each of the four APIs. */
async function byEachApi(caller: Caller, key: string, isWrite: boolean): Promise<boolean[]> {
  const { at, token } = caller
  const grpc = Object.assign(new GrpcClient(at(7700)), { headers: token ? { token } : {} })
  const library = async () => {
    const db = await connect(at(7700), { token, clearText: true, followLeader: false })
    await (isWrite ? db.put(key, '1') : db.get(key)).finally(() => db.close())
    return true
  }
  return Promise.all([
    isWrite ? isOk(caller, 7700, `PUT /v1/kv/${key}`, 1) : isOk(caller, 7700, `GET /v1/kv/${key}`),
    isOk(caller, 7700, `POST /v3/kv/${isWrite ? 'put' : 'range'}`, { key: btoa(key) }),
    grpc
      .call(isWrite ? 'KV/Put' : 'KV/Range', { key: Buffer.from(key) })
      .then(({ code }) => code === 0),
    library().catch(() => false),
  ]).finally(() => grpc.close())
}

const TRIES: Record<keyof typeof TABLE, (caller: Caller) => Promise<boolean | boolean[]>> = {
  'health and the page': (one) =>
    Promise.all(WITHOUT_TOKEN.map((path) => isOk(one, 7700, `GET ${path}`))),
  'read own/': (one) => byEachApi(one, 'own/a', false),
  'write own/': (one) => byEachApi(one, 'own/a', true),
  'read another key': (one) => byEachApi(one, 'other', false),
  'write another key': (one) => byEachApi(one, 'other', true),
  "write an app's key": (one) => byEachApi(one, 'functions/visits/note', true),
  'read a file': (one) => isOk(one, 7700, 'GET /v1/files?bucket=photos&key=a'),
  "publish an app's bucket": (one) =>
    isOk(one, 7700, 'POST /v1/buckets/public', { bucket: 'fn-visits', isPublic: true }),
  administer: (one) =>
    Promise.all([isOk(one, 7700, 'POST /v1/users/list'), isOk(one, 7700, 'GET /v1/snapshot')]),
  'S3 without keys': (one) =>
    Promise.all([isOk(one, 7780, 'GET /photos/a'), isOk(one, 7780, 'PUT /photos/b', 1)]),
  'call a private app': (one) => isOk(one, 7790, 'GET /fn/visits/'),
}

test.after(() => {
  for (const tunnel of tunnels.values()) tunnel.close()
  return cleanUp()
})

networked('a node starts as in the tutorial', async () => {
  new Running({
    command: [...runtimeCommand('node'), 'start'],
    env: { TEST_FIRST_POINT_MS: undefined },
  })
  await eventually(
    'the node',
    async () => (await http(`http://${LAN}:7700`, '/readyz')).status === 200,
  )
  await said(`deploy ${join(ROOT, 'examples/visits')}`)
  for (const line of ['bucket create photos', 'files put - photos/a', 'put own/a 1', 'put other 1'])
    await said(line)
  for (const port of [7700, 7780, 7790]) {
    const tunnel = createServer((near) => {
      const far = connectTcp(port, '127.0.0.1').on('error', () => near.destroy())
      near
        .on('error', () => far.destroy())
        .pipe(far)
        .pipe(near)
    })
    await once(tunnel.listen(0, '127.0.0.1'), 'listening')
    tunnels.set(port, tunnel)
  }
  const at = (port: number) => `http://${LAN}:${port}`
  Object.assign(callers, {
    local: { at: (port: number) => `http://127.0.0.1:${port}` },
    tunnel: {
      at: (port: number) =>
        `http://127.0.0.1:${(tunnels.get(port)?.address() as AddressInfo | null)?.port}`,
    },
    lan: { at },
    wrong: { at, token: 'x'.repeat(43) },
    user: { at, token: await said('user add anna --write own/ --write-bucket photos') },
  })
  for (const role of ['read', 'write', 'admin'] as const)
    callers[role] = { at, token: await said(`token --role ${role}`) }
  await eventually('the app', () => isOk(callers.local, 7790, 'GET /fn/visits/'))
})

networked('each caller may do what the table says, and no more', async () => {
  for (const [what, allowed] of Object.entries<readonly Name[]>(TABLE)) {
    await Promise.all(
      CALLERS.map(async (name) => {
        const results = [await TRIES[what as keyof typeof TABLE](callers[name])].flat()
        assert.equal(
          [...new Set(results)],
          [allowed.includes(name)],
          `${name}: ${what}: ${results}`,
        )
      }),
    )
  }
})

networked(
  'no other route answers a stranger, and none that changes anything a reader',
  async () => {
    const { paths } = JSON.parse((await send(callers.lan, 7700, 'GET /v1/openapi.json')).text)
    const lines = Object.entries<object>(paths).flatMap(([path, methods]) =>
      Object.keys(methods).map((one) => `${one.toUpperCase()} ${path.replace('{key}', 'other')}`),
    )
    assert.ok(lines.length > 60, `${lines.length} routes`)
    const reads = /^(GET|HEAD) |\/(ticket|link|buckets\/list)$/
    for (const line of lines.filter((one) => !WITHOUT_TOKEN.includes(`${one.split(' ')[1]}`)))
      for (const name of reads.test(line) ? STRANGERS : [...STRANGERS, 'read' as const])
        assert.is((await send(callers[name], 7700, line)).status, 401, `${name}: ${line}`)
  },
)

networked('a delete of all keys with the admin token leaves the app', async () => {
  const all = { key: btoa('\0'), range_end: btoa('\0') }
  assert.ok(await isOk(callers.admin, 7700, 'POST /v3/kv/deleterange', all))
  assert.is((await send(callers.admin, 7700, 'GET /v1/kv/other')).status, 404)
  assert.ok(await isOk(callers.admin, 7700, 'GET /v1/kv/functions/visits'))
  assert.ok(await isOk(callers.local, 7790, 'GET /fn/visits/'))
})

networked('a command finds the token of its local node also by the name localhost', async () => {
  assert.match(await said('put a 1 --connect ws://localhost:7700'), 'OK')
})

networked('the first data brings the first restore point', () =>
  eventually('a point', async () => /^1 /m.test(await said('points')), 90_000).then(() => {}),
)

test.run()
