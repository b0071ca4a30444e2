// timeout: 300 s
// long
/**
 * Functions on workerd on two machines: what they may connect to, and a loopback port that one
 * machine lacks.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  AUTHORITY,
  CERTIFICATE,
  CERTIFICATE_KEY,
  LOCAL_CERTIFICATE,
} from '../../../support/network/certificate.ts'
import { cleanUp, eventually, list, temporaryDirectory } from '../../../support/process/harness.ts'
import {
  createNatLab,
  LAB_PORT,
  type NatHost,
  type NatLab,
  natLabAllowed,
} from '../../../support/process/nat-lab.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { type AppNode, projectOf, STATEFUL_APP, startApps } from './app-cluster.ts'

const inLab = natLabAllowed() ? test : test.skip
let lab: NatLab
let n1: AppNode
let n2: AppNode

async function serveOn(machine: Pick<NatHost, 'run'>, port: number): Promise<void> {
  const script = `require('http').createServer((_, out) => out.end()).listen(${port}, () => console.log('up'))`
  const server = machine.run([process.execPath, '-e', script])
  await eventually('the server', () => server.stdout.includes('up'))
}

test.after(async () => {
  await lab?.close()
  await cleanUp()
})

test.before(async () => {
  if (inLab !== test) return
  lab = await createNatLab(['open', 'keep', 'open'])
  const env = {
    NODE_EXTRA_CA_CERTS: `${writeFiles(temporaryDirectory(), { 'ca.pem': AUTHORITY })}/ca.pem`,
  }
  const apps = await startApps(lab.hosts.slice(0, 2).map((machine) => ({ machine, env })))
  ;[n1, n2] = apps as [AppNode, AppNode]
})

inLab(
  "a function reaches the internet and its LAN, but not its own machine's address",
  async () => {
    const [server, home] = lab.hosts as [NatHost, NatHost]
    const neighbour = home.addNeighbour()
    await serveOn(neighbour, LAB_PORT)

    const code = `export default {
    fetch: ({ url }) => fetch('http://' + url.split('?')[1] + ':${LAB_PORT}/readyz').then(() => new Response('true'), () => new Response('false')),
  }`
    await n1.raft('deploy', projectOf('dial', code))
    const tries = [
      [n2, server],
      [n2, neighbour],
      [n2, home],
      [n1, server],
    ] as const
    assert.equal(
      await Promise.all(tries.map(([app, { address }]) => app.ask(`?${address}`, 'dial'))),
      [true, true, false, false],
    )
  },
)

inLab("a function's TLS trusts the node's extra authority, and no other", async () => {
  const neighbour = (lab.hosts[1] as NatHost).addNeighbour()
  const servers = [LOCAL_CERTIFICATE, { cert: CERTIFICATE, key: CERTIFICATE_KEY }]
  const script = `${JSON.stringify(servers)}.forEach((pair, at) => require('https')
    .createServer(pair, (_, out) => out.end()).listen(8443 + at, () => console.log('up' + at)))`
  const server = neighbour.run([process.execPath, '-e', script])
  await eventually('the servers', () => /up0/.test(server.stdout) && /up1/.test(server.stdout))
  // The certificates are for localhost, so the name is given apart from the address.
  const code = `import { connect } from 'cloudflare:sockets'
    export default { async fetch({ url }) {
      const socket = connect(url.split('?')[1], { secureTransport: 'starttls' }).startTls({ expectedServerHostname: 'localhost' })
      socket.writable.getWriter().write(new TextEncoder().encode('GET / HTTP/1.0\\r\\n\\r\\n')).catch(() => {})
      return Response.json(await new Response(socket.readable).text().then((text) => text.includes('200 OK'), () => false))
    } }`
  await n1.raft('deploy', projectOf('secure', code))
  const asked = [8443, 8444].map((port) => n2.ask(`?${neighbour.address}:${port}`, 'secure'))
  assert.equal(await Promise.all(asked), [true, false])
})

inLab("a server's `https.request` has Node's codes for errors of DNS and TLS", async () => {
  // The app runs on either node, so it calls a machine that both can reach.
  const remote = lab.hosts[2] as NatHost
  await serveOn(remote, 8442)
  const servers = [LOCAL_CERTIFICATE, { cert: CERTIFICATE, key: CERTIFICATE_KEY }]
  const script = `${JSON.stringify(servers)}.forEach((pair, at) => require('https')
    .createServer(pair).listen(8443 + at, () => console.log('up' + at)))`
  const server = remote.run([process.execPath, '-e', script])
  await eventually('the servers', () => /up0/.test(server.stdout) && /up1/.test(server.stdout))
  const code = `require('http').createServer(({ url }, out) => require('https').get('https://' + url.split('?')[1])
    .on('error', ({ code, message }) => out.end(JSON.stringify(code ?? message)))).listen(80)`
  await n1.raft('deploy', 'codes', writeFiles(temporaryDirectory(), { 'index.js': code }))
  // The resolver refuses a label of this length without a query.
  const hosts = [
    `${'a'.repeat(70)}.invalid`,
    ...[8442, 8443, 8444].map((port) => `${remote.address}:${port}`),
  ]
  assert.equal(await Promise.all(hosts.map((host) => n2.ask(`?${host}`, 'codes'))), [
    'ENOTFOUND',
    'EPROTO',
    'ERR_TLS_CERT_ALTNAME_INVALID',
    'DEPTH_ZERO_SELF_SIGNED_CERT',
  ])
})

inLab(
  'an instance moves to another port if a program has its port on another machine',
  async () => {
    // The host of n2 is frozen, so that the program gets the port before it does.
    const { hostPid } = n2
    const instances = async () => [
      ...(await list(await n1.node.url(), 'functions/.instances/')).keys(),
    ]
    const others = await instances()
    process.kill(hostPid, 'SIGSTOP')
    const deployed = n1.attempt(['deploy', STATEFUL_APP])
    try {
      await n1.until('object-write/a?kept')
      const key = (await instances()).find((one) => !others.includes(one)) ?? ''
      await serveOn(lab.hosts[1] as NatHost, Number(key.split(':')[1]))
    } finally {
      process.kill(hostPid, 'SIGCONT')
    }
    await deployed
    await eventually(
      () => n1.log,
      () => n1.log.includes('in use on another machine'),
      60_000,
    )
    assert.is(await n2.until('object-read/a'), 'kept')
  },
)

test.run()
