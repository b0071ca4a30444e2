// timeout: 400 s
// long
/** No answered write is lost with the primary, and a former primary answers nothing. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { agreed, cleanUp, temporaryDirectory } from '../../support/process/harness.ts'
import { SEED } from '../../support/seed.ts'
import { type Machine, machinesOf, mayMount, primaryOf } from './lab.ts'
import { callAt, treeOf } from './random-calls.ts'

const mounted = mayMount() ? test : test.skip
test.after.each(cleanUp)

const STEPS = 25

async function three(): Promise<Machine[]> {
  const machines = await machinesOf(3)
  for (const one of machines) one.start()
  await primaryOf(machines)
  return machines
}

mounted(
  'after a kill with its node, the successor has a state that is not older than the last answer',
  async () => {
    const machines = await three()
    const plain = temporaryDirectory()
    let steps = 0
    for (let round = 0; round < 5; round++) {
      const primary = await primaryOf(machines)
      const caller = machines.find((one) => one !== primary) as Machine
      let answered = steps
      const call = async () => {
        await caller.ask(`/calls?seed=${SEED}&from=${answered}&count=${STEPS}`)
        answered += STEPS
      }
      await call()
      let isKilled = false
      const calling = (async () => {
        while (!isKilled) await call()
      })().catch(() => {})
      await sleep(200 + ((SEED * 97 + round * 331) % 600))
      isKilled = true
      await Promise.all([primary.run.kill(), primary.node.kill(), calling])
      const found = `${await caller.ask('/tree')}`
      while (steps < answered) callAt(plain, SEED, steps++)
      while (`${treeOf(plain)}` !== found && steps < answered + STEPS) callAt(plain, SEED, steps++)
      assert.is(found, `${treeOf(plain)}`, `round ${round}, with ${answered} answered steps`)
      primary.node.restart()
      await agreed(machines.map(({ node }) => node))
      primary.start()
    }
  },
)

mounted('a paused primary answers nothing from its old state', async () => {
  const machines = await three()
  const primary = await primaryOf(machines)
  const other = machines.find((one) => one !== primary) as Machine
  await primary.sh('echo old > value')
  primary.run.signal('SIGSTOP')
  await primaryOf(machines.filter((one) => one !== primary))
  await other.sh('echo new > value')
  const read = primary.sh('cat value').catch(() => 'new\n')
  await sleep(200)
  primary.run.signal('SIGCONT')
  assert.is(await read, 'new\n')
  await primary.says('no longer the primary')
  assert.is(await primary.sh('cat value'), 'new\n')
})

mounted(
  'without a majority answers wait, the program is stopped, and nothing is lost',
  async () => {
    const machines = await three()
    const primary = await primaryOf(machines)
    await primary.sh('echo kept > value')
    const others = machines.filter((one) => one !== primary)
    await Promise.all(others.map(({ node }) => node.kill()))
    assert.is(await primary.sh('echo unanswered > other').catch(() => 'no answer'), 'no answer')
    await primary.says('no longer the primary')
    for (const { node } of others) node.restart()
    assert.is(await primary.sh('cat value'), 'kept\n')
  },
)

test.run()
