// timeout: 300 s
// long
/**
 * A volume of the last release keeps every answered write while its machines are upgraded in turn.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { agreed, cleanUp, eventually, NodeProcess } from '../../support/process/harness.ts'
import { haveRelease, LAST_RELEASE, releaseCli } from '../../support/release.ts'
import { type Machine, machinesOf, mayMount, primaryOf } from './lab.ts'

const mounted = mayMount() && haveRelease(LAST_RELEASE) ? test : test.skip
test.after.each(cleanUp)

mounted('a rolling upgrade under writes loses nothing', async () => {
  const machines = await machinesOf(3, 3, [], 'node', releaseCli(LAST_RELEASE))
  for (const machine of machines) machine.start()
  await primaryOf(machines)

  const answered: string[] = []
  let isDone = false
  const writing = (async () => {
    for (let at = 0; !isDone; at++) {
      const machine = machines[at % machines.length] as Machine
      const said = await machine.sh(`echo ${at} | tee -a lines`).catch(() => '')
      if (said === `${at}\n`) answered.push(`${at}`)
      await sleep(20)
    }
  })()
  const someWrites = () => {
    const wanted = answered.length + 10
    return eventually('answered writes', () => answered.length >= wanted, 60_000)
  }

  try {
    await someWrites()
    for (const machine of machines) {
      await machine.run.stop()
      await machine.node.stop()
      const { cli: _, ...options } = machine.node.options
      machine.node = new NodeProcess(options)
      await agreed(machines.map(({ node }) => node))
      machine.start()
      await primaryOf(machines)
      await someWrites()
    }
  } finally {
    isDone = true
    await writing
  }
  // A write without an answer may or may not be there.
  const lines = (await (await primaryOf(machines)).sh('cat lines')).split('\n')
  assert.equal(
    lines.filter((line) => answered.includes(line)),
    answered,
  )
})

test.run()
