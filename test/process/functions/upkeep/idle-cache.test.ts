// timeout: 300 s
// long
/** A stateful function has workerd's cache, whose timer never rests, only if it uses one. */
import { readdirSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp } from '../../../support/process/harness.ts'
import { type AppNode, projectOf, startApps } from '../workerd/app-cluster.ts'

/** A function that shares another's bucket would not be stateful. */
const ownBucket = (name: string) => ({ r2_buckets: [{ binding: 'FILES', bucket_name: name }] })
const appWith = (global: string): string => `export default { async fetch({ url }) {
  const headers = { 'cache-control': 'max-age=600' }
  const results = []
  for (const cache of [${global}.default, await ${global}.open('named')]) {
    await cache.put(url, new Response('x'.repeat(1e6), { headers }))
    results.push((await (await cache.match(url))?.text())?.length ?? 0, await cache.delete(url))
  }
  return Response.json(results)
} }`

let app: AppNode

/** Each cache of a stateful instance has a folder. */
function cacheCount(): number {
  return app.instancePids
    .flatMap((pid) => readdirSync(`/proc/${pid}/cwd/cache`))
    .filter((name) => name.startsWith('cluster-')).length
}

test.before(async () => {
  ;[app] = (await startApps([{}])) as [AppNode]
})
test.after(cleanUp)

test('code that does not name the Cache API gets no cache, and its calls miss', async () => {
  const code = appWith("globalThis[['cach', 'es'].join('')]")
  await app.raft('deploy', projectOf('unnamed', code, ownBucket('first')))
  assert.equal(await app.until('', undefined, 'unnamed'), [0, false, 0, false])
  assert.is(cacheCount(), 0)
})

test('code that names it keeps its entries', async () => {
  await app.raft('deploy', projectOf('named', appWith('caches'), ownBucket('second')))
  const found = await app.until('', ([length]) => length > 0, 'named')
  assert.equal(found, [1e6, true, 1e6, true])
  assert.is(cacheCount(), 1)
})

test.run()
