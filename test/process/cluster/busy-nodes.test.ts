// long
/**
 * Nodes in programs that take 20 ms of each turn of their event loops, under a load of
 * transactions.
 */
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { connect } from '../../../client/node.ts'
import { startEmbedded } from '../../support/process/embedded.ts'
import { cleanUp, eventually, http, ROOT, raft } from '../../support/process/harness.ts'

const busy = suite('busy nodes')
busy.after.each(cleanUp)

for (const [at, role] of ['leader', 'follower'].entries()) {
  busy(`the ${role} answers \`leave\` with success, and ends`, async () => {
    const nodes = await startEmbedded(join(ROOT, 'dist/server/node.js'))
    const { url, data, running } = nodes[at] as (typeof nodes)[0]
    const token = await raft(['token', '--role', 'admin', '--data', data])
    const headers = { authorization: `Bearer ${token.stdout.trim()}` }
    for (const node of nodes) node.slowDown(20)
    const db = await connect(nodes.map((node) => node.url.replace('http', 'ws')))
    const writes: Promise<unknown>[] = []
    const write = () => db.txn({ do: [['increment', 'count']] }).then(() => null, String)
    const load = setInterval(() => writes.push(write()), 5)
    try {
      await eventually('a steady load', async () => Number(await db.get('count')) >= 150)
      const { status, text } = await http(url, '/v1/leave', { method: 'POST', headers })
      assert.is(status, 200, text)
      assert.is(JSON.parse(text).voters.length, 2)
      assert.equal(await running.ended(), { code: 0, signal: null })
      clearInterval(load)
      assert.equal((await Promise.all(writes)).filter(Boolean), [])
      assert.is(await db.get('count'), `${writes.length}`)
    } finally {
      clearInterval(load)
      db.close()
    }
  })
}

busy.run()
