// timeout: 240 s
// long
/**
 * The tools of etcd's operators, unchanged, against three nodes: probes, etcdctl's maintenance,
 * kubeadm, grpcurl and promtool.
 */
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  cleanUp,
  eventually,
  get,
  http,
  leaderOf,
  NodeProcess,
  putUntilAcknowledged,
  Running,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import {
  areInstalled,
  fileWith,
  prints,
  run,
  startEndpoints,
  startEtcd,
  succeed,
} from './programs.ts'

const test = suite("tools of etcd's operators")
const testWith = (...programs: string[]) => (areInstalled(...programs) ? test : test.skip)
const LARGEST = { key: 'k'.repeat(4096), value: 'v'.repeat(1536 * 1024) }
let nodes: NodeProcess[] = []
let urls: string[] = []
let url = ''
let asAdmin = ''

const etcdctl = (endpoints: string | string[], line: string): string[] =>
  `etcdctl --endpoints=${endpoints} --command-timeout=30s --dial-timeout=30s ${line}`.split(' ')

test.after(cleanUp)
test.before(async () => {
  ;({ nodes, urls } = await startEndpoints({ args: ['--election', '3s'] }))
  url = urls[0] ?? ''
  const { stdout } = await raft(['token', '--role', 'admin'], { env: nodes[0]?.options.env ?? {} })
  asAdmin = `--user=root:${stdout.trim()}`
  await putUntilAcknowledged(url, LARGEST.key, LARGEST.value)
})

testWith('etcd')('probes answer as those of etcd', async () => {
  const etcd = await startEtcd()
  const paths = `/livez /livez?verbose /livez/serializable_read /livez/other /readyz?verbose /readyz/linearizable_read?verbose
    /readyz?verbose&exclude=linearizable_read&exclude=data_corruption /health /health?serializable=true&exclude=NOSPACE`
  for (const path of paths.split(/\s+/)) {
    const answerOf = async (base: string) => {
      const { status, text } = await http(base, path)
      return [status, text.trim().split('\n').sort()]
    }
    assert.equal(await answerOf(url), await answerOf(etcd.url), path)
  }
  await etcd.running.kill()
})

testWith('etcdctl')('snapshot save writes a file that snapshot restore takes', async () => {
  const file = join(temporaryDirectory(), 'backup.db')
  const data = temporaryDirectory()
  assert.match((await run(etcdctl(url, `snapshot save ${file}`))).stderr, 'permission denied')
  await succeed(etcdctl(url, `${asAdmin} snapshot save ${file}`))
  const bytes = readFileSync(file)
  assert.equal(createHash('sha256').update(bytes.subarray(0, -32)).digest(), bytes.subarray(-32))
  const { code, stderr } = await raft(['snapshot', 'restore', file, '--data', data])
  assert.is(code, 0, stderr)
  const restored = new NodeProcess({ data, topic: 'another topic' })
  assert.ok((await get(await restored.ready(), LARGEST.key)) === LARGEST.value)
  await restored.kill()
})

testWith('etcdctl')('defrag, endpoint hashkv and move-leader', async () => {
  assert.is((await succeed(etcdctl(urls, 'defrag'))).match(/Finished/g)?.length, 3)
  const hashes = async (flags = '') => {
    // The hash is local, so a linearizable read first brings each node up to date.
    for (const one of urls) await get(one, 'a')
    return [...new Set((await succeed(etcdctl(urls, `endpoint hashkv${flags}`))).match(/, \d+/g))]
  }
  const lease = (await succeed(etcdctl(url, 'lease grant 600'))).split(' ')[1]
  const { header } = JSON.parse(await succeed(etcdctl(url, `put a 1 --lease ${lease} -w json`)))
  const before = await hashes()
  assert.is(before.length, 1)
  await succeed(etcdctl(url, `lease revoke ${lease}`))
  assert.not.equal(await hashes(), before)
  assert.equal(await hashes(` --rev ${header.revision}`), before)

  assert.match(
    (await run(etcdctl(urls, `${asAdmin} move-leader ff`))).stderr,
    'bad leader transferee',
  )
  const next = nodes[(nodes.indexOf(await leaderOf(nodes)) + 1) % 3] as NodeProcess
  await succeed(etcdctl(urls, `${asAdmin} move-leader ${(await next.status()).memberId}`))
  assert.ok((await leaderOf(nodes)) === next)
})

testWith('kubeadm')('kubeadm accepts the default version, and refuses an older one', async () => {
  const kubeadm = (await succeed(['sh', '-c', 'command -v kubeadm'])).trim()
  const preflight = async (endpoints: string[]) => {
    // With no PATH, no container runtime and a fixed version, kubeadm neither changes the machine
    // nor asks the internet.
    const config = fileWith(`apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: { advertiseAddress: 192.0.2.1 }
nodeRegistration: { name: localhost, criSocket: "unix://${temporaryDirectory()}/none", imagePullPolicy: Never }
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.34.3
etcd: { external: { endpoints: ${JSON.stringify(endpoints)} } }`)
    const { stdout, stderr } = await run([
      'env',
      'PATH=',
      kubeadm,
      'init',
      'phase',
      'preflight',
      `--config=${config}`,
    ])
    assert.match(stdout + stderr, 'Running pre-flight checks')
    return stdout + stderr
  }
  assert.not.match(await preflight(urls), 'ERROR ExternalEtcd')
  const older = new NodeProcess({ topic: 'older', args: ['--etcd-version', '3.5.23'] })
  assert.match(await preflight([await older.url()]), /ERROR ExternalEtcd.*3\.5\.23/)
  await older.kill()
})

testWith('grpcurl')('grpcurl needs no proto file', async () => {
  const grpcurl = (what: string, request = {}) =>
    `grpcurl -plaintext -d ${JSON.stringify(request)} ${new URL(url).host} ${what}`.split(' ')
  const described = await succeed(grpcurl('describe'))
  assert.match(described, 'Watch ( stream .WatchRequest ) returns ( stream')
  assert.match(described, 'Observe ( .LeaderRequest ) returns ( stream')
  const pair = { key: btoa('curled'), value: btoa('yes') }
  await succeed(grpcurl('etcdserverpb.KV/Txn', { success: [{ request_put: pair }] }))
  const range = { key: pair.key, sort_order: 'DESCEND' }
  assert.match(await succeed(grpcurl('etcdserverpb.KV/Range', range)), pair.value)
  assert.match((await run(grpcurl('describe nothing'))).stderr, 'not found')
  const health = 'grpc.health.v1.Health'
  assert.match(await succeed(grpcurl(`${health}/Check`)), '"SERVING"')
  assert.match((await run(grpcurl(`${health}/Check`, { service: 'other' }))).stderr, 'NotFound')
  const watching = new Running({ command: grpcurl(`${health}/Watch`) })
  await prints(watching, /"SERVING"/)
  await watching.kill()
})

testWith('promtool')("an alert on etcd's names fires when the leader is lost", async () => {
  const scrape = async () => {
    const { text } = await http(url, '/metrics')
    return new Map(
      [...text.matchAll(/^(etcd_\S+) (\S+)$/gm)].map(([, name, value]) => [name, value]),
    )
  }
  await leaderOf(nodes)
  const before = await scrape()
  for (const node of nodes.slice(1)) await node.kill()
  await eventually('no leader', async () => (await nodes[0]?.status())?.leaderId === null)
  const input_series = [...(await scrape())].map(([series, value]) => ({
    series,
    values: `${before.get(series)}+0x4 ${value}+0x4`,
  }))
  const rules = [{ alert: 'etcdNoLeader', expr: 'etcd_server_has_leader == 0', for: '1m' }]
  const alert_rule_test = [
    { alertname: 'etcdNoLeader', eval_time: '4m', exp_alerts: [] },
    { alertname: 'etcdNoLeader', eval_time: '7m', exp_alerts: [{ exp_labels: {} }] },
  ]
  const rule_files = [fileWith(JSON.stringify({ groups: [{ name: 'etcd', rules }] }))]
  const tests = [{ interval: '1m', input_series, alert_rule_test }]
  await succeed(['promtool', 'test', 'rules', fileWith(JSON.stringify({ rule_files, tests }))])
})

test.run()
