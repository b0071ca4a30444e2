// long
/** An app has only the grants of its user, and a user of `proxy` only those to call apps. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually, http } from '../../../support/process/harness.ts'
import { startProxy } from '../../../support/process/proxy.ts'
import { type AppNode, projectOf, startApps } from '../workerd/app-cluster.ts'

const APP = `const WAYS = {
  put: (kv, key) => kv.put(key, '1'),
  list: (kv, key) => Array.fromAsync(kv.list(key)),
  watch: (kv, key) => kv.watch(key, { initial: true }).next(),
  nested: (kv, key) => kv.lock('apps/shop/lock', () => kv.get(key)),
}
export default { async fetch({ url }, { kv }) {
  const [way, key] = url.split('?')[1].split('=')
  return Response.json(await WAYS[way](kv, key).then(() => 'done', (error) => error.code + ': ' + error.message))
} }`
let n1: AppNode

test.before(async () => {
  ;[n1] = (await startApps([{ args: ['--access', 'open'] }])) as [AppNode]
  await n1.raft('deploy', projectOf('shop', APP), '--engine', 'built-in')
})
test.after(cleanUp)

test('a key outside the grants is refused, and the log names the key and the command', async () => {
  assert.is(await n1.ask('?put=apps/shop/a', 'shop'), 'done')
  assert.match(
    await n1.ask('?put=visits', 'shop'),
    /^unauthorised: .*"visits".*raft-p2p user grant fn_shop --write PREFIX$/,
  )
  for (const way of ['list', 'watch', 'nested']) {
    const answer = await n1.ask(`?${way}=by-${way}`, 'shop')
    assert.match(answer, /^unauthorised/)
    assert.not.match(answer, 'apps/shop/lock')
    await eventually(way, () => new RegExp(`"by-${way}".*user grant fn_shop`).test(n1.log))
  }
  await n1.raft('user', 'grant', 'fn_shop', '--write', 'visits')
  await n1.until('?put=visits', (answer) => answer === 'done', 'shop')
})

test('a user of the proxy needs --call, also under access=open', async () => {
  const token = (await n1.raft('user', 'add', 'anna', '--roaming', '--write', 'anna/')).trim()
  const proxy = await startProxy(['--connect', await n1.node.url(), '--token', token])
  const call = () => http(proxy.apps, '/fn/shop/?put=apps/shop/a')
  const listed = async () => {
    const headers = { authorization: `Bearer ${token}` }
    return JSON.parse((await http(proxy.api, '/v1/apps', { headers })).text).apps.length
  }
  const refused = await call()
  assert.is(refused.status, 403)
  assert.match(refused.text, 'user grant USER --call shop')
  assert.is(await listed(), 0)
  await n1.raft('user', 'grant', 'anna', '--call', 'shop')
  await eventually('the grant', async () => (await call()).status === 200 && (await listed()) === 1)
})

test.run()
