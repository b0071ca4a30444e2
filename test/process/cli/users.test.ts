// long
// packed
/** Named users on three real nodes, through the command line and through etcdctl. */
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { connect } from '../../../client/node.ts'
import {
  agreed,
  cleanUp,
  http,
  leaderOf,
  NodeProcess,
  putUntilAcknowledged,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { areInstalled, run, succeed } from '../etcd/programs.ts'

const test = suite('users')
const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
let nodes: NodeProcess[]
let urls: string[]
let token: string

const cli = (line: string) => raft(line.split(' '), { env })
const asUser = (line: string) => cli(`${line} --connect ${urls[0]} --token ${token}`)
const statusAt = async (url: string, key: string) =>
  (await http(url, `/v1/kv/${key}`, { headers: { authorization: `Bearer ${token}` } })).status

test.before(async () => {
  nodes = [1, 2, 3].map(
    () => new NodeProcess({ env, args: ['--network-user', '192.0.2.0/24=billing'] }),
  )
  await agreed(nodes)
  urls = await Promise.all(nodes.map((node) => node.url()))
  token = (
    await cli('user add billing --write billing/ --write a,b --read config/ --read-range m..p')
  ).stdout.trim()
  await putUntilAcknowledged(urls[0] as string, 'billing/1', 'paid')
})
test.after(cleanUp)

test('a token works at once on every node, and only within its grants', async () => {
  for (const url of urls)
    assert.equal([await statusAt(url, 'n'), await statusAt(url, 'p')], [404, 401])
  assert.match(
    (await cli('user list')).stdout,
    /billing +token +read config\/\s+read m\.\.p\s+write billing\/\s+write "a,b"/,
  )
  assert.is((await asUser('put a,b 1')).code, 0)
  assert.match((await asUser('export --prefix billing/')).stdout, 'paid')
  for (const line of ['put config/x 1', 'export', 'watch zone'])
    assert.match((await asUser(line)).stderr, 'permission denied', line)
  assert.match((await asUser('user list')).stderr, 'admin')
  assert.match((await asUser('top --limit 1')).stderr, 'read access to all keys')
  assert.is((await asUser('status')).code, 0)
  assert.not.match((await cli('user revoke billing --read-range m..p')).stdout, 'm..p')
  assert.is(await statusAt(urls[0] as string, 'n'), 401)
})

test('a command line that could grant the wrong keys is refused', async () => {
  for (const line of [
    'add x --write=',
    'add x --read-range a...b',
    'grant billing',
    'remove billing --read a',
    'add',
  ]) {
    assert.is((await cli(`user ${line}`)).code, 2, line)
  }
})

test('doctor reports --network-user', async () => {
  assert.match((await cli('doctor')).stdout, /! access .*192\.0\.2\.0\/24=billing/s)
})

if (areInstalled('etcdctl')) {
  test('etcdctl manages the same users', async () => {
    const root = `root:${(await cli('token --role admin')).stdout.trim()}`
    const ctl = (user: string, line: string) => [
      'etcdctl',
      `--endpoints=${urls}`,
      '--command-timeout=30s',
      '--dial-timeout=30s',
      `--user=${user}`,
      ...line.split(' '),
    ]
    for (const line of [
      'role add app',
      'role grant-permission app --prefix readwrite /app/',
      'user add ann:pw',
      'user grant-role ann app',
    ])
      await succeed(ctl(root, line))
    assert.is(await succeed(ctl(root, 'user list')), 'ann\nbilling\n')
    assert.match(await succeed(ctl(root, 'auth status')), 'Status: true')
    assert.match(await succeed(ctl('ann:pw', 'role get app')), '(prefix /app/)')
    assert.match(await succeed(ctl('ann:pw', 'lock /app/job echo held')), 'held')
    await succeed(ctl('ann:pw', 'endpoint health'))
    assert.match((await run(ctl('ann:pw', 'get billing/1'))).stderr, 'permission denied')
    assert.match((await run(ctl('ann:wrong', 'get /app/'))).stderr, 'authentication failed')
    assert.match(await succeed(ctl(`billing:${token}`, 'get billing/1')), 'paid')
    assert.match(
      (await cli('user show ann')).stdout,
      /password +write \/app\/\.\.\/app0 \(role app\)/,
    )
  })
}

test('a restored backup has the users', async () => {
  const file = join(temporaryDirectory(), 'backup')
  const data = temporaryDirectory()
  const topic = (await cli('topic')).stdout.trim()
  for (const line of [`save ${file}`, `restore ${file} --data ${data} --topic ${topic}`]) {
    const { code, stderr } = await cli(`snapshot ${line}`)
    assert.is(code, 0, stderr)
  }
  const url = await new NodeProcess({ data, topic }).ready()
  assert.equal([await statusAt(url, 'billing/1'), await statusAt(url, 'zone')], [200, 401])
})

test('a revocation ends the watches on every node, and outlives the leader', async () => {
  const clients = await Promise.all(urls.map((url) => connect(url, { token, followLeader: false })))
  const watches = clients.map((db) => db.watch('billing/', { from: 1 }))
  await Promise.all(watches.map((watch) => watch.next()))
  const ends = Promise.all(watches.map((watch) => watch.next().catch((error) => error.code)))
  assert.match((await cli('user revoke billing')).stdout, 'revoked')
  assert.equal(await ends, Array(3).fill('unauthorised'))
  for (const db of clients) db.close()
  const leader = await leaderOf(nodes)
  await leader.kill()
  const url = await (await leaderOf(nodes.filter((node) => node !== leader))).url()
  assert.is(await statusAt(url, 'billing/1'), 401)
  token = (await cli('user token billing')).stdout.trim()
  assert.is(await statusAt(url, 'billing/1'), 200)
})

test.run()
