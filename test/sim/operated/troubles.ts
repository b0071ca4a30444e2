/**
 * What happens to an operated cluster. Each trouble begins in a healthy one. Those that must pass
 * without an operator check that themselves.
 */
import type { SimMachine } from '../../../node/testing/sim-machine.ts'
import { wrong } from '../failure.ts'
import type { Site } from './site.ts'

/** The pauses of the dialer and of a refusal, a look-up, and an election. */
const RETURN_MS_MAX = 30_000
const SLOW_BYTES_PER_SECOND = 40_000
const VALUE_BYTES = 80_000
/** Together they take 40 s on the slow line. */
const VALUES = 20

type Trouble = (site: Site) => Promise<void>

export const TROUBLES: Readonly<Record<string, Trouble>> = {
  'nodes stop': async (site) => {
    for (const machine of some(site, 1 + site.world.dice.below(majority(site))))
      machine.kill('killed')
  },
  'a disk is lost': (site) => loseDisks(site, 1),
  'most disks are lost': loseMostDisks,
  'a line is slow': slowLine,
  'a disk is full': fillDisk,
  'a line drops again and again': flapLine,
  'a directory is copied': copyDirectory,
  'the network comes late': restartBeforeNetwork,
}

function majority({ machines }: Site): number {
  return (machines.length >> 1) + 1
}

function some({ world, machines }: Site, count: number): SimMachine[] {
  return world.dice.shuffle([...machines]).slice(0, count)
}

function aFollower(site: Site): SimMachine {
  return site.world.dice.pick(site.machines.filter((one) => one !== site.leader))
}

function expectReady(site: Site, check: string, machines: readonly SimMachine[]): Promise<void> {
  return site.expect({ check, withinMs: RETURN_MS_MAX }, () => {
    const late = machines.find(({ process }) => process?.runtime?.readiness().ready !== true)
    return late === undefined ? null : `${late.options.name} is not ready`
  })
}

async function writeSome(site: Site, count: number): Promise<void> {
  for (let left = count; left > 0; left--) {
    site.write()
    await site.wait(50)
  }
}

async function loseDisks(site: Site, count: number, spared?: SimMachine): Promise<void> {
  const lost = some(site, site.machines.length)
    .filter((one) => one !== spared)
    .slice(0, count)
  site.keepOnly(site.machines.filter((one) => !lost.includes(one)))
  for (const machine of lost) machine.wipe(false)
  for (const machine of lost) machine.start()
}

/** One survivor lacks the last writes, so it matters where `recover` runs. */
async function loseMostDisks(site: Site): Promise<void> {
  const behind = aFollower(site)
  site.hostOf(behind).isCut = true
  await writeSome(site, 3)
  await loseDisks(site, majority(site), behind)
  site.hostOf(behind).isCut = false
}

async function slowLine(site: Site): Promise<void> {
  site.hostOf(aFollower(site)).bytesPerSecond = SLOW_BYTES_PER_SECOND
  for (let at = 0; at < VALUES; at++) site.put(`value${at}`, VALUE_BYTES)
}

async function fillDisk(site: Site): Promise<void> {
  const machine = aFollower(site)
  machine.mood.fullPpm = 1_000_000
  await writeSome(site, 3)
}

/**
 * The leader takes a snapshot about every 10 s, and the line never carries one in a single time up.
 */
async function flapLine(site: Site): Promise<void> {
  const { dice, timeline } = site.world
  const machine = aFollower(site)
  const host = site.hostOf(machine)
  host.isCut = true
  // The snapshot has each value twice: the watch history holds it too.
  for (let at = 0; at < VALUES / 2; at++) site.put(`value${at}`, VALUE_BYTES)
  await writeSome(site, 60)
  const { commitIndex } = site.statusOf(site.leader ?? machine) ?? { commitIndex: 0 }
  host.bytesPerSecond = SLOW_BYTES_PER_SECOND
  const upMs = dice.between(20_000, 25_000)
  const downMs = dice.between(3000, 40_000)
  const startMs = timeline.nowMs
  let looks = 0
  await site.expect(
    // After `slowLine` the snapshot has 5 MB, which alone takes seven times up.
    { check: 'transfer', withinMs: 16 * (upMs + downMs) },
    () => {
      const status = site.statusOf(machine)
      const hasCaughtUp =
        (status?.appliedIndex ?? 0) >= commitIndex && machine.process?.runtime?.readiness().ready
      return hasCaughtUp ? null : `${machine.options.name} does not finish its snapshot`
    },
    () => {
      host.isCut = (timeline.nowMs - startMs) % (upMs + downMs) >= upMs
      if (looks++ % 2 === 0) site.write()
    },
  )
  host.isCut = false
  delete host.bytesPerSecond
}

/**
 * Once the copy is refused, any process may restart. The copy never gets a link, and the original
 * always returns.
 */
async function copyDirectory(site: Site): Promise<void> {
  const { spare, world } = site
  const original = world.dice.pick([...site.machines])
  spare.wipe(false)
  original.disk.copyTo(spare.disk)
  spare.start()
  await site.wait(5000)
  for (let round = 0; round < 3; round++) {
    const stopped = world.dice.pick([[original], [original, spare], [...site.machines, spare]])
    for (const machine of stopped) machine.kill('killed')
    for (const machine of stopped) if (machine !== original) machine.start()
    await site.wait(world.dice.between(100, 10_000))
    if (spare.process?.runtime?.leader().leaderId != null)
      wrong('copy', 'a refused copy is admitted')
    original.start()
    await expectReady(site, 'copy', site.machines)
  }
}

/** All machines restart with other addresses, before their network and their names work. */
export async function restartBeforeNetwork(site: Site): Promise<void> {
  const { dice } = site.world
  for (const machine of site.machines) machine.kill('powerCut')
  site.names.renumber()
  for (const machine of site.machines) {
    site.hostOf(machine).isCut = dice.below(2) === 0
    machine.start()
  }
  await site.wait(dice.between(1000, 60_000))
  for (const machine of site.machines) site.hostOf(machine).isCut = false
  await site.wait(dice.below(20_000))
  site.names.publish()
  await site.wait(RETURN_MS_MAX / 2)
  await expectReady(site, 'late-network', site.machines)
}
