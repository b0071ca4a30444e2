// timeout: 300 s
// long
/** One node's wall clock is wrong, or jumps. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp } from '../../../support/process/harness.ts'
import { type AppNode, STATEFUL_APP, startApps } from '../workerd/app-cluster.ts'
import { fakeClock } from './machine-faults.ts'

const clock = fakeClock()
const withClock = clock === null ? test.skip : test
let n1: AppNode
let n2: AppNode

test.before(async () => {
  if (clock === null) return
  ;[n1, n2] = (await startApps([{}, { env: clock.env }])) as [AppNode, AppNode]
  await n1.raft('deploy', STATEFUL_APP)
})
test.after(cleanUp)

async function checkBothWays(name: string): Promise<void> {
  for (const [owner, other, object] of [
    [n1, n2, `${name}-1`],
    [n2, n1, `${name}-2`],
  ] as const) {
    await owner.until(`object-write/${object}?old`)
    await other.until(`object-write/${object}?new`)
    assert.is(await owner.until(`object-read/${object}`), 'new')
  }
}

for (const seconds of [25, -25, 86_400, -3600]) {
  withClock(`no read is stale during and after a jump to ${seconds} s`, async () => {
    clock?.setOffset(seconds)
    for (let round = 0; round < 12; round++) {
      await checkBothWays(`${seconds}-${round}`)
      await sleep(400)
    }
    await n2.until('now', (ms) => Math.abs(ms - Date.now() - 1000 * seconds) < 10_000)
    // An instance that starts with the wrong time must reach the others too.
    await n1.raft('functions', 'set', 'stateful', 'OFFSET', `at ${seconds}`)
    await checkBothWays(`${seconds}`)
  })
}

test.run()
