// timeout: 500 s
// long
/** `raft-p2p proxy` and roaming tokens through sleep, rotation and lost links. */
import { once } from 'node:events'
import { connect } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { roamingTokenOf } from '../../../protocol/secure/roaming-token.ts'
import { freePort } from '../../support/free-port.ts'
import {
  CLI,
  cleanUp,
  eventually,
  http,
  type NodeOptions,
  NodeProcess,
  Running,
  raft,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { startProxy } from '../../support/process/proxy.ts'
import { fileWith } from '../etcd/programs.ts'

/** A node ends a link after 60 s of silence. */
const SLEEP_MS = 68_000
/** With this, each SIGUSR2 moves the wall clock: a day ahead, and then a day behind. */
const JUMPING_CLOCK = `const now = Date.now
let offset = 0
Date.now = () => now() + offset
process.on('SIGUSR2', () => { offset = offset ? -offset : 86_400_000 })`

const onLaptop = (...args: string[]) =>
  raft(args, { env: { RAFT_P2P_DATA_ROOT: temporaryDirectory() }, deadlineMs: 90_000 })
const serves = ({ api }: { readonly api: string }) =>
  eventually(
    'the proxy',
    async () => (await http(api, '/readyz')).status === 200 || pause(100, false),
  )

async function startHome(options: NodeOptions = {}) {
  const data = temporaryDirectory()
  const port = await freePort()
  const node = new NodeProcess({
    data,
    listen: `0.0.0.0:${port}`,
    args: ['--expect', '1'],
    ...options,
  })
  await node.ready()
  const admin = async (line: string): Promise<string> => {
    const { code, stdout, stderr } = await raft([...line.split(' '), '--data', data])
    assert.is(code, 0, stderr)
    return stdout.trim()
  }
  const token = options.cli ? '' : await admin('user add laptop --roaming --write own/')
  return { node, admin, token, url: `ws://127.0.0.1:${port}` }
}

/** Opens a watch on a bare socket, because HTTP clients report any early end as a reset. */
async function watchAt(api: string, token: string) {
  const socket = connect(Number(new URL(api).port), '127.0.0.1')
  const seen = { text: '', end: '' }
  socket.on('data', (bytes) => {
    seen.text += bytes
  })
  socket.on('end', () => {
    seen.end = 'orderly'
  })
  socket.on('error', ({ code }: NodeJS.ErrnoException) => {
    seen.end = `${code}`
  })
  socket.write(
    `GET /v1/watch?prefix=own/ HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer ${token}\r\n\r\n`,
  )
  await once(socket, 'data')
  assert.match(seen.text, '200 OK')
  return {
    end: () => eventually('the end of the watch', () => seen.end || null),
    hears: async (key: string) => {
      await eventually(key, () => seen.end || seen.text.includes(key))
      assert.is(seen.end, '')
    },
  }
}

test.after.each(cleanUp)

test('a new token roams if the old one did, and an ended one says why it fails on the LAN', async () => {
  const { node, admin, token } = await startHome()
  await admin('user revoke laptop')
  await node.stop()
  node.restart()
  await node.ready()
  assert.is(
    (await onLaptop('put', 'own/a', 'a', '--token', await admin('user token laptop'))).code,
    0,
  )
  assert.match(await admin('user list'), 'roaming token')
  assert.ok(
    roamingTokenOf(/user\.\S+/.exec(await admin('token rotate --revoke --replace-keys'))?.[0]),
  )
  for (const line of ['user token laptop --no-roaming', 'user token laptop'])
    assert.is(roamingTokenOf(await admin(line)), null)
  await admin('user remove laptop')
  for (const command of [['get', 'own/a'], ['proxy']]) {
    const { stderr } = await raft([...command, '--token', token], {
      env: { RAFT_P2P_DATA_ROOT: temporaryDirectory(), RAFT_P2P_DHT: 'off' },
    })
    assert.match(stderr, /belongs to no user at the nodes.*removed/, stderr)
    assert.not.match(stderr, /firewalls|0\.5\.0/)
  }
})

test('a jump of the wall clock cuts nothing, and a lost node resets its callers', async () => {
  const { node, admin, token } = await startHome()
  const proxy = await startProxy(['--token', token], {
    prefix: ['env', `NODE_OPTIONS=--require=${fileWith(JUMPING_CLOCK)}`],
  })
  const watch = await watchAt(proxy.api, token)
  for (const key of ['own/ahead', 'own/behind']) {
    proxy.running.signal('SIGUSR2')
    await pause(6000)
    await admin(`put ${key} a`)
    await watch.hears(key)
  }
  node.running.signal('SIGSTOP')
  assert.is(await watch.end(), 'ECONNRESET')
  node.running.signal('SIGCONT')
  await serves(proxy)
  const second = await watchAt(proxy.api, token)
  await node.kill()
  assert.is(await second.end(), 'ECONNRESET')
})

test('a rotation keeps both kinds of proxy, and a revocation only the roaming one', async () => {
  const { node, admin, token, url } = await startHome()
  const roaming = await startProxy(['--token', token])
  const byTopic = await startProxy(['--connect', url, '--topic', TOPIC])
  const watches = [await watchAt(roaming.api, token), await watchAt(byTopic.api, token)]
  for (const grace of ['0s', '0s', '2s']) await admin(`token rotate --grace ${grace}`)
  await pause(3500)
  await admin('put own/rotated a')
  for (const watch of watches) await watch.hears('own/rotated')
  await node.kill()
  node.restart()
  for (const proxy of [roaming, byTopic]) await serves(proxy)
  const revoked = await watchAt(byTopic.api, token)
  await admin('token rotate --revoke')
  assert.is(await revoked.end(), 'ECONNRESET')
  await eventually('the refusal', () => byTopic.running.stderr.includes('refused: '))
  assert.is((await http(byTopic.api, '/readyz')).status, 503)
  await serves(roaming)
  await serves(await startProxy(['--token', token]))
  assert.match((await onLaptop('proxy', '--connect', url, '--topic', TOPIC)).stderr, '--roaming')
})

test('on a laptop, doctor checks the cluster of a roaming token', async () => {
  const { token } = await startHome()
  const { stdout } = await onLaptop('doctor', '--token', token)
  assert.match(stdout, /founders +cluster \w+ is founded/)
})

test('on a laptop, an administrator who renews their own token gets it, with its hint', async () => {
  const { admin, url } = await startHome()
  const old = await admin('user add boss --admin')
  // Only a terminal gets the hint.
  const line = `${process.execPath} ${CLI} user token boss --yes --connect ${url} --token ${old}`
  const running = new Running({
    command: ['script', '-qfec', line, '/dev/null'],
    env: { RAFT_P2P_DATA_ROOT: temporaryDirectory() },
  })
  assert.is((await running.ended()).code, 0, running.stdout)
  assert.match(running.stdout, /raft-p2p context add .* --token user\./)
})

test('after a sleep the old connections are reset, and the first new one is served', async () => {
  const { token } = await startHome()
  const { running, api } = await startProxy(['--token', token])
  const watch = await watchAt(api, token)
  running.signal('SIGSTOP')
  await pause(SLEEP_MS)
  const first = http(api, '/readyz')
  running.signal('SIGCONT')
  assert.is((await first).status, 200)
  assert.is(await watch.end(), 'ECONNRESET')
})

test.run()
