// timeout: 300 s
// long
/**
 * The metrics of one member each on Node, Bun and Deno. A real Prometheus scrapes them with the
 * configuration of docs/operating/metrics.md, runs the queries for Grafana, and raises the alerts.
 */
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { connect } from '../../../client/node.ts'
import { freePort } from '../../support/free-port.ts'
import {
  agreed,
  cleanUp,
  eventually,
  get,
  http,
  leaderOf,
  NodeProcess,
  put,
  putUntilAcknowledged,
  ROOT,
  Running,
  raft,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { endpointOf } from '../../support/process/s3-cluster.ts'
import { story } from '../../support/story.ts'
import { read } from '../../tidy/source.ts'

const page = read('docs/operating/metrics.md')
const alerts = read('docs/metrics/alerts.yml')
const grafana = read('docs/metrics/grafana.json')

let nodes: NodeProcess[] = []
let urls: string[] = []
let token = ''
let prometheus = ''

const scrape = async (url = urls[0] ?? '') => (await http(url, '/metrics')).text

async function sample(url: string, name: string): Promise<number> {
  const lines = (await scrape(url)).split('\n')
  return Number(lines.find((line) => line.startsWith(`raft_p2p_${name} `))?.split(' ')[1])
}

function reaches(url: string, name: string, least: number): Promise<unknown> {
  return eventually(
    `${name} of ${url} reaches ${least}`,
    async () => (await sample(url, name)) >= least,
  )
}

function promtool(args: readonly string[], input = ''): void {
  const { status, stdout, stderr } = spawnSync('promtool', args, { input, encoding: 'utf8' })
  assert.is(status, 0, stdout + stderr)
}

async function untilFound(query: string): Promise<void> {
  let last = ''
  await eventually(
    () => `a result of ${query}; last answer: ${last}`,
    async () => {
      const { status, text } = await http(
        prometheus,
        `/api/v1/query?query=${encodeURIComponent(query)}`,
      )
      last = text
      return status === 200 && JSON.parse(text).data.result.length > 0
    },
  )
}

const metrics = suite('metrics')
const step = story(metrics)
metrics.after(cleanUp)

metrics.before(async () => {
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const args = ['--snapshot-entries', '10', '--max-state', '1MiB', '--s3']
  nodes = (['node', 'bun', 'deno'] as const).map(
    (runtime) => new NodeProcess({ runtime, env, args }),
  )
  await agreed(nodes)
  urls = await Promise.all(nodes.map((node) => node.url()))
  token = (await raft(['token', '--role', 'read'], { env })).stdout.trim()
})

step('each node counts and times the requests of its own clients', async () => {
  for (const url of urls) {
    assert.is(await sample(url, 'server_writes_total'), 0)
    for (let at = 0; at < 5; at++) await putUntilAcknowledged(url, `key ${at}`, 'value')
    await get(url, 'key 0')
    await http(url, '/v1/kv/absent?consistency=stale')
    await reaches(url, 'server_writes_total', 5)
    await reaches(url, 'server_reads_total{consistency="linearizable"}', 1)
    assert.is(await sample(url, 'server_reads_total{consistency="stale"}'), 1)
    assert.is(await sample(url, 'state_keys'), 5)
    for (const name of ['server_commit', 'server_apply', 'disk_wal_fsync']) {
      await reaches(url, `${name}_duration_seconds_sum`, Number.MIN_VALUE)
    }
    await reaches(url, 'event_loop_lag_seconds_count', 1)
    await reaches(url, 'server_leader_changes_seen_total', 1)
    assert.match(await scrape(url), /^process_resident_memory_bytes \d{8}/m)
  }
})

step('leases, watches, snapshots and refused writes show, also to a reading client', async () => {
  const [url = ''] = urls
  const db = await connect(url.replace('http', 'ws'), { token, followLeader: false })
  try {
    const changed = db.watch('news')[Symbol.asyncIterator]().next()
    await reaches(url, 'server_watchers', 1)
    await putUntilAcknowledged(url, 'news', '')
    await changed
    assert.match(String(await db.admin('metrics')), /^raft_p2p_state_keys 6$/m)
  } finally {
    db.close()
  }
  await http(url, '/v1/leases/grant', { method: 'POST', body: '{"ttlMs": 600000}' })
  await reaches(url, 'state_leases', 1)
  await reaches(url, 'snapshots_total{result="saved"}', 1)
  await put(url, 'over the quota', 'x'.repeat(1_000_000))
  await reaches(url, 'server_proposals_failed_total', 1)
})

step('the page lists all metrics, and alerts and Grafana name no others', async () => {
  const text = await scrape()
  const pairs = (source: string, pattern: RegExp) =>
    [...source.matchAll(pattern)].map(([, name, type]) => `${name} ${type}`).sort()
  assert.equal(
    pairs(page, /^\| `(\w+)` \| (\w+) \|/gm),
    pairs(text, /^# TYPE raft_p2p_(\w+) (\w+)/gm),
  )
  const names = (alerts + grafana).match(/\b(raft_p2p|process)_\w+/g) ?? []
  assert.ok(names.length > 30)
  assert.equal(
    // A histogram without samples has only its family's name.
    names.filter((name) => !text.includes(`# TYPE ${name.replace(/_(count|bucket|sum)$/, '')} `)),
    [],
  )
})

const isInstalled = spawnSync('promtool', ['--version']).status === 0
if (!isInstalled) console.log('SKIP Prometheus is not installed here')
const withPrometheus = isInstalled ? step : metrics.skip

withPrometheus(
  'promtool accepts the text, and Prometheus scrapes it as the page says',
  async () => {
    for (const url of urls) promtool(['check', 'metrics'], await scrape(url))
    const cwd = temporaryDirectory()
    const [, shown = ''] = /```yaml\n(.*?)```/s.exec(page) ?? []
    const targets = JSON.stringify(urls.map((url) => new URL(url).host))
    const config = shown.replace(/\[n1.*\]/, targets).replace('15s', '1s')
    writeFileSync(join(cwd, 'prometheus.yml'), `global: { evaluation_interval: 500ms }\n${config}`)
    writeFileSync(join(cwd, 'raft-p2p.token'), `${token}\n`)
    writeFileSync(join(cwd, 'alerts.yml'), alerts)
    promtool(['check', 'config', '--lint-fatal', join(cwd, 'prometheus.yml')])
    const flags = [
      '--config.file=prometheus.yml',
      '--storage.tsdb.path=data',
      '--web.listen-address=127.0.0.1:0',
    ]
    const running = new Running({ command: ['prometheus', ...flags], cwd })
    const address = await eventually(
      () => `the port of Prometheus\n${running.tail()}`,
      () => /address=(127\.0\.0\.1:[1-9]\d*)/.exec(running.stderr)?.[1],
    )
    prometheus = `http://${address}`
    await untilFound('sum(raft_p2p_server_has_leader) == 3')
  },
)

/** Gives the cluster a bucket, an app, a backup and the notice `zone-missing`. */
async function furnish(): Promise<void> {
  const [node] = nodes as [NodeProcess]
  const here = ['--data', `${(await node.running.waitForEvent('node.listening')).data}`]
  const backup = `${temporaryDirectory()} --no-encryption`
  const port = await freePort()
  new Running({
    command: [...runtimeCommand('node'), 'serve', '--listen', `127.0.0.1:${port}`, ...here],
  })
  for (const line of [
    'bucket create films',
    'layout set 1 --zone home',
    `deploy hello ${ROOT}/examples/hello.js`,
    `backup init ${backup}`,
    `backup run ${backup}`,
  ]) {
    const { code, stderr } = await raft([...line.split(' '), ...here])
    assert.is(code, 0, `${line}: ${stderr}`)
  }
  await http(await endpointOf(node), '/films/absent')
  await eventually(
    'the app',
    async () => (await http(`http://127.0.0.1:${port}`, '/fn/hello/')).status === 200,
  )
}

withPrometheus('each query for Grafana has a result', async () => {
  await furnish()
  const filled = grafana.replaceAll('$job', 'raft-p2p').replaceAll('$__rate_interval', '1m')
  const { panels } = JSON.parse(filled) as { panels: { targets: { expr: string }[] }[] }
  for (const { expr } of panels.flatMap(({ targets }) => targets)) await untilFound(expr)
})

withPrometheus('alerts begin when the state fills and when voters die', async () => {
  const begin = async (names: readonly string[], cause: () => unknown): Promise<void> => {
    const series = names.map((name) => `ALERTS{alertname="RaftP2p${name}"}`)
    for (const one of series) await untilFound(`absent(${one})`)
    await cause()
    for (const one of series) await untilFound(one)
  }
  const leader = await leaderOf(nodes)
  const url = await leader.url()
  const [first, second] = nodes.filter((node) => node !== leader)
  const value = 'x'.repeat(0.82 * (await sample(url, 'state_quota_bytes')))
  await begin(['NodeDown', 'LinkDown', 'NoVoterToSpare'], async () => {
    await putUntilAcknowledged(url, 'large', value)
    await first?.kill()
  })
  await untilFound('ALERTS{alertname="RaftP2pFinding", kind="limit-state", severity="warning"}')
  await untilFound('count(ALERTS{alertname="RaftP2pFinding", kind="member-down"}) == 1')
  await untilFound('absent(ALERTS{kind="zone-missing"})')
  await begin(['NoLeader'], () => second?.kill())
  await untilFound('ALERTS{alertname="RaftP2pFinding", kind="no-quorum", severity="critical"}')
  await put(url, 'without', 'a quorum')
  await untilFound('ALERTS{alertname="RaftP2pWritesFail"}')
})

metrics.run()
