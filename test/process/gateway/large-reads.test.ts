// long
/**
 * A client that may only read asks for far more than a node can hold, in one small frame, and takes
 * none of it. That the event loop goes on meanwhile, so that the leader keeps leading, is counted
 * in reads a turn: test/unit/node/gateway/gateway-hostile.test.ts. bench/memory-limits.ts checks
 * the node's memory under the same load.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  agreed,
  cleanUp,
  get,
  leaderOf,
  type NodeProcess,
  putUntilAcknowledged,
  QUICK_ELECTIONS,
  startCluster,
} from '../../support/process/harness.ts'
import { floodWithReads } from './unread-flood.ts'

const reads = suite('large reads')
reads.after(cleanUp)

reads('1,500 reads of a megabyte in one frame keep no other client from being served', async () => {
  const nodes = startCluster(3, { args: QUICK_ELECTIONS })
  await agreed(nodes)
  const leader = await leaderOf(nodes)
  const follower = nodes.find((node) => node !== leader) as NodeProcess
  const ends = [await floodWithReads(leader), await floodWithReads(follower)]
  for (let i = 0; i < 20; i++) {
    for (const node of [leader, follower]) {
      await putUntilAcknowledged(await node.url(), 'small', `${i}`)
      assert.is(await get(await node.url(), 'small'), `${i}`)
    }
  }
  for (const end of ends) end()
})

reads.run()
