/** The commands of clients: what they print, and their exit codes. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { eventually, leaderOf, temporaryDirectory } from '../../support/process/harness.ts'
import { ask, cluster, dataOf, hasFields, type Part, run, runJson, start } from './product.ts'

export const COMMANDS: Part = {
  async 'put, get, list, del and watch'() {
    const put = await run('put c/1 two words')
    const [, revision] = /^OK c\/1 = two words {2}\(revision (\d+)\)\n$/.exec(put) ?? []
    assert.is((await runJson('put c/2 b')).revision, Number(revision) + 1)
    assert.is(await run('get c/1'), 'two words')
    assert.is(await run('list c/ --limit 1'), 'c/1\ttwo words\n')
    assert.is(await run('del c/1'), 'OK 1\n')
    assert.is(await run('del c/1'), 'OK 0\n')
    await run('get c/1', { code: 3 })
    await run('get', { code: 2 })
    const lines = (await run(`watch c/ --from ${revision} --limit 3 --json`)).trim().split('\n')
    assert.equal(
      lines.map((line) => JSON.parse(line).type),
      ['put', 'put', 'delete'],
    )
  },

  async 'put loads the short bundle and three packages'() {
    const script = join(temporaryDirectory(), 'loaded.cjs')
    writeFileSync(script, `process.on('exit', () => console.log(...Object.keys(require.cache)))`)
    const loaded = await run('put quick v', { env: { NODE_OPTIONS: `--require ${script}` } })
    assert.equal(loaded.match(/cli[\w-]*\.cjs/g), ['cli-short.cjs'])
    const packages = new Set(loaded.match(/(?<=node_modules\/)[\w@][^/]*/g))
    assert.equal([...packages].sort(), ['commander', 'picocolors', 'raft-p2p', 'ws'])
  },

  async 'cas in its three forms, and txn'() {
    const { revision } = await runJson('cas --absent cas 1')
    await run(`cas --revision ${revision} cas 2`)
    await run('cas cas 1 3', { code: 3 })
    await run('cas cas 2 3')
    const { results } = await runJson('txn', { input: '{"then": [{"op": "get", "key": "cas"}]}' })
    assert.is(results[0].value, '3')
  },

  async 'repl, also called client'() {
    assert.is(await run('repl', { input: 'PuT r a b\n' }), 'Success! Set "r" to: "a b"\n')
    await run(`client ${cluster.topic}`, { input: 'GET absent\nGET r\n', code: 3 })
  },

  async 'a command finds the cluster by directory, topic or address'() {
    const { topic, url, nodes } = cluster
    const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
    const values = await Promise.all([
      run(`get r --data ${await dataOf(await leaderOf(nodes))}`, { env }),
      run(`get r --topic ${topic}`),
      run(`get r --connect ${url}`, { env }),
      run('get r', { env: { ...env, RAFT_P2P_CONNECT: url, RAFT_P2P_TOPIC: topic } }),
    ])
    assert.equal(values, Array(4).fill('a b'))
    await run(`get r --connect ${url} --token wrong`, { env, code: 5 })
  },

  async 'lease grant, keepalive, list and revoke'() {
    const { lease } = await runJson('lease grant 10m')
    await ask(`PUT /v1/kv/leased?lease=${lease}`, 200)
    await run(`lease keepalive ${lease}`)
    assert.match(await run('lease list --json'), `"lease":${lease},`)
    await run(`lease revoke ${lease}`)
    await ask('GET /v1/kv/leased', 404)
  },

  async 'lock with and without a command, and elect'() {
    const holders = [start('lock job --ttl 10m'), start('elect chief n1 --ttl 10m')]
    await eventually('both hold', () => holders.every(({ stdout }) => /token \d+/.test(stdout)))
    await run('lock job --wait 200ms -- true', { code: 4 })
    assert.is(await run('elect chief'), 'n1\n')
    for (const holder of holders) assert.is((await holder.stop()).code, 0, holder.tail())
    assert.match(await run('lock job -- printenv RAFT_P2P_LOCK_TOKEN'), /^\d+\n$/)
  },

  async 'doctor, bench and completion'() {
    // The exit code depends on the machine.
    const doctor = start('doctor --json')
    await doctor.ended()
    for (const name of ['runtime', 'udp', 'multicast', 'fsync', 'disk', 'topic', 'founders']) {
      assert.match(doctor.stdout, `"${name}"`)
    }
    for (const op of ['put', 'get', 'stale-get']) {
      const line = `bench --op ${op} --clients 2 --value-size 8 --duration 100ms`
      assert.is((await runJson(line)).op, op)
    }
    for (const shell of ['bash', 'zsh', 'fish']) {
      assert.match(await run(`completion ${shell}`), `completion ${shell} --`)
    }
  },

  async 'status, members, leader and config'() {
    const [status, members] = await Promise.all([run('status'), run('members')])
    for (const name of ['n1', 'n2', 'n3'])
      assert.ok(status.includes(name) && members.includes(name))
    hasFields(await runJson('status'), 'quorum leaderId term members alarms')
    assert.match(await run('leader'), (await (await leaderOf(cluster.nodes)).status()).name)
    await run('config set replace-after=20m')
    await eventually('the setting', async () =>
      /20m|1200000/.test(await run('config get replace-after')),
    )
  },
}
