/**
 * The faults of the soak. Each begins in a healthy cluster, so none takes more copies than an
 * acknowledged object must survive.
 */
import { strict as assert } from 'node:assert'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Random } from '../../../node/raft/random.ts'
import { flipBit } from '../../support/process/chunk-damage.ts'
import { eventually } from '../../support/process/harness.ts'
import { chunkFilesOf } from '../../support/process/s3-cluster.ts'
import { administer, type Machine, RECOVERY_MS, type SoakCluster } from './soak-cluster.ts'

export interface Scene {
  readonly cluster: SoakCluster
  readonly random: Random
  /** All machines in random order. Half of the time the leader is moved to the front. */
  readonly machines: readonly [Machine, Machine, ...Machine[]]
  /** Resolves when the clients have had more writes acknowledged. */
  progress(): Promise<void>
  /** Counts the requests that were refused with 507. */
  refusals(): number
}

/**
 * Some faults outlast `--replace-after`, so that copies are made again elsewhere, and some do not.
 */
async function endure({ random, progress }: Scene): Promise<void> {
  await Promise.all([sleep(2000 + random.below(14_000)), progress()])
}

async function kill(scene: Scene): Promise<void> {
  const victims = scene.machines.slice(0, 2)
  await Promise.all(victims.map(({ node }) => node.kill()))
  await endure(scene)
  for (const victim of victims) scene.cluster.restart(victim)
}

/** The processes are frozen first, so that they never see their disks fail. */
async function cutPower(scene: Scene, victims: readonly Machine[]): Promise<void> {
  for (const { node } of victims) node.running.signal('SIGSTOP')
  for (const { disk } of victims) disk.cutPower()
  await Promise.all(victims.map(({ node }) => node.kill()))
  if (victims.length < scene.machines.length) await endure(scene)
  for (const { disk } of victims) disk.remount()
  for (const victim of victims) scene.cluster.restart(victim)
}

async function separate(scene: Scene, left: number, right: number): Promise<void> {
  const { cluster, machines } = scene
  const heal = cluster.separate(machines.slice(0, left), machines.slice(left, left + right))
  await endure(scene)
  heal()
}

async function fillOneDisk(scene: Scene): Promise<void> {
  const free = scene.machines[0].disk.fill(0)
  await endure(scene)
  free()
}

/** The logs still have room, but no chunk can get two copies. */
async function fillFourDisks({ machines, refusals, progress }: Scene): Promise<void> {
  const before = refusals()
  const frees = machines.slice(0, 4).map(({ disk }) => disk.fill(8e6))
  await eventually('uploads that are refused', () => refusals() >= before + 3, RECOVERY_MS)
  await progress()
  for (const free of frees) free()
}

async function flipBits({ machines: [{ node }], random }: Scene): Promise<void> {
  const paths = await eventually('chunk files', () => {
    const all = chunkFilesOf(node)
    return all.length > 0 && all
  })
  const flips = paths
    .filter((_, at) => at % 3 === 0)
    .flatMap((path) => flipBit(path, random.next()) ?? [])
  assert.notEqual(flips.length, 0)
  const areGone = (): boolean => flips.every((isStillFlipped) => !isStillFlipped())
  await eventually(`${flips.length} damaged files to be replaced or deleted`, areGone, RECOVERY_MS)
}

/** The operator removes the lost member, and then starts a new machine. */
async function replaceByHand(scene: Scene): Promise<void> {
  const [lost, other] = scene.machines
  await scene.cluster.destroy(lost)
  await scene.progress()
  let said = ''
  const isRemoved = (): Promise<boolean> =>
    administer(other, async (admin) => {
      if ((await admin.status()).members.some(({ name }) => name === lost.name))
        await admin.admin('members.remove', { id: lost.name })
      return true
    }).catch((error) => {
      said = `${error}`
      return false
    })
  await eventually(() => `the removal of ${lost.name}: ${said}`, isRemoved, RECOVERY_MS)
  scene.cluster.replace(lost)
}

/**
 * The new machine joins as a stand-by, and takes the lost one's place after `--replace-after`. The
 * lost one remains a stand-by that is out of reach.
 */
async function replaceByAutopilot({ cluster, machines: [lost] }: Scene): Promise<void> {
  await cluster.destroy(lost)
  cluster.replace(lost)
}

export const FAULTS: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  'two nodes are killed': kill,
  'two machines lose power': (scene) => cutPower(scene, scene.machines.slice(0, 2)),
  'all machines lose power': (scene) => cutPower(scene, scene.machines),
  'two machines are cut off from three': (scene) => separate(scene, 2, 3),
  'one machine is cut off from two of the others': (scene) => separate(scene, 1, 2),
  'one disk is full': fillOneDisk,
  'four disks have no room for chunks': fillFourDisks,
  'bits flip in a third of the chunks on one disk': flipBits,
  'a machine is lost, and the operator replaces it': replaceByHand,
  'a machine is lost, and the autopilot replaces it': replaceByAutopilot,
}
