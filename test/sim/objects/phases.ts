/** The phases of a run: requests under faults, and the wait until the cluster has healed. */
import { pause } from '../apps/app-context.ts'
import { unspread } from './claims.ts'
import { DISK_TROUBLES } from './disk-troubles.ts'
import { POINT_TROUBLES } from './point-troubles.ts'
import type { Site } from './site.ts'
import { writeSlowly } from './slow-writes.ts'
import { TROUBLES as CLUSTER_TROUBLES, start } from './troubles.ts'
import type { Workload } from './workload.ts'

export const TROUBLES = {
  ...CLUSTER_TROUBLES,
  ...DISK_TROUBLES,
  ...POINT_TROUBLES,
  'slow writes': writeSlowly,
  async 'racing moves'(_site: Site, _victim: unknown, workload: Workload): Promise<void> {
    for (let count = 0; count < 20; count++, await pause(300)) workload.startMove()
  },
}
/**
 * A member call gives up after 120 s, a failed removal keeps its mark for 60 s, and repair tries
 * again after at most 30 s.
 */
const HEAL_MS_MAX = 300_000
/** Once all members and disks are back, a chunk that is needed waits at most for one such retry. */
const REPAIR_MS_MAX = 45_000

export async function faultPhase(
  site: Site,
  workload: Workload,
  {
    troubles,
    faultPhaseMs,
  }: { readonly troubles: readonly string[]; readonly faultPhaseMs: number },
): Promise<void> {
  const { dice, tell, count, timeline } = site.world
  const kinds = dice.shuffle(Object.entries(TROUBLES).filter(([name]) => troubles.includes(name)))
  let running = 0
  workload.hasFaults = true
  const endMs = timeline.nowMs + faultPhaseMs
  // Each kind comes once, and then chance decides.
  for (let at = 0; at < kinds.length || (kinds.length > 0 && timeline.nowMs < endMs); at++) {
    await serve(site, workload, dice.between(500, 6000))
    if (site.world.hasFailed()) return
    const [name, trouble] = kinds[at] ?? dice.pick(kinds)
    const victim = dice.pick(site.servers)
    tell(() => `TROUBLE ${name}, ${victim.name}`)
    count(`trouble: ${name}`)
    running++
    site.troubles++
    site.director.after(0, async () => {
      await trouble(site, victim, workload)
      running--
    })
  }
  await serve(site, workload, 4000)
  await site.expect('troubles', HEAL_MS_MAX, () =>
    running === 0 ? null : 'a trouble does not end',
  )
  tell(() => 'RECOVERY')
  start(site, site.servers)
  await site.expect('requests', HEAL_MS_MAX, () => site.unfinished)
  workload.hasFaults = false
}

export async function recoveryPhase(site: Site, workload: Workload): Promise<void> {
  await site.expect('healing', HEAL_MS_MAX, () => unready(site) ?? site.oracle.stillLeaving)
  await site.expect('repair', REPAIR_MS_MAX, () => site.oracle.underReplicated)
  await site.expect(
    'healing',
    HEAL_MS_MAX,
    () => unready(site) ?? site.unfinished ?? site.oracle.unsettled ?? unspread(site),
  )
  workload.readAll()
  await site.expect('requests', 30_000, () => site.unfinished)
  site.world.count('healed')
}

export async function serve(site: Site, workload: Workload, ms: number): Promise<void> {
  const { dice, timeline, hasFailed } = site.world
  // After a failure no time passes any more.
  for (const endMs = timeline.nowMs + ms; timeline.nowMs < endMs && !hasFailed();) {
    for (let left = dice.between(1, 3); left > 0; left--) workload.startAny()
    await site.wait(dice.between(1, 800))
  }
}

/** Returns why the machines are not one cluster with all its links, or null. */
export function unready({ servers, oracle }: Site): string | null {
  for (const { name, node } of servers) {
    const members = node?.host.view().members ?? []
    if (!node?.process.runtime?.readiness().ready || oracle.idOf(name) === 0)
      return `${name} is not ready`
    if (members.filter(({ isReachable }) => isReachable).length !== servers.length)
      return `${name} lacks a link`
  }
  return null
}
