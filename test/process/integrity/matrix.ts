/**
 * The integrity test: values go into a real cluster through each way in, and must come out of each
 * way out as they were sent. A round is one node with one kind of delivery. In it every writer and
 * every reader carries all sizes up to 64 KiB. In three rounds, and so in each cluster, it also
 * meets every larger threshold: from below in one cluster, and from above in the other.
 * `TEST_SEED=7` draws other values, cuts and pairs of a writer and a reader.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Client, connect } from '../../../client/node.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { GrpcClient } from '../../support/grpc.ts'
import {
  AUTHORITY,
  LOCAL_CERTIFICATE,
  NAMED_CERTIFICATES,
} from '../../support/network/certificate.ts'
import { patience } from '../../support/patience.ts'
import {
  cleanUp,
  DEADLINE_MS,
  eventually,
  type LogEvent,
  type NodeProcess,
  type RuntimeName,
  raft,
  runtimeCommand,
  startCluster,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { type ProxyUrls, startProxy } from '../../support/process/proxy.ts'
import { addUser, asAdmin, type Credentials, endpointOf } from '../../support/process/s3-cluster.ts'
import { SEED } from '../../support/seed.ts'
import { rounds } from '../../support/short-run.ts'
import { type Delivery, relayTo } from './delivery.ts'
import { HttpClient } from './http.ts'
import { S3_READERS, S3_WRITERS, type S3Client, signed } from './s3-ways.ts'
import { drawObjects, drawValues, LARGE_GROUPS, randomBytes } from './values.ts'
import { type Clients, FUNCTION, type Item, READERS, WRITERS } from './ways.ts'

/**
 * The rounds of keys. Each delivery meets both roles, with and without TLS, and each role meets
 * both clusters. The short run has only the first round with TLS.
 */
const KEY_ROUNDS = [
  { role: 'leader', delivery: 'split', hasTls: false },
  { role: 'follower', delivery: 'whole', hasTls: false },
  { role: 'follower', delivery: 'slow', hasTls: false },
  { role: 'follower', delivery: 'split', hasTls: true },
  { role: 'leader', delivery: 'whole', hasTls: true },
  { role: 'leader', delivery: 'slow', hasTls: true },
  { role: 'proxy', delivery: 'split', hasTls: true },
] as const
/** The rounds of the S3 port. A slow delivery sends its requests whole. */
const OBJECT_ROUNDS = [
  { role: 'leader', delivery: 'split', hasTls: true },
  { role: 'follower', delivery: 'split', hasTls: false },
  { role: 'leader', delivery: 'slow', hasTls: false },
  { role: 'follower', delivery: 'slow', hasTls: true },
  { role: 'follower', delivery: 'split', hasTls: true, isDomain: true },
  { role: 'proxy', delivery: 'split', hasTls: true },
  { role: 'proxy', delivery: 'slow', hasTls: false },
] as const
/** No request is retried, so the load must not cause an election. */
const CALM = ['--heartbeat', '200ms', '--election', `${2 * patience()}s`]
const HAND_OVERS = rounds('hand-overs', { short: 4, long: 12 })
/** With TLS, the function is called through the port of `--https`. */
const APP_DOMAIN = 'node.example'
const SERVED = /served at (http:\S+)\/fn\//

interface Cluster {
  readonly runtime: RuntimeName
  readonly isTls: boolean
  readonly nodes: readonly NodeProcess[]
  readonly token: string
  readonly credentials: Credentials
  /** These flags make a command trust the nodes. */
  readonly trust: readonly string[]
  readonly admin: Client
  proxy?: ProxyUrls
}

function fileWith(name: string, text: string): string {
  const path = join(temporaryDirectory(), name)
  writeFileSync(path, text)
  return path
}

async function open(runtime: RuntimeName, isTls: boolean): Promise<Cluster> {
  const tls = Object.entries(LOCAL_CERTIFICATE).flatMap(([part, pem]) => {
    return [`--tls-${part}`, fileWith('file.pem', pem)]
  })
  const functions = ['--functions', '127.0.0.1:0', '--functions-unconfined']
  // A third node adds only that the leader sends the same buffers twice, which one cluster covers.
  const size = isTls ? 2 : 3
  const args = [
    '--no-lan',
    ...CALM,
    ...functions,
    '--s3',
    '127.0.0.1:0',
    '--s3-domain',
    'localhost',
    ...(isTls ? [...tls, '--https', '127.0.0.1:0', '--http-port', '0'] : []),
  ]
  const nodes = startCluster(size, { runtime, args: ['--expect', `${size}`, ...args] })
  const urls = await Promise.all(nodes.map((node) => node.url()))
  for (const node of nodes) await functionsUrl(node)
  const env = nodes[0]?.options.env ?? {}
  const deployed = await raft(['deploy', 'bytes', fileWith('bytes.js', FUNCTION), '--public'], {
    env,
  })
  assert.is(deployed.code, 0, deployed.stderr)
  const granted = await raft(['user', 'grant', 'fn_bytes', '--write-range', '..'], { env })
  assert.is(granted.code, 0, granted.stderr)
  const domains = [
    ['localhost', '--s3', LOCAL_CERTIFICATE],
    [APP_DOMAIN, '--app=bytes', NAMED_CERTIFICATES[0]],
  ] as const
  for (const [name, target, { cert, key }] of isTls ? domains : []) {
    const added = await raft(
      [
        'domain',
        'add',
        name,
        target,
        '--cert',
        fileWith('cert', cert),
        '--key',
        fileWith('key', key),
      ],
      { env },
    )
    assert.is(added.code, 0, added.stderr)
  }
  const token = (await raft(['token', '--role', 'write'], { env })).stdout.trim()
  const trust = isTls ? ['--tls-ca', fileWith('ca.pem', AUTHORITY)] : []
  const admin = await connect(urls, { topic: TOPIC, timeoutMs: DEADLINE_MS * patience() })
  const credentials = await asAdmin(nodes[0] as NodeProcess, (client) =>
    addUser(client, 'objects', { write: [{ bucket: '*' }] }),
  )
  return { runtime, isTls, nodes, token, credentials, trust, admin }
}

async function functionsUrl({ running }: NodeProcess): Promise<string> {
  const hasAddress = ({ text }: LogEvent) => SERVED.test(`${text}`)
  return SERVED.exec(`${(await running.waitForEvent('functions', hasAddress)).text}`)?.[1] as string
}

async function httpsUrl({ running }: NodeProcess): Promise<string> {
  return `https://127.0.0.1:${(await running.waitForEvent('https.listening')).httpsPort}`
}

function nodeIn({ nodes, token }: Cluster, wanted: string): Promise<NodeProcess> {
  return eventually(`a ${wanted}`, async () => {
    for (const node of nodes) {
      const http = new HttpClient(await node.url(), token)
      const { role } = await http.json('GET', '/v1/status').finally(() => http.close())
      if (role === wanted) return node
    }
    return false
  })
}

/** The role `proxy` is `raft-p2p proxy` on the cluster's runtime. */
async function addressesAt(cluster: Cluster, role: string, isDomain = false): Promise<ProxyUrls> {
  const { runtime, nodes, isTls } = cluster
  if (role === 'proxy') {
    const flags = ['--connect', await (nodes[0] as NodeProcess).url(), '--topic', TOPIC]
    cluster.proxy ??= await startProxy(flags, { runtime })
    return cluster.proxy
  }
  const node = await nodeIn(cluster, role)
  return {
    api: await node.url(),
    s3: await (isDomain ? httpsUrl : endpointOf)(node),
    apps: await (isTls ? httpsUrl : functionsUrl)(node),
  }
}

async function withClients(
  cluster: Cluster,
  { role, delivery, dice }: { role: string; delivery: Delivery; dice: Dice },
  use: (clients: Clients) => Promise<void>,
): Promise<void> {
  const { runtime, token, trust } = cluster
  const { api, apps } = await addressesAt(cluster, role)
  // The relays draw at their own pace, so they must not share the dice of the values.
  const cuts = new Dice(dice.next())
  const port = await relayTo(api, delivery, cuts)
  const functionsPort = await relayTo(apps, delivery, cuts)
  const common = { followLeader: false, timeoutMs: DEADLINE_MS * patience() }
  const target = ['--connect', port.url, '--token', token, ...trust]
  const clients = {
    byToken: await connect(port.url, { ...common, token, tls: { ca: AUTHORITY } }),
    byTopic: await connect(port.url, { ...common, topic: TOPIC }),
    http: new HttpClient(port.url, token),
    grpc: new GrpcClient(port.url, { ca: AUTHORITY }),
    functions: new HttpClient(functionsPort.url, token, role === 'proxy' ? '' : APP_DOMAIN),
  }
  clients.grpc.headers = { token }
  try {
    // A node closes a connection that does not show its token soon.
    await clients.grpc.ask('Maintenance/Status')
    const command = (words: readonly string[]) => [...runtimeCommand(runtime), ...words, ...target]
    await use({ ...clients, command, delivery, dice: cuts })
  } finally {
    for (const one of [...Object.values(clients), port, functionsPort]) one.close()
  }
}

function assertSame(found: readonly Item[], sent: readonly Item[]): void {
  assert.equal(found.map(({ key }) => key).sort(), sent.map(({ key }) => key).sort())
  for (const { key, value } of sent) {
    const got = found.find((item) => item.key === key)?.value as Buffer
    if (got.equals(value)) continue
    const at = value.findIndex((byte, index) => byte !== got[index])
    throw new Error(`${value.length} bytes were sent, ${got.length} came back, first wrong: ${at}`)
  }
}

/** A watch that lacks an event would wait for ever. */
function inTime<T>(work: Promise<T>): Promise<T> {
  const limitMs = 2 * DEADLINE_MS * patience()
  const late = sleep(limitMs, null, { ref: false }).then(() => {
    throw new Error(`it did not end within ${limitMs} ms`)
  })
  return Promise.race([work, late])
}

async function checkPair(
  wayIn: string,
  wayOut: string,
  items: readonly Item[],
  roundTrip: () => Promise<Item[]>,
): Promise<void> {
  try {
    assertSame(await roundTrip(), items)
  } catch (error) {
    throw new Error(`in by ${wayIn}, out by ${wayOut}, seed ${SEED}: ${(error as Error).stack}`)
  }
}

/** Pairs each reader with a writer, and so uses each writer at least once. */
async function checkRound(
  admin: Client,
  clients: Clients,
  round: number,
  draw: (group: number) => Buffer[],
) {
  const writers = Object.entries(WRITERS)
  const readers = Object.entries(READERS)
  // The writers rotate by whole groups, so that each of them gets the next group in each round.
  const places = LARGE_GROUPS * Math.ceil(writers.length / LARGE_GROUPS)
  for (let pair = 0; pair < Math.max(places, readers.length); pair++) {
    const place = (pair + SEED + LARGE_GROUPS * round) % places
    const [wayIn, write] = writers[place % writers.length] as (typeof writers)[0]
    const [wayOut, read] = readers[pair % readers.length] as (typeof readers)[0]
    const prefix = `values/${pair}/`
    const items = draw(pair + round).map((value, at) => ({ key: `${prefix}${at}`, value }))
    const from = ((await admin.list('', { from: prefix, limit: 1 })).revision as number) + 1
    await checkPair(wayIn, wayOut, items, async () => {
      await inTime(write(clients, items))
      return inTime(read(clients, { prefix, from, keys: items.map(({ key }) => key) }))
    }).finally(() => admin.deleteRange({ prefix }))
  }
}

/**
 * Uses each writer of the S3 port once, each with one reader. Large objects take most of the time,
 * so a writer gets one in every third round.
 */
async function checkObjects(cluster: Cluster, role: string, delivery: Delivery, round: number) {
  // Each runtime draws other sizes.
  const dice = new Dice(SEED * 100 + round + 20 * cluster.runtime.charCodeAt(0))
  const isDomain = 'isDomain' in (OBJECT_ROUNDS[round] ?? {})
  const { s3: endpoint } = await addressesAt(cluster, role, isDomain)
  const port = await relayTo(endpoint, delivery, new Dice(dice.next()))
  const http = new HttpClient(port.url, undefined, isDomain ? 'localhost' : '')
  const client: S3Client = { http, credentials: cluster.credentials, dice: new Dice(dice.next()) }
  const bucket = `/round-${round}`
  const readers = dice.shuffle(Object.entries(S3_READERS))
  try {
    await http.send(signed(client, 'PUT', bucket))
    for (const [pair, [wayIn, write]] of Object.entries(S3_WRITERS).entries()) {
      const [wayOut, read] = readers[Math.floor(pair / 2) % readers.length] as (typeof readers)[0]
      const large = wayIn === 'multipart' ? 'of two parts' : 'large'
      const values = drawObjects(dice, (pair + round) % 3 === 0 ? large : 'medium')
      const items = values.map((value, at) => ({ key: `${bucket}/${pair}/${at}`, value }))
      await checkPair(wayIn, wayOut, items, async () => {
        await inTime(write(client, items))
        const found = await inTime(read(client, items))
        return items.map(({ key }, at) => ({ key, value: found[at] as Buffer }))
      })
    }
  } finally {
    http.close()
    port.close()
  }
}

/**
 * The port reads a connection's first bytes itself, and then hands it to node:http, while more TLS
 * records are already there.
 */
async function checkHandOver(admin: Client, { http, dice }: Clients): Promise<void> {
  const small = { method: 'PUT', path: '/v1/kv/first/small', body: Buffer.from('small') }
  const before = [small, { method: 'GET', path: small.path }]
  for (let round = 0; round < HAND_OVERS; round++) {
    const items = [0, 1, 2, 2, 2, 2, 2, 2].map((requests, at) => ({
      key: `first/large/${at}`,
      value: randomBytes(dice, 300_000),
      first: before.slice(0, requests),
    }))
    // A node that is busy with other connections reads more records at once.
    await Promise.all(
      items.map(({ key, value, first }) =>
        http.pipeline([...first, { method: 'PUT', path: `/v1/kv/${key}`, body: value }]),
      ),
    )
    for (const item of items) {
      const value = Buffer.from((await admin.getBytes(item.key)) ?? [])
      assertSame([{ key: item.key, value }], [item])
    }
  }
}

/** Adds the tests of one runtime to the suite. */
export function addIntegrityTests(test: Test, runtime: RuntimeName): void {
  const thresholdMax = 1024 * rounds('KiB as the largest threshold', { short: 16, long: 1536 })
  const count = rounds('rounds of keys', { short: 1, long: KEY_ROUNDS.length })
  const objectRounds = OBJECT_ROUNDS.slice(
    0,
    rounds('rounds of S3', { short: 1, long: OBJECT_ROUNDS.length }),
  )
  let cluster: Cluster | undefined
  const close = async (): Promise<void> => {
    cluster?.admin.close()
    cluster = undefined
    await cleanUp()
  }
  const clusterWith = async (isTls: boolean): Promise<Cluster> => {
    if (cluster?.isTls !== isTls) await close()
    cluster ??= await open(runtime, isTls)
    return cluster
  }
  test.after(close)
  for (const isTls of [false, true].slice(-rounds('clusters', { short: 1, long: 2 }))) {
    const name = `${runtime} ${isTls ? 'with' : 'without'} TLS`
    const inRound = async (
      how: { role: string; delivery: Delivery; dice: Dice },
      use: (admin: Client, clients: Clients) => Promise<void>,
    ) => {
      const opened = await clusterWith(isTls)
      return withClients(opened, how, (clients) => use(opened.admin, clients))
    }
    test(`${name}: a large PUT behind the first bytes of a connection`, () =>
      inRound({ role: 'leader', delivery: 'whole', dice: new Dice(SEED * 100) }, checkHandOver))
    const keyRounds = [...KEY_ROUNDS.entries()].filter(([, { hasTls }]) => hasTls === isTls)
    for (const [round, { role, delivery }] of keyRounds.slice(0, count)) {
      test(`${name}, at the ${role}, delivery ${delivery}`, () => {
        const dice = new Dice(SEED * 100 + round + 1)
        const side = SEED + Number(isTls)
        const draw = (group: number) => drawValues(dice, thresholdMax, { group, side })
        return inRound({ role, delivery, dice }, (admin, clients) =>
          checkRound(admin, clients, round, draw),
        )
      })
    }
    for (const [round, { role, delivery, hasTls }] of objectRounds.entries()) {
      if (hasTls !== isTls) continue
      test(`${name}, S3 at the ${role}, delivery ${delivery}`, async () =>
        checkObjects(await clusterWith(isTls), role, delivery, round))
    }
  }
}
