// timeout: 400 s
// long
// alone
/**
 * kube-apiserver with kubectl, against three nodes under TLS with a client certificate. Secrets go
 * through the server's watch cache. ConfigMaps do not, so that their pages and watches come from
 * the nodes.
 */
import { generateKeyPairSync } from 'node:crypto'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../support/free-port.ts'
import { AUTHORITY, LOCAL_CERTIFICATE } from '../../support/network/certificate.ts'
import {
  cleanUp,
  eventually,
  type NodeProcess,
  Running,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { leading } from '../../support/process/leading.ts'
import { story } from '../../support/story.ts'
import {
  addCertificateUser,
  areInstalled,
  fileWith,
  prints,
  run,
  startEndpoints,
  succeed,
  tlsFlags,
} from './programs.ts'

const KINDS = ['ConfigMap', 'Secret'] as const
const OBJECTS = 25
const PATCHES = 12
const START_MS = 120_000

const judge = suite('kube-apiserver')
const test = areInstalled('kube-apiserver', 'kubectl') ? judge : judge.skip
const step = story(test)
let cluster: Awaited<ReturnType<typeof startEndpoints>>
let server: Running
let kubectl: string[]
const watches: Running[] = []
/** The label of each patch so far. */
const patched: string[] = []

const ctl = (line: string, input = ''): Promise<string> =>
  succeed([...kubectl, ...line.split(' ')], input)

/** With `mayRepeat` a patch may fail, as any request does whose connection to the store breaks. */
async function patchAtOnce(round: string, count: number, mayRepeat: boolean): Promise<void> {
  const labels = Array.from({ length: count }, (_, at) => `${round}-${at}`)
  patched.push(...labels)
  const patch = async (kind: string, label: string): Promise<void> => {
    const command = [
      ...kubectl,
      'patch',
      kind,
      'large',
      '-p',
      JSON.stringify({ metadata: { labels: { [label]: 'set' } } }),
    ]
    if (mayRepeat)
      await eventually(
        () => server.tail(),
        async () => (await run(command)).code === 0,
      )
    else await succeed(command)
  }
  await Promise.all(KINDS.flatMap((kind) => labels.map((label) => patch(kind, label))))
}

judge.after(cleanUp)

step('it starts', async () => {
  cluster = await startEndpoints({ args: ['--require-token', '--election', '3s', ...tlsFlags()] })
  await addCertificateUser(cluster.nodes[0] as NodeProcess)
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  const accounts = fileWith(String(privateKey.export({ type: 'pkcs1', format: 'pem' })))
  const [authority, cert, key] = [AUTHORITY, LOCAL_CERTIFICATE.cert, LOCAL_CERTIFICATE.key].map(
    (pem) => fileWith(pem),
  )
  const port = await freePort()
  const flags = {
    ...{
      'etcd-servers': cluster.urls,
      'etcd-cafile': authority,
      'etcd-certfile': cert,
      'etcd-keyfile': key,
    },
    ...{ 'bind-address': '127.0.0.1', 'advertise-address': '127.0.0.1', 'secure-port': port },
    ...{ 'tls-cert-file': cert, 'tls-private-key-file': key, 'endpoint-reconciler-type': 'none' },
    'token-auth-file': fileWith('test,admin,1,system:masters\n'),
    ...{ 'service-account-key-file': accounts, 'service-account-signing-key-file': accounts },
    ...{
      'service-account-issuer': 'https://localhost',
      'service-cluster-ip-range': '10.96.0.0/24',
    },
    'watch-cache-sizes': 'configmaps#0',
  }
  server = new Running({
    command: [
      'kube-apiserver',
      ...Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`),
    ],
  })
  kubectl = [
    ...[
      'kubectl',
      `--kubeconfig=${fileWith('')}`,
      `--cache-dir=${join(temporaryDirectory(), 'cache')}`,
    ],
    ...[
      `--server=https://127.0.0.1:${port}`,
      `--certificate-authority=${authority}`,
      '--token=test',
    ],
  ]
  const answers = async (path: string): Promise<boolean> => {
    if ((await run([...kubectl, 'get', '--raw', path])).code === 0) return true
    await new Promise((resolve) => setTimeout(resolve, 1000))
    return false
  }
  for (const path of ['/readyz', '/api/v1/namespaces/default'])
    await eventually(
      () => server.tail(),
      () => answers(path),
      START_MS,
    )
})

step('create, and a list in pages', async () => {
  const names = Array.from({ length: OBJECTS }, (_, at) => `small-${100 + at}`)
  for (const kind of KINDS) {
    const objectOf = (name: string, bytes: number) => ({
      ...{ apiVersion: 'v1', kind, metadata: { name } },
      [kind === 'Secret' ? 'stringData' : 'data']: { text: 'x'.repeat(bytes) },
    })
    const items = [objectOf('large', 300_000), ...names.map((name) => objectOf(name, 10))]
    await ctl(
      'create --validate=false -f -',
      JSON.stringify({ apiVersion: 'v1', kind: 'List', items }),
    )
    const pageOf = async (query: string) =>
      JSON.parse(await ctl(`get --raw /api/v1/namespaces/default/${kind.toLowerCase()}s?${query}`))
    const first = await pageOf('limit=10')
    assert.is(first.metadata.remainingItemCount, OBJECTS + 1 - 10)
    // Later pages are of the first one's revision.
    await ctl(`delete ${kind} ${names.at(-1)} --wait=false`)
    const rest = await pageOf(`limit=100&continue=${first.metadata.continue}`)
    const listed = [...first.items, ...rest.items].map(({ metadata }) => metadata.name)
    assert.equal(listed, ['large', ...names])
    assert.is((await ctl(`get ${kind} --chunk-size=7 -o name`)).trim().split('\n').length, OBJECTS)
  }
})

step('concurrent patches of a 300 kB object all succeed', async () => {
  for (const kind of KINDS) {
    watches.push(
      new Running({
        command: [...kubectl, 'get', kind, 'large', '--watch', '--no-headers', '--show-labels'],
      }),
    )
  }
  for (const watch of watches) await prints(watch, /^large/)
  await patchAtOnce('calm', PATCHES, false)
})

step('and go on across leader kills and a rolling restart', async () => {
  const { nodes } = cluster
  for (const round of ['kill-a', 'kill-b']) {
    const leader = await leading(nodes)
    const before = watches[0]?.stdout
    const patching = patchAtOnce(round, 4, true)
    await eventually('the first patch', () => watches[0]?.stdout !== before)
    await Promise.all([leader.kill(), patching])
    leader.restart()
  }
  for (const [at, node] of nodes.entries()) {
    await leading(nodes)
    await Promise.all([patchAtOnce(`restart-${at}`, 3, true), node.stop()])
    node.restart()
  }
})

step('each watch has seen every patch once, in order', async () => {
  for (const watch of watches) {
    const counts = () =>
      watch.stdout
        .trim()
        .split('\n')
        .map((line) => line.split('=set').length - 1)
    await eventually(
      () => `${counts()}\n${watch.stderr}`,
      () => counts().at(-1) === patched.length,
    )
    assert.equal(counts(), [0, ...patched.map((_, at) => at + 1)])
  }
  assert.is(server.exit, null)
})

judge.run()
