// timeout: 400 s
// long
/**
 * Which certificate authorities the `fetch` of a stateful function trusts, on a machine with a
 * system store and on one without. workerd refuses its own machine, so a neighbour serves HTTPS.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { AUTHORITY, CERTIFICATE, NAMED_CERTIFICATES } from '../../../support/network/certificate.ts'
import {
  cleanUp,
  eventually,
  http,
  type RuntimeName,
  runtimeCommand,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import {
  createNatLab,
  type NatHost,
  type NatLab,
  natLabAllowed,
} from '../../../support/process/nat-lab.ts'
import { type ProjectFiles, writeFiles } from '../../../support/project-files.ts'
import { type AppNode, projectOf, startApps } from './app-cluster.ts'

interface Machine {
  /** The files of /etc, beside `hosts`. */
  readonly etc?: ProjectFiles
  readonly env?: NodeJS.ProcessEnv
}

const CODE = `export default {
  async fetch(_, env) {
    const answer = await fetch('https://node.example:8443/').then((one) => one.text(), () => 'refused')
    return Response.json(await env.DB.prepare('SELECT ? AS answer').bind(answer).first('answer'))
  },
}`
const D1 = { d1_databases: [{ binding: 'DB', database_name: 'main' }] }
const OWN = { 'own/ca.pem': AUTHORITY }
const WITH_EXTRA: Machine = { etc: OWN, env: { NODE_EXTRA_CA_CERTS: '/etc/own/ca.pem' } }

const inLab = natLabAllowed() ? test : test.skip
let lab: NatLab
let home: NatHost
let hosts = ''

test.before(async () => {
  if (inLab !== test) return
  lab = await createNatLab(['keep'], 1)
  home = lab.hosts[0] as NatHost
  const neighbour = home.addNeighbour()
  hosts = `${neighbour.address} node.example\n`
  const script = `require('https').createServer(${JSON.stringify(NAMED_CERTIFICATES[0])},
    (_, out) => out.end('verified')).listen(8443, () => console.log('up'))`
  const server = neighbour.run([process.execPath, '-e', script])
  await eventually('the server', () => server.stdout.includes('up'))
})

test.after(async () => {
  await lab?.close()
  await cleanUp()
})

function placeOf({ etc, env }: Machine): { prefix: string[]; env: NodeJS.ProcessEnv } {
  const folder = writeFiles(temporaryDirectory(), { hosts, ...etc })
  const line = 'mount --bind "$0" /etc && cd / && exec "$@"'
  return {
    prefix: [...home.prefix, 'unshare', '--mount', 'sh', '-c', line, folder],
    env: { SSL_CERT_FILE: undefined, SSL_CERT_DIR: undefined, ...env },
  }
}

async function answerOn(machine: Machine, runtime: RuntimeName = 'node'): Promise<string> {
  const [app] = (await startApps([{ machine: home, runtime, ...placeOf(machine) }])) as [AppNode]
  try {
    await app.raft('deploy', projectOf('secure', CODE, D1))
    return await app.ask('', 'secure')
  } finally {
    await app.node.stop()
  }
}

for (const runtime of ['node', 'bun', 'deno'] as const) {
  inLab(`${runtime}: without a system store, only an extra authority is trusted`, async () => {
    assert.is(await answerOn({}, runtime), 'refused')
    assert.is(await answerOn(WITH_EXTRA, runtime), 'verified')
  })

  inLab(`${runtime}: the system store is trusted`, async () => {
    const etc = { 'ssl/certs/ca-certificates.crt': AUTHORITY }
    assert.is(await answerOn({ etc }, runtime), 'verified')
  })
}

const CASES: Record<string, readonly [Machine, answer: string]> = {
  'the store of RHEL': [
    { etc: { 'pki/ca-trust/extracted/pem/tls-ca-bundle.pem': AUTHORITY } },
    'verified',
  ],
  'a store without a bundle': [{ etc: { 'ssl/certs/own.pem': AUTHORITY } }, 'verified'],
  'an empty store': [{ etc: { 'ssl/certs/ca-certificates.crt': '' } }, 'refused'],
  SSL_CERT_FILE: [{ etc: OWN, env: { SSL_CERT_FILE: '/etc/own/ca.pem' } }, 'verified'],
  SSL_CERT_DIR: [{ etc: OWN, env: { SSL_CERT_DIR: '/etc/absent:/etc/own' } }, 'verified'],
  'a relative SSL_CERT_DIR': [{ etc: OWN, env: { SSL_CERT_DIR: 'etc/own' } }, 'verified'],
  'SSL_CERT_FILE replaces the system store': [
    {
      etc: { 'ssl/certs/ca-certificates.crt': AUTHORITY, 'other.pem': CERTIFICATE },
      env: { SSL_CERT_FILE: '/etc/other.pem' },
    },
    'refused',
  ],
  'SSL_CERT_FILE and SSL_CERT_DIR name nothing': [
    {
      etc: { 'ssl/certs/ca-certificates.crt': AUTHORITY },
      env: { SSL_CERT_FILE: '/etc/absent.pem', SSL_CERT_DIR: '/etc/absent' },
    },
    'refused',
  ],
}

for (const [name, [machine, answer]] of Object.entries(CASES)) {
  inLab(`${name}: ${answer}`, async () => assert.is(await answerOn(machine), answer))
}

inLab('dev: without a system store, only an extra authority is trusted', async () => {
  const answers = []
  for (const machine of [{}, WITH_EXTRA]) {
    const { prefix, env } = placeOf(machine)
    const project = projectOf('secure', CODE, D1)
    const dev = home.run([...prefix, ...runtimeCommand('node'), 'dev', project, '--port', '0'], env)
    const port = await eventually(
      () => dev.tail(),
      () => /http:\/\/127.0.0.1:(\d+)/.exec(dev.stdout + dev.stderr)?.[1],
    )
    answers.push((await http(await home.door(Number(port)), '/')).text)
    await dev.stop()
  }
  assert.equal(answers, ['"refused"', '"verified"'])
})

test.run()
