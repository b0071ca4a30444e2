// timeout: 300 s
// long
// alone
/** A deploy after more objects were used than workerd can release in time. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { type AppNode, STATEFUL_APP, startApps } from '../workerd/app-cluster.ts'

const OBJECTS = 4000

test.after(cleanUp)

test('no request fails', async () => {
  const apps = await startApps([{}, {}, {}])
  const [first] = apps as [AppNode]
  await first.raft('deploy', STATEFUL_APP)
  const callers = Array.from({ length: 6 }, () => apps).flat()
  let next = 0
  const fill = async (app: AppNode) => {
    for (let at = next++; at < OBJECTS; at = next++) await app.until(`object-write/${at}?${at}`)
  }
  await Promise.all(callers.map(fill))

  let isOver = false
  const wrong: string[] = []
  const read = async (app: AppNode) => {
    while (!isOver) {
      const at = (next++ * 997) % OBJECTS
      const { text } = await app.send(`object-read/${at}`)
      if (text !== `"${at}"`) wrong.push(text)
      await sleep(100)
    }
  }
  const reading = Promise.all(callers.map(read))
  try {
    await first.raft('deploy', STATEFUL_APP)
    await eventually('the old version to end', () =>
      apps.every((app) => app.instancePids.length === 1),
    )
    const enough = next + 300
    await eventually('further reads', () => next > enough)
  } finally {
    isOver = true
  }
  await reading
  assert.equal(wrong, [])
})

test.run()
