// long
/**
 * A running node that gets no new descriptor from the system, for longer than any of its timers
 * rests.
 */
import { execFileSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { connect } from '../../../client/node.ts'
import {
  cleanUp,
  NodeProcess,
  putUntilAcknowledged,
  temporaryDirectory,
} from '../../support/process/harness.ts'

/** Discovery looks at the addresses of the machine every 5 s. */
const WITHOUT_MS = 12_000

const none = suite('no descriptors')
none.after(cleanUp)

none('the node lives on, serves its clients, and recovers by itself', async () => {
  if (process.platform !== 'linux') return
  const node = new NodeProcess({ data: temporaryDirectory(), args: ['--expect', '1'] })
  const url = await node.ready()
  const client = await connect(url.replace(/^http/, 'ws'))
  await client.put('a', '1')

  const limit = (count: number): void => {
    execFileSync('prlimit', ['--pid', String(node.pid), `--nofile=${count}:4096`])
  }
  // Every descriptor below the highest one in use may be free; from the lowest free one on there is
  // none.
  const open = new Set(readdirSync(`/proc/${node.pid}/fd`).map(Number))
  let lowestFree = 0
  while (open.has(lowestFree)) lowestFree++
  limit(lowestFree)
  for (let waitedMs = 0; waitedMs < WITHOUT_MS; waitedMs += 1000) {
    await sleep(1000)
    assert.is(node.running.exit, null, node.running.tail())
    await client.status()
  }
  await client.put('a', '2')
  limit(4096)
  await putUntilAcknowledged(url, 'b', '1')
  assert.is(await client.get('a'), '2')
  client.close()
  assert.is((await node.stop()).code, 0)
})

none.run()
