// timeout: 600 s
// long
/**
 * A counter and a register, in a Durable Object and in D1, and a queue, in three homes behind NAT.
 * The faults hit the home that runs the register's object, and then the one that runs the database.
 * `BALLAST_MB=100` makes the register's object and the database that large.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp } from '../../../support/process/harness.ts'
import {
  createNatLab,
  type NatHost,
  type NatLab,
  natLabAllowed,
} from '../../../support/process/nat-lab.ts'
import { story } from '../../../support/story.ts'
import { useAllState } from './all-state.ts'
import { type AppNode, ownerOf, signalAll, startApps } from './app-cluster.ts'
import { checkWorkload, KINDS, startWorkload, stopWorkload } from './app-workload.ts'
import { databaseOwnerOf } from './database-owner.ts'

const BALLAST_MB = Number(process.env.BALLAST_MB ?? 3)
const inLab = natLabAllowed() ? test : test.skip
const step = story(inLab)

let lab: NatLab
let apps: AppNode[]

function freeze(pids: readonly number[]): () => void {
  signalAll(pids, 'SIGSTOP')
  return () => signalAll(pids, 'SIGCONT')
}

/** Each begins a fault, and returns the function that ends it. */
const FAULTS: Record<string, (app: AppNode) => () => unknown> = {
  'a partition': (app) => {
    const host = lab.hosts[apps.indexOf(app)] as NatHost
    host.cut()
    return () => host.heal()
  },
  'a killed instance': (app) => {
    signalAll(app.instancePids, 'SIGKILL')
    return () => {}
  },
  'a frozen instance': (app) => freeze(app.instancePids),
  'a frozen node': (app) => freeze([app.node.pid]),
  'a frozen machine': (app) => freeze(app.pids),
  'a killed machine': (app) => {
    signalAll(app.pids, 'SIGKILL')
    return () => app.node.kill().then(() => app.node.restart())
  },
}

test.after(async () => {
  stopWorkload()
  await lab?.close()
  await cleanUp()
})

step('every binding works across the homes', async () => {
  lab = await createNatLab(['keep', 'keep', 'keep'])
  apps = await startApps(lab.hosts.map((machine) => ({ machine })))
  await apps[0]?.deployStateful()
  await useAllState(apps)
  for (const kind of KINDS)
    await apps[0]?.until(`${kind}-grow/register`, (size) => size > BALLAST_MB * 1e6)
  startWorkload(apps)
})

for (const [at, [name, begin]] of Object.entries(FAULTS).entries()) {
  step(`the others take over after ${name}, and the old owner serves no stale read`, async () => {
    const owner = await ownerOf(apps, 'register')
    const other = apps.find((app) => app !== owner) as AppNode
    // A pending write blocks an object's reads, which would hide a stale one. So this object gets
    // no other requests.
    await owner.until(`object-write/quiet-${at}?old`)
    const end = begin(owner)
    await other.until(`object-write/quiet-${at}?new`)
    const read = owner.send(`object-read/quiet-${at}`)
    for (const kind of KINDS) await other.until(`${kind}-read/register`)
    await end()
    assert.is.not((await read).text, '"old"')
    assert.is(await owner.until(`object-read/quiet-${at}`), 'new')
  })
}

for (const name of ['a partition', 'a frozen instance', 'a killed machine']) {
  step(`the database moves after ${name}, and its old owner serves no stale read`, async () => {
    const owner = await databaseOwnerOf(apps)
    const other = apps.find((app) => app !== owner) as AppNode
    await owner.until('d1-write/moved?old')
    const end = FAULTS[name]?.(owner)
    await other.until('d1-write/moved?new')
    const read = owner.send('d1-read/moved')
    await end?.()
    assert.is.not((await read).text, '"old"')
    assert.is(await owner.until('d1-read/moved'), 'new')
    assert.is.not(await databaseOwnerOf(apps), owner)
  })
}

step(
  'the registers and counters are linearizable, and every queued message has arrived',
  checkWorkload,
)

test.run()
