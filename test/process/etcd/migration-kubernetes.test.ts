// timeout: 400 s
// long
/**
 * A Kubernetes control plane moves from a real etcd to three nodes and back, by the commands of
 * docs/guide/etcd-migration.md. The move restarts only the apiserver, so the scheduler and the
 * controller manager keep caches that hold the old store's revisions.
 */
import { generateKeyPairSync } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../support/free-port.ts'
import { AUTHORITY, LOCAL_CERTIFICATE } from '../../support/network/certificate.ts'
import {
  cleanUp,
  eventually,
  NodeProcess,
  Running,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { leading } from '../../support/process/leading.ts'
import { story } from '../../support/story.ts'
import {
  addCertificateUser,
  areInstalled,
  fileWith,
  run,
  startEtcd,
  succeed,
  tlsFlags,
} from './programs.ts'

const PODS = 200
const WAIT_MS = 120_000
const KUBERNETES = ['kubectl', 'kube-apiserver', 'kube-controller-manager', 'kube-scheduler']

const judge = suite('migration of Kubernetes')
const test = areInstalled('etcd', 'etcdctl', ...KUBERNETES) ? judge : judge.skip
const step = story(test)
const folder = temporaryDirectory()
const [ca, cert, key] = [AUTHORITY, LOCAL_CERTIFICATE.cert, LOCAL_CERTIFICATE.key].map((pem) =>
  fileWith(pem),
)
const TLS = `--cacert ${ca} --cert ${cert} --key ${key}`
const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
const accounts = fileWith(String(privateKey.export({ type: 'pkcs1', format: 'pem' })))
let port: number
let kubeconfig: string
let etcd: Running
let apiserver: Running
let controllers: Running[] = []
/** The URLs of the store that is in use. */
let endpoints: string[]
let firstPods: string[]

const words = (line: string): string[] => line.split(/\s+/)
const start = (line: string): Running => new Running({ command: words(line) })
const raftP2p = (line: string) => succeed([...runtimeCommand('node'), ...words(line)])
const etcdctl = (line: string) => succeed(words(`etcdctl ${line}`))
const kubectl = (line: string) =>
  words(`kubectl --kubeconfig=${kubeconfig} --cache-dir=${folder}/cache ${line}`)
const create = (object: object) =>
  succeed(kubectl('create --validate=false -f -'), JSON.stringify(object))

/** Polls slowly, because each check starts a program. */
function until(check: () => Promise<boolean>): Promise<boolean> {
  const logs = () => [apiserver, ...controllers].map((one) => one.tail()).join('\n')
  return eventually(logs, async () => (await check()) || sleep(300, false), WAIT_MS)
}

async function startApiserver(): Promise<void> {
  const tls = endpoints[0]?.startsWith('https')
    ? `--etcd-cafile=${ca} --etcd-certfile=${cert} --etcd-keyfile=${key}`
    : ''
  apiserver = start(`kube-apiserver --etcd-servers=${endpoints} ${tls}
    --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --secure-port=${port} --endpoint-reconciler-type=none
    --tls-cert-file=${cert} --tls-private-key-file=${key} --token-auth-file=${fileWith('test,admin,1,system:masters\n')}
    --service-account-key-file=${accounts} --service-account-signing-key-file=${accounts} --service-account-issuer=https://localhost
    --service-cluster-ip-range=10.96.0.0/24 --disable-admission-plugins=ServiceAccount`)
  for (const path of ['/readyz', '/api/v1/namespaces/default']) {
    await until(async () => (await run(kubectl(`get --raw ${path}`))).code === 0)
  }
}

function startControllers(): void {
  // With leader election both programs would exit by themselves once the apiserver has been away
  // for 10 s.
  const flags = `--kubeconfig=${kubeconfig} --leader-elect=false --secure-port=0 --kube-api-qps=500`
  controllers = [
    start(`kube-controller-manager ${flags} --controllers=deployment,replicaset`),
    start(`kube-scheduler ${flags}`),
  ]
}

/** Returns the uid and resourceVersion of each pod of the Deployment that has a node. */
async function scheduled(app: string): Promise<string[]> {
  const { items } = JSON.parse(
    await succeed(
      kubectl(`get --raw /api/v1/pods?labelSelector=app=${app}&fieldSelector=spec.nodeName=worker`),
    ),
  )
  return items.map(
    ({ metadata }: { metadata: Record<string, string> }) =>
      `${metadata.uid} ${metadata.resourceVersion}`,
  )
}

async function deploy(app: string, replicas: number): Promise<void> {
  const startMs = performance.now()
  const pod = { containers: [{ name: app, image: 'none' }], tolerations: [{ operator: 'Exists' }] }
  const template = { metadata: { labels: { app } }, spec: pod }
  const spec = { replicas, selector: { matchLabels: { app } }, template }
  await create({ apiVersion: 'apps/v1', kind: 'Deployment', metadata: { name: app }, spec })
  await until(async () => (await scheduled(app)).length === replicas)
  console.log(
    `The Deployment "${app}" was scheduled in ${Math.round(performance.now() - startMs)} ms.`,
  )
  for (const one of controllers) assert.is(one.exit, null)
}

judge.after(cleanUp)

step('the control plane runs 200 pods on etcd', async () => {
  endpoints = [`https://127.0.0.1:${await freePort()}`]
  etcd = (
    await startEtcd(
      words(`--cert-file=${cert} --key-file=${key} --trusted-ca-file=${ca} --client-cert-auth`),
      endpoints,
    )
  ).running
  port = await freePort()
  kubeconfig = fileWith(`
    clusters: [{ name: test, cluster: { server: "https://127.0.0.1:${port}", certificate-authority: "${ca}" } }]
    users: [{ name: test, user: { token: test } }]
    contexts: [{ name: test, context: { cluster: test, user: test } }]
    current-context: test`)
  await startApiserver()
  startControllers()
  const status = { capacity: { cpu: '64', memory: '64Gi', pods: '1000' } }
  await create({ apiVersion: 'v1', kind: 'Node', metadata: { name: 'worker' }, status })
  await deploy('on-etcd', PODS)
  firstPods = await scheduled('on-etcd')
})

step('after the move the pods are unchanged, and a new Deployment is scheduled', async () => {
  await apiserver.kill()
  const startMs = performance.now()
  await raftP2p(
    `snapshot from-etcd ${folder}/etcd.raft --endpoint ${endpoints} ${TLS} --election 3s`,
  )
  await etcd.kill()
  await raftP2p(`snapshot restore ${folder}/etcd.raft --data ${folder}/n1`)
  const first = new NodeProcess({ data: `${folder}/n1`, args: tlsFlags() })
  await leading([first])
  await addCertificateUser(first)
  const topic = (await raftP2p(`invite --data ${folder}/n1`)).trim()
  const others = ['n2', 'n3'].map(
    (name) => new NodeProcess({ topic, data: `${folder}/${name}`, args: tlsFlags() }),
  )
  await leading([first, ...others])
  endpoints = await Promise.all([first, ...others].map((node) => node.url()))
  await startApiserver()
  console.log(`The apiserver was away for ${Math.round(performance.now() - startMs)} ms.`)
  await deploy('moved', 3)
  assert.equal(await scheduled('on-etcd'), firstPods)
})

step('the way back', async () => {
  // The controllers are restarted too, because after a second outage their reconnect backoff would
  // take a minute.
  for (const one of [apiserver, ...controllers]) await one.kill()
  const scratch = await startEtcd()
  const from = `--endpoints ${endpoints[0]} ${TLS}`
  const to = `--endpoints ${scratch.url}`
  const summary = async (store: string) =>
    JSON.parse(
      await succeed([...words(`etcdctl ${store} get --prefix --limit 1 --keys-only -w json`), '']),
    )
  const { count, header } = await summary(from)
  const mirror = start(`etcdctl ${from} make-mirror ${scratch.url}`)
  await until(async () => (await summary(to)).count === count)
  await mirror.kill()
  await etcdctl(`${to} snapshot save ${folder}/back.db`)
  await etcdctl(
    `snapshot restore ${folder}/back.db --data-dir ${folder}/back --bump-revision ${header.revision} --mark-compacted`,
  )
  endpoints = [(await startEtcd([`--data-dir=${folder}/back`])).url]
  assert.ok((await summary(`--endpoints ${endpoints}`)).header.revision > header.revision)
  await startApiserver()
  startControllers()
  await deploy('back', 3)
  assert.is((await scheduled('on-etcd')).length, PODS)
})

judge.run()
