// timeout: 240 s
// long
// packed
/**
 * Commands and nodes with TLS: on the node's machine nothing is needed, elsewhere the reason and
 * the way out are named.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { connect } from '../../../client/node.ts'
import {
  AUTHORITY,
  CERTIFICATE,
  CERTIFICATE_KEY,
  EXPIRED_CERTIFICATE,
  LOCAL_CERTIFICATE,
  NAMED_CERTIFICATES,
} from '../../support/network/certificate.ts'
import { patience } from '../../support/patience.ts'
import {
  cleanUp,
  eventually,
  NodeProcess,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const [NAMED, RENEWED] = NAMED_CERTIFICATES
const SELF_SIGNED = { cert: CERTIFICATE, key: CERTIFICATE_KEY }

const encrypted = suite('commands and TLS')
encrypted.after(cleanUp)

interface Encrypted {
  readonly node: NodeProcess
  readonly url: string
  readonly env: Readonly<Record<string, string>>
  readonly files: { readonly cert: string; readonly key: string }
}

async function start(pair: { readonly cert: string; readonly key: string }): Promise<Encrypted> {
  const folder = temporaryDirectory()
  const files = { cert: join(folder, 'cert.pem'), key: join(folder, 'key.pem') }
  writeFileSync(files.cert, pair.cert)
  writeFileSync(files.key, pair.key)
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const node = new NodeProcess({
    ...{ topic: 'with tls', data: temporaryDirectory(), env },
    args: ['--expect', '1', '--no-lan', '--tls-cert', files.cert, '--tls-key', files.key],
  })
  const { url } = await node.running.waitForEvent('node.listening')
  await node.running.waitForEvent('cluster.founded')
  return { node, url: String(url), env, files }
}

for (const [name, pair] of [
  ["for the machine's name", NAMED],
  ['that signs itself', SELF_SIGNED],
  ['that has expired', EXPIRED_CERTIFICATE],
] as const) {
  encrypted(`every command works beside a node with a certificate ${name}`, async () => {
    const { node, url, env } = await start(pair)
    const backup = join(temporaryDirectory(), 'backup')
    for (const command of [
      ['put', 'k', 'v'],
      ['status'],
      ['status', '--connect', url],
      ['config', 'set', 'replace-after=11m'],
      ['snapshot', 'save', backup],
      ['stop'],
    ]) {
      const { code, stdout, stderr } = await raft(command, { env })
      assert.is(code, 0, `${command.join(' ')}: ${stdout}${stderr}`)
    }
    assert.equal(await node.running.ended(), { code: 0, signal: null })
  })
}

encrypted('from elsewhere: the reason, at once, and what to do', async () => {
  const named = await start(NAMED)
  const plain = new NodeProcess({
    ...{ topic: 'plain', data: temporaryDirectory() },
    args: ['--expect', '1', '--no-lan', '--no-local'],
  })
  const inClear = (await plain.ready()).replace('http', 'ws')
  const folder = temporaryDirectory()
  const authority = join(folder, 'ca.pem')
  writeFileSync(authority, AUTHORITY)
  const env = { RAFT_P2P_DATA_ROOT: folder, RAFT_P2P_TOPIC: '' }
  const token = (await raft(['token', '--role', 'admin'], { env: named.env })).stdout.trim()
  const { url, files } = named
  const backup = join(folder, 'backup')
  for (const command of [
    ['get', 'k'],
    ['snapshot', 'save', backup],
  ]) {
    const ask = (where: string, ...more: string[]) =>
      raft([...command, '--connect', where, '--token', token, '--timeout', '1m', ...more], { env })
    const unknown = await ask(url)
    assert.is(unknown.code, 1, unknown.stderr)
    assert.match(unknown.stderr, /its certificate is not trusted: its authority is not known here/)
    assert.match(unknown.stderr, /--tls-ca FILE/)
    const misnamed = await ask(url, '--tls-ca', authority)
    assert.match(misnamed.stderr, 'its certificate is for node.example and not for 127.0.0.1')
    const own = await ask(url, '--tls-ca', files.cert)
    assert.is(own.code, command[0] === 'get' ? 3 : 0, own.stderr)
  }
  const limit = ['--timeout', `${patience()}s`]
  const ask = (where: string) => raft(['status', '--connect', where, ...limit], { env })
  assert.match((await ask(url.replace('wss', 'ws'))).stderr, 'connect with wss://')
  assert.match((await ask(inClear.replace('ws', 'wss'))).stderr, 'connect with ws://')
  const db = await connect(url, { token, tls: { ca: NAMED.cert } })
  await db.close()
  await Promise.all([named.node.stop(), plain.stop()])
})

encrypted('an authority that the machine knows, or is told of, vouches for a name', async () => {
  const { node, url } = await start(LOCAL_CERTIFICATE)
  const folder = temporaryDirectory()
  const authority = join(folder, 'ca.pem')
  writeFileSync(authority, AUTHORITY)
  const where = ['--connect', url.replace('127.0.0.1', 'localhost')]
  const env = { RAFT_P2P_DATA_ROOT: folder }
  assert.is((await raft(['status', ...where], { env })).code, 1)
  for (const known of ['NODE_EXTRA_CA_CERTS', 'RAFT_P2P_TLS_CA']) {
    const { code, stderr } = await raft(['status', ...where], {
      env: { ...env, [known]: authority },
    })
    assert.is(code, 0, stderr)
  }
  await node.stop()
})

encrypted(
  'a renewed certificate is taken over without a restart, and only as a whole',
  async () => {
    const { node, env, url, files } = await start(NAMED)
    writeFileSync(files.cert, RENEWED.cert)
    await node.running.waitForEvent('certificate.kept')
    assert.is((await raft(['status'], { env })).code, 0)
    writeFileSync(files.key, RENEWED.key)
    await node.running.waitForEvent('certificate.renewed')
    assert.is((await raft(['status'], { env })).code, 0)
    await eventually('the new certificate', async () => {
      const db = await connect(url, { tls: { ca: RENEWED.cert } })
      await db.close()
      return true
    })
    assert.is((await raft(['stop'], { env })).code, 0)
  },
)

encrypted.run()
