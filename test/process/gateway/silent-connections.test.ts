// timeout: 500 s
// long
/**
 * 10,000 silent connections to each of three nodes that may open 4,096 files: clients and a
 * returning member get through.
 */
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { connect } from '../../../client/node.ts'
import {
  agreed,
  cleanUp,
  eventually,
  get,
  leaderOf,
  putUntilAcknowledged,
  ROOT,
  Running,
  startCluster,
} from '../../support/process/harness.ts'

const DESCRIPTORS = 4096
const CONNECTIONS = 10_000
/** A machine that does nothing else needs ten seconds. */
const FLOOD_MS_MAX = 150_000

const silent = suite('silent connections')
silent.after.each(cleanUp)

/**
 * From the address that clients and members have too: nothing but the order in which connections
 * are closed tells them apart.
 */
function flood(port: string): Running {
  const script = join(ROOT, 'test/support/network/silent-flood.ts')
  const command = [
    process.execPath,
    ...process.execArgv,
    script,
    '127.0.0.1',
    port,
    String(CONNECTIONS),
  ]
  return new Running({ command, cwd: ROOT, stdin: true })
}

silent('clients and a returning member get through', async () => {
  const prefix = ['bash', '-c', `ulimit -n ${DESCRIPTORS} && exec "$@"`, 'bash']
  const nodes = startCluster(3, { prefix })
  await agreed(nodes)
  const urls = await Promise.all(nodes.map((node) => node.url()))
  await putUntilAcknowledged(urls[0] as string, 'before', 'the flood')

  const floods = urls.map((url) => flood(new URL(url).port))
  await Promise.all(
    floods.map((one) =>
      eventually(
        () => one.tail(),
        () => one.stdout.includes('opened'),
        FLOOD_MS_MAX,
      ),
    ),
  )
  for (const [i, url] of urls.entries()) {
    await putUntilAcknowledged(url, `during ${i}`, 'the flood')
    assert.is(await get(url, `during ${i}`), 'the flood')
    const client = await connect([url.replace(/^http/, 'ws')], { timeoutMs: FLOOD_MS_MAX })
    assert.is(await client.get('before'), 'the flood')
    client.close()
  }

  const leader = await leaderOf(nodes)
  const follower = nodes.find((node) => node !== leader)
  assert.ok(follower)
  await follower.kill()
  await putUntilAcknowledged(await leader.url(), 'meanwhile', 'the flood')
  follower.restart()
  assert.is(await get(await follower.ready(), 'meanwhile'), 'the flood')
  for (const node of nodes) assert.is(node.running.exit, null, node.running.tail())

  for (const one of floods) one.child.stdin?.end()
  await Promise.all([...floods.map((one) => one.ended()), ...nodes.map((node) => node.stop())])
})

silent.run()
