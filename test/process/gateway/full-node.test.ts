// long
/**
 * A node at `--max-clients`, filled by programs with the admin role: operators and new members
 * still get in.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Client, connect } from '../../../client/node.ts'
import { patience } from '../../support/patience.ts'
import { cleanUp, NodeProcess, raft, temporaryDirectory } from '../../support/process/harness.ts'

const CLIENTS_MAX = 2
const ADMIN_RESERVE = 16

const full = suite('a full node')
const clients: Client[] = []
full.after(async () => {
  for (const client of clients) client.close()
  await cleanUp()
})

/** Each call has a data root of its own, so it finds no node and no token by itself. */
async function run(words: string, code = 0): Promise<string> {
  const done = await raft(words.split(' '), { env: { RAFT_P2P_DATA_ROOT: temporaryDirectory() } })
  assert.is(done.code, code, `${words}: ${done.stderr}`)
  return (code === 0 ? done.stdout : done.stderr).trim()
}

full('refuses commands on keys as overloaded, and serves status, members and stop', async () => {
  const topic = await run('topic')
  const data = temporaryDirectory()
  const args = ['--expect', '1', '--max-clients', String(CLIENTS_MAX)]
  const node = new NodeProcess({ topic, data, args })
  const url = (await node.ready()).replace('http', 'ws')
  const token = await run(`token --role admin --data ${data}`)
  for (let i = 0; i < CLIENTS_MAX + ADMIN_RESERVE; i++) {
    clients.push(await connect(url, i % 2 === 0 ? { token } : { topic, role: 'admin' }))
  }
  const ways = [
    `--data ${data}`,
    `--connect ${url}`,
    `--connect ${url} --token ${token}`,
    `--connect ${url} --topic ${topic}`,
  ]
  for (const way of ways) {
    const refusal = await run(`get a ${way} --timeout ${Math.ceil(1000 * patience())}ms`, 4)
    assert.match(refusal, 'too many clients (--max-clients)')
    for (const command of ['status', 'members', 'config get']) await run(`${command} ${way}`)
  }
  await new NodeProcess({ topic, data: temporaryDirectory(), args: ['--peer', url] }).ready()
  await run(`stop --data ${data}`)
  assert.is((await node.running.ended()).code, 0)
})

full.run()
