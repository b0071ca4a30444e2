// timeout: 400 s
// long
/** Patroni with two PostgreSQL servers, on the JSON gateway of three nodes, with a token. */
import { chmodSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../support/free-port.ts'
import { GrpcClient, type Message } from '../../support/grpc.ts'
import {
  cleanUp,
  eventually,
  http,
  type NodeProcess,
  Running,
  raft,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { leading } from '../../support/process/leading.ts'
import { story } from '../../support/story.ts'
import { areInstalled, startEndpoints, succeed } from './programs.ts'

/** The least that later versions of Patroni accept. */
const TTL_SECONDS = 20
const START_MS = 120_000
/** Where Debian keeps the servers. */
const VERSIONS = '/usr/lib/postgresql'
const BIN = join(
  VERSIONS,
  (existsSync(VERSIONS) && readdirSync(VERSIONS).sort().at(-1)) || '',
  'bin',
)
/** PostgreSQL does not run as root. */
const AS_USER =
  process.getuid?.() === 0
    ? ['setpriv', '--reuid=postgres', '--regid=postgres', '--clear-groups']
    : []

interface Database {
  readonly patroni: Running
  readonly api: string
  readonly port: number
  readonly data: string
}

process.env.PATH += `:${BIN}`
const judge = suite('Patroni')
const test = areInstalled('patroni', 'initdb') ? judge : judge.skip
const step = story(test)
let cluster: Awaited<ReturnType<typeof startEndpoints>>
const databases: Database[] = []

async function startDatabase(name: string, login: object): Promise<Database> {
  const home = temporaryDirectory()
  chmodSync(home, 0o777)
  const api = `127.0.0.1:${await freePort()}`
  const port = await freePort()
  const data = join(home, 'data')
  const config = {
    ...{ scope: 'db', name, restapi: { listen: api, connect_address: api } },
    etcd3: { hosts: cluster.urls.map((url) => new URL(url).host), username: 'patroni', ...login },
    bootstrap: {
      dcs: { ttl: TTL_SECONDS, loop_wait: 1, retry_timeout: 9 },
      initdb: ['no-sync', { auth: 'trust' }],
    },
    postgresql: {
      ...{ listen: `127.0.0.1:${port}`, connect_address: `127.0.0.1:${port}`, data_dir: data },
      pgpass: join(home, 'pgpass'),
      authentication: {
        superuser: { username: 'postgres' },
        replication: { username: 'postgres' },
      },
      basebackup: ['no-sync', { checkpoint: 'fast' }],
      parameters: { unix_socket_directories: home, fsync: 'off', shared_buffers: '16MB' },
    },
    watchdog: { mode: 'off' },
  }
  writeFileSync(join(home, 'patroni.yml'), JSON.stringify(config))
  const patroni = new Running({ command: [...AS_USER, 'patroni', 'patroni.yml'], cwd: home })
  databases.push({ patroni, api: `http://${api}`, port, data })
  return databases.at(-1) as Database
}

function becomes({ api, patroni }: Database, role: 'primary' | 'replica'): Promise<true> {
  return eventually(
    () => `${role}\n${patroni.tail()}`,
    async () => (await http(api, `/${role}`)).status === 200,
    START_MS,
  )
}

const sql = async ({ port }: Database, text: string): Promise<string> =>
  (
    await succeed([
      'psql',
      '-qAt',
      '-h',
      '127.0.0.1',
      '-p',
      String(port),
      '-U',
      'postgres',
      '-c',
      text,
    ])
  ).trim()

/** Both processes, as when the machine fails. The server holds Patroni's output open. */
async function kill({ patroni, data }: Database): Promise<void> {
  patroni.signal('SIGKILL')
  if (existsSync(join(data, 'postmaster.pid'))) {
    process.kill(Number.parseInt(readFileSync(join(data, 'postmaster.pid'), 'utf8'), 10), 'SIGQUIT')
  }
  await patroni.ended()
}

/** Every holder of the leader key so far, and "" for each time that it was vacant. */
async function leaders(): Promise<string[]> {
  const client = new GrpcClient(await (await leading(cluster.nodes)).url())
  const create_request = { key: Buffer.from('/service/db/leader'), start_revision: 1 }
  const { responses } = client
    .open('Watch/Watch')
    .send({ create_request })
    .send({ progress_request: {} })
  await eventually('the history', () => responses.some(({ watch_id }) => watch_id === '-1'))
  client.close()
  const names = responses.flatMap(({ events = [] }) =>
    events.map(({ kv }: Message) => String(kv.value ?? '')),
  )
  return names.filter((name, at) => name !== names[at - 1])
}

const warnings = (): number =>
  cluster.nodes.filter(({ running }) =>
    /etcd\.members-withheld/.test(running.stdout + running.stderr),
  ).length

function nodeUsedBy({ patroni }: Database): NodeProcess {
  const url = patroni.stderr.match(/(?<=Selected new etcd server )\S+/g)?.at(-1)
  return cluster.nodes[cluster.urls.indexOf(url as string)] as NodeProcess
}

judge.after(async () => {
  await Promise.allSettled(databases.map(kill))
  await cleanUp()
})

step('one server becomes the primary, and the other one its replica', async () => {
  cluster = await startEndpoints()
  const token = (
    await raft(['token', '--topic', TOPIC, '--connect', cluster.urls[0] as string])
  ).stdout.trim()
  const primary = await startDatabase('p1', { password: token, use_proxies: true })
  await becomes(primary, 'primary')
  await sql(primary, 'create table rows (n int)')
  assert.is(warnings(), 0)
  // The replica shows that Patroni also starts without the setting that the guide asks for.
  await becomes(await startDatabase('p2', { password: token }), 'replica')
  assert.is(warnings(), 1)
})

step('killing the node that the primary uses, or the leader, causes no failover', async () => {
  const [primary, replica] = databases as [Database, Database]
  const startedAt = await sql(primary, 'select pg_postmaster_start_time()')
  for (let round = 0; round < 4; round++) {
    const leader = await leading(cluster.nodes)
    const victim = round === 0 ? nodeUsedBy(primary) : leader
    await victim.kill()
    await sql(primary, `insert into rows values (${round})`)
    // Together longer than the lease: it must have been renewed.
    await new Promise((resolve) => setTimeout(resolve, TTL_SECONDS * 400))
    victim.restart()
  }
  // Patroni looks for members only after it has tried every address that it knows.
  assert.equal(primary.patroni.stderr.match(/.*(Failed to get list of machines|demot).*/gi), null)
  assert.equal(await leaders(), ['p1'])
  assert.is(await sql(primary, 'select pg_postmaster_start_time()'), startedAt)
  await eventually(
    'the rows',
    async () => (await sql(replica, 'select count(*) from rows')) === '4',
  )
})

step('killing the primary causes exactly one', async () => {
  const [primary, replica] = databases as [Database, Database]
  await kill(primary)
  await becomes(replica, 'primary')
  await eventually(
    'the promotion',
    async () => (await sql(replica, 'select pg_is_in_recovery()')) === 'f',
  )
  assert.is(await sql(replica, 'insert into rows values (4); select count(*) from rows'), '5')
  assert.equal(await leaders(), ['p1', '', 'p2'])
})

judge.run()
