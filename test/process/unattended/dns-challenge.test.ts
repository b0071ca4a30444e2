// timeout: 600 s
// long
/** Certificates from Pebble by the DNS challenge. Nothing listens on ports 80 and 443. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Operator, printed } from '../../stage/operator.ts'
import {
  cleanUp,
  eventually,
  leaderOf,
  type NodeOptions,
  TOPIC,
} from '../../support/process/harness.ts'
import { areInstalled, fileWith } from '../etcd/programs.ts'
import { type AppNode, isRunning, projectOf, startApps } from '../functions/workerd/app-cluster.ts'
import { NAME_SERVER, startHomeDns } from './home-dns.ts'
import { ACME, startPebble } from './pebble.ts'
import { hasOwnNetwork, visit } from './visitor.ts'

const PAIR = ['present _acme-challenge.home.test.', 'cleanup _acme-challenge.home.test.']
const ADD = ['domain', 'add', '*.home.test', ...ACME]
const withPebble = hasOwnNetwork() && areInstalled('pebble') ? test : test.skip
let dns: ReturnType<typeof startHomeDns>
test.after.each(() => cleanUp().then(() => void dns.close()))

/** Only the first node has the hook. */
async function start(count: number, validSeconds = 86_400, more: NodeOptions = {}) {
  dns = startHomeDns()
  const pebble = await startPebble(validSeconds, `${NAME_SERVER}:53`)
  const env = { ...pebble.env, OUR_TOPIC: TOPIC, PROVIDER_TOKEN: 'sesame' }
  const apps = await startApps(
    Array.from({ length: count }, (_, at) => ({
      ...more,
      prefix: dns.prefix,
      env: { ...env, RAFT_P2P_DNS_HOOK: at === 0 ? dns.hook : '' },
      args: `--name n${at + 1} --https 127.0.0.${at + 1}:8443 --http-port 0 --dns-timeout 8s`.split(
        ' ',
      ),
    })),
  )
  return { ...pebble, apps, first: apps[0] as AppNode }
}

async function calls(...wanted: string[]) {
  await eventually(
    () => `${dns.lines('calls')}`,
    () => dns.lines('calls').length >= wanted.length,
  )
  assert.equal(dns.lines('calls'), wanted)
}

withPebble(
  "a follower's hook issues a wildcard through a change of leader, and renews it",
  async () => {
    const { apps, first, ca, count } = await start(3, 45)
    const lead = (at: number) =>
      eventually('the transfer', async () => {
        await first.attempt(['leader', 'transfer', `n${at + 1}`])
        return (await leaderOf(apps.map(({ node }) => node))) === apps[at]?.node
      })
    await first.raft(
      'deploy',
      projectOf('app', 'export default { fetch: ({ url }) => new Response(url) }'),
    )
    await lead(1)
    const added = first.raft(...ADD)
    await calls(...PAIR.slice(0, 1))
    await lead(2)
    assert.match(await added, 'https://*.home.test:8443 leads to the app app')
    await calls(...PAIR)
    const url = 'https://any.home.test:8443/'
    const { text, serial } = await visit(url, { ca, address: '127.0.0.2' })
    assert.is(text, url)
    assert.is((await visit(url, { ca, headers: { host: 'other.test' } })).status, 421)
    for (const name of ['home.test', 'a.b.home.test'])
      assert.is(await visit(`https://${name}:8443/`, { ca }).catch(() => null), null)
    await eventually('the renewal', () => count('Issued certificate') === 2, 90_000)
    await eventually('its use', async () => (await visit(url, { ca })).serial !== serial)
    await calls(...PAIR, ...PAIR)
    assert.ok(dns.lines('env').includes('PROVIDER_TOKEN=sesame'))
    assert.not.match(`${dns.lines('env')}`, /OUR_TOPIC|RAFT_P2P_/)
    assert.not.match(first.node.running.stderr, 'record-unseen')
    await first.killAll()
    await eventually('the finding', async () =>
      (await apps[1]?.attempt(['status']))?.stdout.includes('dns-hook-missing'),
    )
  },
)

for (const runtime of ['node', 'bun', 'deno'] as const) {
  withPebble(
    `on ${runtime}, a name and its wildcard take turns at the end of a CNAME`,
    async () => {
      const { first, ca } = await start(1, undefined, { runtime })
      await Promise.all(
        ['s3.home.test', '*.s3.home.test'].map((name) =>
          first.raft('domain', 'add', name, '--s3', '--challenge', 'dns', ...ACME),
        ),
      )
      const pair = ['present alias.home.test.', 'cleanup alias.home.test.']
      await calls(...pair, ...pair)
      await first.raft('bucket', 'create', 'photos', '--public')
      await first.raft('files', 'put', fileWith('a photo'), 'photos/a')
      for (const url of ['photos.s3.home.test:8443/a', 's3.home.test:8443/photos/a'])
        assert.is((await visit(`https://${url}`, { ca })).text, 'a photo')
    },
  )
}

withPebble(
  'a hook that fails, hangs, does nothing or is missing is named, and cleanup runs',
  async () => {
    const { first } = await start(1)
    const add = async (present: string) => {
      dns.setHook(present)
      return (await first.attempt([...ADD, '--s3'])).stderr
    }
    const failed = await add('echo bad token $PROVIDER_TOKEN; exit 3')
    assert.match(failed, /on n1, the hook .* ended with 3/s)
    assert.not.match(failed, 'sesame')
    assert.match(first.node.running.stderr, 'bad token')
    assert.match(await add('sleep 100 & echo $! > pid; wait'), 'within the 8 s of --dns-timeout')
    assert.not(isRunning(Number(dns.lines('pid'))))
    assert.match(await add('true'), 'must set the TXT record')
    await calls(...PAIR, ...PAIR, ...PAIR)

    await first.killAll()
    const bare = first.with({ env: { ...first.node.options.env, RAFT_P2P_DNS_HOOK: '' } })
    await bare.node.ready()
    assert.match((await bare.attempt(['status'])).stdout, /dns-hook-missing.*--dns-hook <file>/s)
    assert.match((await bare.attempt(ADD)).stderr, 'needs a member with --dns-hook')
    await bare.killAll()
    dns.setHook()
    const fixed = bare.with({ args: [...(bare.node.options.args ?? []), '--dns-hook', dns.hook] })
    await fixed.node.ready()
    assert.match(await new Operator().run(printed(failed, 'raft-p2p domain add')), 'is valid for')
  },
)

withPebble(
  'the record is cleaned up after a crash, and after the removal of its domain',
  async () => {
    const { first } = await start(1)
    dns.setHook('sleep 5')
    await first.attempt([...ADD, '--s3', '--timeout', '1s'])
    await calls(...PAIR.slice(0, 1))
    await first.killAll()
    first.node.restart()
    await calls(...PAIR, ...PAIR.slice(0, 1))
    await first.raft('domain', 'remove', '*.home.test', '--yes')
    await calls(...PAIR, ...PAIR)
  },
)

test.run()
