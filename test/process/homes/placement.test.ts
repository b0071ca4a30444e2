// timeout: 900 s
// long
/** A request with several queries runs at the distant owner of its database. */
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { BUILD } from '../../support/process/disk-cluster.ts'
import {
  eventually,
  http,
  type NodeOptions,
  type RuntimeName,
} from '../../support/process/harness.ts'
import { natLabAllowed } from '../../support/process/nat-lab.ts'
import { story } from '../../support/story.ts'
import { type AppNode, projectOf, startApps } from '../functions/workerd/app-cluster.ts'
import { buildTown, HOMES, removeTowns } from './three-homes.ts'

const APP = `let instance
export default {
  async fetch(request, env) {
    const { pathname, searchParams: query } = new URL(request.url)
    const db = env[query.get('db') ?? 'A']
    const body = await request.arrayBuffer()
    const digest = new Uint8Array(await crypto.subtle.digest('SHA-256', body)).toHex()
    if (query.has('init')) await db.exec('create table if not exists t (v)')
    if (query.has('add')) await db.prepare('insert into t values (?)').bind(new TextDecoder().decode(body)).run()
    if (query.has('rows')) return Response.json((await db.prepare('select v from t').raw()).flat())
    const count = request.headers.get('queries') ?? (pathname.includes('page') ? 10 : 0)
    for (let at = 0; at < count; at++) await db.prepare('select 1').first()
    if (request.headers.has('upgrade')) {
      const [webSocket, server] = Object.values(new WebSocketPair())
      server.accept()
      server.send('welcome')
      return new Response(null, { status: 101, webSocket })
    }
    const seen = [request.method, request.url, Object.fromEntries(request.headers), request.cf]
    const padding = 'x'.repeat(request.headers.get('padding'))
    const text = JSON.stringify({ instance: (instance ??= crypto.randomUUID()), seen, digest, padding })
    const headers = [['set-cookie', 'a=1'], ['set-cookie', 'b=2']]
    if (query.has('add')) headers.push(['x-raft-p2p-queries', 'declined'])
    return new Response(query.has('stream') ? new Blob([text]).stream().pipeThrough(new TransformStream()) : text, { headers })
  },
}`
const CONFIG = {
  assets: { directory: 'public' },
  d1_databases: ['A', 'B'].map((binding) => ({ binding, database_name: binding })),
}
const ASSETS = { 'public/fn/stateful/pages/a.txt': 'a' }
type Three = [AppNode, AppNode, AppNode]

/** n1 owns the database A, and n3 owns B. */
async function deploy(apps: Three, more = {}): Promise<void> {
  await apps[1].raft('deploy', projectOf('stateful', APP, { ...CONFIG, ...more }, ASSETS))
  await apps[0].until('?init')
  await apps[2].until('?init&db=B')
}

/** Replaces the town and the cluster of the test before. */
async function start(options: readonly NodeOptions[] = []) {
  await removeTowns()
  const town = await buildTown()
  const all = town.hosts.map((machine, at) => ({ machine, ...BUILD, ...options[at] }))
  const apps = (await startApps(all)) as Three
  await deploy(apps)
  return { apps, town }
}

type Started = Awaited<ReturnType<typeof start>>

/** Only n2 trusts the headers of a proxy. */
function startOn(runtime: RuntimeName): Promise<Started> {
  const trusting = { runtime, args: ['--functions-trust-proxy', '127.0.0.1'] }
  return start([{ runtime }, trusting, { runtime }])
}

/** Sends a request for each path, and returns the numbers of the nodes that have run them. */
async function runners(apps: AppNode[], from: AppNode, paths: string[], init: RequestInit = {}) {
  const ids = await Promise.all(apps.map(async (app) => (await app.until('who/is/this')).instance))
  let numbers = ''
  for (const path of paths) {
    const { status, text } = await from.send(path, undefined, init)
    assert.is(status, 200, `${path}: ${text}\n${from.log}`)
    numbers += ids.indexOf(JSON.parse(text).instance) + 1
  }
  return numbers
}

const thrice = (path: string): string[] => [path, path, path]
const inLab = natLabAllowed() ? test : test.skip
test.after(removeTowns)

/** The three tests on Node share a cluster, and the last of them kills a node. */
const onNode = story(inLab)
let shared: Started

onNode('ten queries take one round trip, and other requests take none', async () => {
  shared = await startOn('node')
  const { apps, town } = shared
  const ran = (paths: string[], init?: RequestInit) => runners(apps, apps[1], paths, init)
  assert.is(await ran(thrice('page')), '211')
  assert.is(await ran(thrice('plain')), '222')
  assert.is(await ran(thrice('one'), { headers: { queries: '1' } }), '222')
  assert.is(await ran(thrice('b/page?db=B')), '233')
  assert.is(await ran(['x/page/1', 'x/page/2', 'x/page/3?a']), '211')
  assert.is(await ran(['pages/a', 'pages/b', 'pages/c']), '221')
  // The first large answer shows that the uplink would cost more than the queries.
  assert.is(await ran(thrice('pages/a'), { headers: { padding: '2000000' } }), '122')
  assert.is(await ran(Array(4).fill('pages/b'), { headers: { queries: '0' } }), '1112')

  const rttMs = 300
  await town.lines.set(HOMES, { rttMs })
  for (const [path, expected] of Object.entries({ page: 1, plain: 0, 'pages/a.txt': 0 })) {
    const counts: number[] = []
    while (counts.length < 5) {
      const startMs = performance.now()
      assert.is((await apps[1].send(path)).status, 200)
      counts.push(Math.floor((performance.now() - startMs) / rttMs))
    }
    assert.is(Math.min(...counts), expected, path)
  }
  await town.lines.set(HOMES, { rttMs: 30 })
  const crowd = await Promise.all(Array.from({ length: 100 }, () => apps[1].send('page')))
  assert.equal(
    crowd.filter(({ status }) => status !== 200),
    [],
  )
  assert.not.match(apps[1].log, 'raft-p2p query')
  await deploy(apps, { placement: { mode: 'off' } })
  assert.is(await ran(thrice('page')), '222')
})

async function checkSameView({ apps, town }: Started): Promise<void> {
  const [n1, n2, n3] = apps
  await n2.raft('deploy', '--port', '8080', projectOf('stateful', APP, CONFIG, ASSETS))
  const { instance: owner } = await n1.until('page')
  const headers = {
    ...{ 'x-forwarded-for': '192.0.2.7', 'x-forwarded-proto': 'https', 'x-name': 'J\xf6rg' },
    ...{ 'cf-connecting-ip': '192.0.2.8', 'x-raft-p2p-scheme': 'ftp', 'x-raft-p2p-peer': '{}' },
  }
  const body = randomBytes(30_000)
  for (const [url, address] of [
    [`${n2.url}/fn/stateful/shared`, '192.0.2.7'],
    [`${await town.hosts[1]?.door(8080)}/own`, '192.0.2.7'],
    [`${n3.url}/fn/stateful/shared`, '127.0.0.1'],
  ] as const) {
    for (const init of [{}, { method: 'POST', body }, { method: 'PUT' }, { method: 'DELETE' }]) {
      const ask = async () => {
        const answer = await http(url, `/page?${'body' in init ? 'stream' : '%C3'}`, {
          ...init,
          headers,
        })
        const { instance, ...rest } = JSON.parse(answer.text)
        const kept = [...answer.headers].filter(([name]) => name !== 'date')
        return { ...rest, kept, isMoved: instance === owner }
      }
      const here = await ask()
      const there = await ask()
      assert.equal([here, there.isMoved], [{ ...there, isMoved: false }, true])
      assert.is(there.seen[2]['cf-connecting-ip'], address)
    }
  }
  const large = randomBytes(3e6)
  for (const body of [large, new Blob([large]).stream()]) {
    const init = { method: 'POST', body, duplex: 'half' }
    const { digest, instance } = JSON.parse(
      (await n2.send('shared/page?stream', undefined, init)).text,
    )
    assert.equal(
      [digest, instance === owner],
      [createHash('sha256').update(large).digest('hex'), false],
    )
  }
  const socket = new WebSocket(`${n2.url}/fn/stateful/shared/page`)
  assert.is(`${(await once(socket, 'message'))[0]}`, 'welcome')
  socket.terminate()
}

const SAME_VIEW = 'the app and its caller see the same as without the move'
onNode(`${SAME_VIEW}, on node`, () => checkSameView(shared))

onNode('no write is repeated or lost when the owner is redeployed, cut off or killed', async () => {
  const { apps, town } = shared
  const acknowledged: string[] = []
  const failed: string[] = []
  const during = async (senders: AppNode[], fault: () => Promise<unknown>): Promise<void> => {
    let wanted = Number.POSITIVE_INFINITY
    const write = async (app: AppNode): Promise<void> => {
      const body = randomBytes(8).toString('hex')
      const { status, text } = await app.send('page?add', undefined, { method: 'POST', body })
      if (status === 200) acknowledged.push(body)
      else failed.push(await pause(200, `${status} ${text}`))
    }
    for (const app of [...senders, ...senders]) await write(app)
    const writers = [...senders, ...senders].map(async (app) => {
      while (acknowledged.length < wanted && failed.length < 1000) await write(app)
    })
    await fault().finally(() => {
      wanted = acknowledged.length + 30
    })
    await Promise.all(writers)
  }
  /** Waits until all nodes send their pages to the same one. */
  const ownerAmong = (nodes: AppNode[]): Promise<AppNode> =>
    eventually(
      'one owner',
      async () => {
        const numbers = await Promise.all(nodes.map((from) => runners(nodes, from, ['page'])))
        return new Set(numbers).size === 1 && nodes[Number(numbers[0]) - 1]
      },
      90_000,
    )
  await during(apps.slice(1), () => apps[1].raft('functions', 'set', 'stateful', 'X', '1'))
  assert.equal(failed, [])

  const cut = await ownerAmong(apps)
  const setLoss = (loss: number) => town.lines.set([apps.indexOf(cut)], { loss })
  await during(
    apps.filter((one) => one !== cut),
    () => setLoss(1),
  )
  assert.is.not((await cut.send('page')).status, 200)
  await setLoss(0)

  const killed = await ownerAmong(apps)
  const rest = apps.filter((one) => one !== killed)
  await during(rest, () => killed.killAll())
  const rows: string[] = await (await ownerAmong(rest)).ask('?rows')
  assert.is(new Set(rows).size, rows.length)
  assert.equal(
    acknowledged.filter((one) => !rows.includes(one)),
    [],
  )
  assert.equal(
    failed.filter((one) => one.startsWith('0 ')),
    [],
    'a request has hung',
  )
})

for (const runtime of ['bun', 'deno'] as const)
  inLab(`${SAME_VIEW}, on ${runtime}`, async () => checkSameView(await startOn(runtime)))

test('on a LAN each node runs its own requests', async () => {
  await removeTowns()
  const apps = (await startApps([{}, {}, {}])) as Three
  await deploy(apps)
  // The first round trips of a busy machine can be as long as those between homes.
  await eventually('no move', async () => (await runners(apps, apps[1], thrice('page'))) === '222')
})

test.run()
