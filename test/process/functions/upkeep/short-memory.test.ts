// timeout: 300 s
// long
/** In a real memory cgroup, an app that leaks is stopped, and its node is not. */
import { readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BUILD, removeAll } from '../../../support/process/disk-cluster.ts'
import { eventually, temporaryDirectory } from '../../../support/process/harness.ts'
import {
  canLimitMemory,
  MemoryCgroup,
  removeCgroups,
} from '../../../support/process/memory-cgroup.ts'
import { type AppNode, STATEFUL_APP, startApps } from '../workerd/app-cluster.ts'

const MIB = 2 ** 20
const LEAK = `const kept = []
export default { fetch: () => Response.json(kept.push(new Uint8Array(${MIB}).fill(1))) }`

test.after.each(() => removeAll().then(removeCgroups))

test('an app is stopped before its node is', async () => {
  if (!canLimitMemory()) return
  const group = new MemoryCgroup(2048 * MIB)
  const [app] = (await startApps([{ ...BUILD, prefix: group.prefix }])) as [AppNode]
  const file = `${temporaryDirectory()}/leak.js`
  writeFileSync(file, LEAK)
  await app.raft('deploy', 'leak', file)
  await app.raft('deploy', STATEFUL_APP)
  await app.until('', () => true, 'leak')
  await app.until('object-row/first?100')
  const scores = app.instancePids.map((pid) => Number(readFileSync(`/proc/${pid}/oom_score_adj`)))
  assert.equal([...new Set(scores)], [1000], 'the kernel would take either engine first')
  group.limit(group.anonymousBytes + 64 * MIB)
  await eventually(
    () => `a stop for lack of memory in\n${app.log}`,
    async () =>
      app.log.includes('of memory left') || app.send('', 'leak').then(() => sleep(200, false)),
    120_000,
  )
  await app.node.ready()
  assert.is((await app.node.stop()).code, 0)
})

test.run()
