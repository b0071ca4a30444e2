// timeout: 300 s
// long
/** Whoever connects with the earlier secret after a rotation gets neither the new one nor admin. */
import { once } from 'node:events'
import { request } from 'node:http'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Client, connect } from '../../../client/node.ts'
import { patience } from '../../support/patience.ts'
import { BUILD } from '../../support/process/disk-cluster.ts'
import {
  agreed,
  cleanUp,
  DEADLINE_MS,
  eventually,
  http,
  NodeProcess,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { FLAGS } from './founded.ts'

const rotated = suite('after a rotation')
const clients: Client[] = []
rotated.after.each(async () => {
  for (const client of clients.splice(0)) client.close()
  await cleanUp()
})

async function start(count: number): Promise<NodeProcess[]> {
  const args = [...FLAGS, '--expect', `${count}`]
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const nodes = Array.from(
    { length: count },
    () => new NodeProcess({ ...BUILD, data: temporaryDirectory(), args, env }),
  )
  await agreed(nodes)
  return nodes
}

async function adminAt(node: NodeProcess): Promise<Client> {
  const options = { topic: TOPIC, role: 'admin', timeoutMs: DEADLINE_MS * patience() } as const
  const client = await connect((await node.url()).replace('http', 'ws'), options)
  clients.push(client)
  return client
}

function outcomeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'done',
    ({ code }) => code,
  )
}

async function tokenOf(client: Client): Promise<string> {
  return ((await client.admin('token', { role: 'admin' })) as { token: string }).token
}

rotated(
  'a later connection with the topic writes during the grace period, and no more',
  async () => {
    const [node] = (await start(1)) as [NodeProcess]
    const owner = await adminAt(node)
    await owner.admin('token.rotate', {})
    const late = await adminAt(node)
    await late.put('a', '1')
    // A change of this setting renews the tokens of all connections.
    await owner.admin('config.set', { settings: { access: 'strict' } })
    assert.is(await outcomeOf(tokenOf(late)), 'unauthorised')
    assert.is(await outcomeOf(late.admin('users.add', { name: 'thief' })), 'unauthorised')
    // The next rotation ends the grace period, and so every link that did not inherit the key.
    await owner.admin('token.rotate', {})
    assert.is(await outcomeOf(late.put('a', '2')), 'unauthorised')
    await owner.admin('users.add', { name: 'anna' })
  },
)

rotated('a request that began before it, and ends after it, gets no new token', async () => {
  const [node] = (await start(1)) as [NodeProcess]
  const owner = await adminAt(node)
  const headers = {
    authorization: `Bearer ${await tokenOf(owner)}`,
    'content-type': 'application/json',
    expect: '100-continue',
  }
  const slow = request(`${await node.url()}/v1/token`, { method: 'POST', headers })
  await once(slow, 'continue')
  await owner.admin('token.rotate', {})
  const [answer] = await once(slow.end('{"role":"admin"}'), 'response')
  assert.is(answer.resume().statusCode, 401)
})

for (const revoke of [false, true]) {
  rotated(`a member that has missed it admits no administrator, revoke: ${revoke}`, async () => {
    const [first, second, absent] = (await start(3)) as [NodeProcess, NodeProcess, NodeProcess]
    const owner = await adminAt(first)
    const headers = { authorization: `Bearer ${await tokenOf(owner)}` }
    await absent.stop()
    await agreed([first, second])
    await owner.admin('token.rotate', { revoke })
    for (const { pid } of [first, second]) process.kill(pid, 'SIGSTOP')
    absent.restart()
    const url = await absent.url()
    await eventually('its state is loaded', async () => (await absent.status()).members.length > 0)
    const late = await adminAt(absent)
    const post = (path: string, body: object) =>
      http(url, path, { method: 'POST', headers, body: JSON.stringify(body) })
    // On a slow machine a request may give up before the node has a leader, and is then repeated.
    const decided = async <T>(send: () => Promise<T>, undecided: T): Promise<T> => {
      const outcome = await send()
      return outcome === undecided ? decided(send, undecided) : outcome
    }
    const native = decided(() => outcomeOf(late.admin('users.add', { name: 'thief' })), 'no-leader')
    const others = Promise.all(
      [
        () => post('/v1/users/add', { name: 'thief-2' }),
        () => post('/v3/auth/user/add', { name: 'thief-3', password: 'secret' }),
        () => http(url, '/v1/snapshot', { headers }),
      ].map((send) => decided(async () => (await send()).status, 503)),
    )
    await late.status()
    for (const { pid } of [first, second]) process.kill(pid, 'SIGCONT')
    await absent.ready()
    assert.is(await native, 'unauthorised')
    assert.equal(await others, [401, 401, 401])
    assert.is(await outcomeOf(tokenOf(late)), 'unauthorised')
  })
}

rotated.run()
