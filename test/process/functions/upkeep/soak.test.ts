// timeout: 900 s
// long
// alone
/**
 * A Durable Object, D1, a queue and Workflows on five nodes, for about ten minutes. Clocks stay
 * wrong while the other faults come one after another. `SOAK_ROUNDS=1` has each fault once.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Dice } from '../../../../node/testing/dice.ts'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { SEED } from '../../../support/seed.ts'
import {
  type AppNode,
  ownerOf,
  STATEFUL_APP,
  signalAll,
  startApps,
} from '../workerd/app-cluster.ts'
import { checkWorkload, startWorkload, stopWorkload } from '../workerd/app-workload.ts'
import { fakeClock, filesBelow, removeAll, smallDisk } from './machine-faults.ts'

const ROUNDS = Number(process.env.SOAK_ROUNDS ?? 5)
const FAULT_MS = 8000
const dice = new Dice(SEED)
const machines = [1, 2, 3, 4, 5].flatMap(() => {
  const clock = fakeClock()
  const disk = clock && smallDisk(64)
  return clock && disk ? { disk, clock } : []
})
type Machine = (typeof machines)[number]

/** A command may meet an election, or a rotation that its node has not applied yet. */
const command = (app: AppNode, ...args: string[]) =>
  eventually(args.join(' '), async () => (await app.attempt(args)).code === 0)

const FAULTS: Record<string, (app: AppNode, machine: Machine) => unknown> = {
  'a clock jumps': (_, { clock }) => clock.setOffset(dice.pick([25, -25, 45, -45, 5, 0])),
  'the databases are deleted': (_, { disk }) =>
    removeAll(filesBelow(disk.path).filter((path) => /[\da-f]{64}\.sqlite$/.test(path))),
  'all working files are deleted': (_, { disk }) => removeAll(filesBelow(disk.path)),
  'the disk is full': async (_, { disk }) => {
    disk.fill()
    await sleep(FAULT_MS)
    disk.free()
  },
  'the secret is rotated': (app) =>
    command(app, 'token', 'rotate', ...dice.pick([[], ['--revoke']])),
  'a deploy': (app) => command(app, 'deploy', STATEFUL_APP),
  'an instance is killed': (app) => signalAll(app.instancePids, 'SIGKILL'),
  'a machine is killed': async (app) => {
    await app.killAll()
    await sleep(FAULT_MS)
    app.node.restart()
  },
}

test.after(async () => {
  stopWorkload()
  for (const { disk } of machines) disk.unmount()
  await cleanUp()
})

const soak = machines.length === 5 ? test : test.skip
soak('nothing is lost or stale, and every Workflow ends without being polled', async () => {
  machines[1]?.clock.setOffset(25)
  machines[2]?.clock.setOffset(-25)
  const apps = await startApps(
    machines.map(({ disk, clock }) => ({ data: disk.data, env: clock.env })),
  )
  const [first] = apps as [AppNode]
  await first.setSecret('SECRET', 'sesame')
  await first.deployStateful()
  startWorkload(apps, 1000)
  const names: string[] = []
  for (let round = 0; round < ROUNDS; round++) {
    for (const [what, fault] of dice.shuffle(Object.entries(FAULTS))) {
      const victim = await ownerOf(apps, 'register')
      const at = apps.indexOf(victim)
      const other = apps[(at + dice.between(1, 4)) % 5] as AppNode
      const name = `fault-${names.length}`
      console.log(`${process.uptime().toFixed(0)} s: n${at + 1}: ${what}`)
      names.push(name)
      await victim.until(`object-write/quiet-${name}?old`)
      await eventually('a Workflow', async () => {
        await victim.send(`order/${name}`)
        return (await victim.send(`pay/${name}?slowly`)).status === 200
      })
      await victim.until(`object-read/${name}-attempts`, Boolean)
      await Promise.all([fault(victim, machines[at] as Machine), sleep(FAULT_MS)])
      assert.is(await other.until(`object-read/quiet-${name}`), 'old')
      await other.until(`object-write/quiet-${name}?new`)
      for (const one of names.slice(-3))
        assert.is(await victim.until(`object-read/quiet-${one}`), 'new')
    }
  }
  // This interrupts the steps that still hang in their first attempt.
  await command(first, 'deploy', STATEFUL_APP)
  await checkWorkload()
  for (const name of names) {
    await first.until(`object-read/${name}-attempts`, (count) => count >= 2)
    await first.until(`order-status/${name}`, ({ status }) => status === 'complete')
    assert.is(await first.until(`object-read/quiet-${name}`), 'new')
  }
  for (const app of apps) assert.is(await app.until('setting/SECRET'), 'sesame')
})

test.run()
