// timeout: 600 s
// long
/** Certificates from Pebble. The nodes have ports 80 and 443 of 127.0.0.1, 127.0.0.2 and so on. */
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { closeBrowser, hasBrowser, openPage } from '../../support/browser.ts'
import { cleanUp, eventually, leaderOf, type RuntimeName } from '../../support/process/harness.ts'
import { addUser, asAdmin } from '../../support/process/s3-cluster.ts'
import { areInstalled, fileWith } from '../etcd/programs.ts'
import { type AppNode, projectOf, startApps } from '../functions/workerd/app-cluster.ts'
import { chatProject, say, shows } from '../functions/workerd/chat.ts'
import { outputOf, startProgram } from '../objects/s3-programs.ts'
import { ACME, startPebble } from './pebble.ts'
import { hasOwnNetwork, visit } from './visitor.ts'

const ISSUED = 'Issued certificate'
const addressOf = (at: number) => `127.0.0.${at + 1}`
const withPebble = hasOwnNetwork() && areInstalled('pebble') ? test : test.skip
test.after.each(() => closeBrowser().then(cleanUp))

async function start(count: number, validSeconds = 90 * 86_400, runtime: RuntimeName = 'node') {
  const pebble = await startPebble(validSeconds)
  const apps = await startApps(
    Array.from({ length: count }, (_, at) => ({
      runtime,
      env: pebble.env,
      args: ['--https', `${addressOf(at)}:443`],
    })),
  )
  const first = apps[0] as AppNode
  await first.raft(
    'deploy',
    projectOf('app', `export default { fetch: () => new Response('hello') }`),
  )
  return { ...pebble, apps, first }
}

withPebble(
  'three nodes get one certificate while the ordering node is killed, and renew it without a failed request',
  async () => {
    const { apps, ca, count, point } = await start(3, 60)
    const leader = await leaderOf(apps.map(({ node }) => node))
    const other = apps.findIndex(({ node }) => node !== leader)
    await point('app.test', addressOf(other))
    assert.is(count('calling handler'), 0)
    const added = apps[other]?.raft('domain', 'add', 'app.test', ...ACME)
    await eventually('the issue', () => count(ISSUED) === 1)
    await leader.kill()
    assert.not.match(leader.running.stderr, 'domain.certified')
    await added
    leader.restart()
    await leader.ready()
    const round = async () => {
      const answers = await Promise.all(
        apps.map((_, at) => visit('https://app.test/', { ca, address: addressOf(at) })),
      )
      assert.equal(
        answers.map(({ text }) => text),
        ['hello', 'hello', 'hello'],
      )
      return answers.map(({ serial }) => serial)
    }
    const [serial = '', ...others] = await round()
    assert.equal([count(ISSUED), others], [1, [serial, serial]])
    while ((await round()).includes(serial)) await sleep(50)
    assert.is(count(ISSUED), 2)
  },
)

withPebble('a wrong record or a closed port is named, and is not tried again at once', async () => {
  const { first, count, point } = await start(1)
  const add = async (authority = ACME) =>
    (await first.attempt(['domain', 'add', 'app.test', ...authority])).stderr
  assert.match(
    await add(['--acme', 'https://127.0.0.1:14001/dir']),
    /14001.dir cannot be used: .*ECONNREFUSED/,
  )
  assert.match(await add(), 'app.test needs a DNS record')
  await point('app.test', '127.0.0.9')
  assert.match(await add(), 'port 80 must be open')
  const stranger = createServer((_, answer) => answer.end('parked')).listen(80, '127.0.0.9')
  assert.match(await add().finally(() => stranger.close()), 'another server answers on port 80')
  const requests = count('calling handler')
  await first.node.kill()
  first.node.restart()
  await first.node.ready()
  await sleep(3000)
  const { code, stdout } = await first.attempt(['status', '--check'])
  assert.equal([code, count('calling handler')], [1, requests])
  assert.match(stdout, /domain-failed.*next try is in \d+ s/s)
  await point('app.test', '127.0.0.1')
  await first.raft('domain', 'add', 'app.test', ...ACME)
  await first.raft('status', '--check')
})

for (const runtime of ['node', 'bun', 'deno'] as const) {
  withPebble(`on ${runtime}, a revocation replaces the account and the certificate`, async () => {
    const { first, ca, count, point } = await start(1, undefined, runtime)
    await point('app.test', '127.0.0.1')
    await first.raft('domain', 'add', 'app.test', '--email', 'admin@example.org', ...ACME)
    const { serial, text } = await visit('https://app.test/', { ca })
    await first.raft('token', 'rotate', '--revoke')
    await eventually(
      'another certificate',
      async () => (await visit('https://app.test/', { ca })).serial !== serial,
    )
    assert.equal([text, count(ISSUED), count('accounts in memory')], ['hello', 2, 2])
  })
}

const withClients = hasBrowser && areInstalled('aws') ? withPebble : test.skip
withClients('Chromium uses the chat, and aws cli a bucket', async () => {
  const { first, ca, count, point } = await start(3)
  await first.raft('deploy', chatProject())
  for (const [name, target] of [
    ['chat.test', '--app=chat'],
    ['s3.test', '--s3'],
  ] as const) {
    await point(name, '127.0.0.1')
    await first.raft('domain', 'add', name, target, ...ACME)
  }
  assert.is(count('accounts in memory'), 1)
  const { page } = await openPage('http://chat.test/', { ignoreHTTPSErrors: true })
  const second = await openPage('https://chat.test/', { ignoreHTTPSErrors: true })
  assert.is(page.url(), 'https://chat.test/')
  await say(page, 'hello')
  await shows(second.page, 'hello\n')

  const credentials = await asAdmin(first.node, (admin) =>
    addUser(admin, 'aws', { write: [{ bucket: '*' }] }),
  )
  const file = fileWith('')
  const bytes = randomBytes(40e6)
  writeFileSync(file, bytes)
  const aws = `no_proxy=s3.test aws --endpoint-url https://s3.test --ca-bundle ${fileWith(ca)} s3`
  const script = [
    `mount --bind ${fileWith('127.0.0.1 s3.test\n')} /etc/hosts`,
    `${aws} mb s3://photos`,
    `${aws} mv ${file} s3://photos/a`,
    `${aws} cp s3://photos/a ${file}`,
  ]
  await outputOf(
    startProgram(
      ['unshare', '--mount', 'sh', '-c', script.join(' && ')],
      'https://127.0.0.1:443',
      credentials,
    ),
  )
  assert.ok(readFileSync(file).equals(bytes))
})

test.run()
