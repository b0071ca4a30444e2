// timeout: 400 s
// long
/** An idle server keeps its variables until its host puts it to sleep. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually, temporaryDirectory } from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { type AppNode, startApps } from '../workerd/app-cluster.ts'

/** Every 70 s, workerd evicts the objects that have had no caller for 70 s. */
const EVICTION_MS = 145_000
const FILES = { 'main.ts': 'let count = 0; Deno.serve(() => Response.json(++count))' }

test.after(cleanUp)

async function counterWith(idle: string): Promise<AppNode> {
  const [app] = (await startApps([{ args: ['--functions-idle', idle, '--dht', 'off'] }])) as [
    AppNode,
  ]
  await app.raft('deploy', 'count', writeFiles(temporaryDirectory(), FILES), '--no-keep-running')
  assert.is(await app.ask('', 'count'), 1)
  return app
}

test('--functions-idle decides how long the variables last', async () => {
  const [lasting, sleepy] = await Promise.all([counterWith('0'), counterWith('1s')])
  await sleep(EVICTION_MS)
  assert.is(await lasting.ask('', 'count'), 2)
  await eventually('its sleep', () => sleepy.instancePids.length === 0)
  assert.is(await sleepy.ask('', 'count'), 1)
})

test.run()
