/**
 * One seeded run of the object store on replicated nodes. In the fault phase requests and faults
 * overlap. In the recovery phase every chunk must get its wanted copies, everything else must be
 * collected, and every object must be whole. Some runs then restore an older backup.
 */
import { listenToMarks } from '../../../base/pure/marks.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { Timeline } from '../../../node/testing/timeline.ts'
import { propose } from '../../../objects/host.ts'
import { VirtualGlobals } from '../apps/virtual-globals.ts'
import type { BusyWorld } from '../busy-cluster.ts'
import { SimFailure } from '../failure.ts'
import { RollingHash } from '../rolling-hash.ts'
import { readWhileCutOff } from './cut-off.ts'
import { growAndShrink } from './growth.ts'
import { faultPhase, recoveryPhase, serve, TROUBLES, unready } from './phases.ts'
import { POINT_TROUBLES } from './point-troubles.ts'
import { restoreOlderBackup } from './restore.ts'
import { Site } from './site.ts'
import { Workload } from './workload.ts'

const RESTORE = 'restore'
/** This is no fault: the members start with zones. */
const ZONES = 'zones'
/** The cluster begins with one member, and growth.ts chooses the faults. */
const GROWTH = 'growth'
/** This comes before the other faults, because its checks must know what the member has heard. */
const CUT_OFF = 'stale reads'
export const TROUBLE_NAMES = [...Object.keys(TROUBLES), RESTORE, ZONES, GROWTH, CUT_OFF]

const FAULT_PHASE_MS = 30_000
const HELD_MS = 8000

export interface ObjectResult {
  readonly failure: SimFailure | null
  readonly counts: ReadonlyMap<string, number>
  /** How often the run has passed each `mark` of the production code. */
  readonly marks: ReadonlyMap<string, number>
  /** Two runs that differ in any event have different hashes. */
  readonly hash: string
}

export interface Plan {
  /**
   * Names from TROUBLE_NAMES. By default the seed chooses a few, so that these meet each other
   * often.
   */
  readonly troubles?: readonly string[] | undefined
  readonly faultPhaseMs?: number
  /** It gets the story of the run, line by line. */
  readonly trace?: ((line: string) => void) | undefined
}

export function runObjectWorld(seed: number, plan: Plan = {}): Promise<ObjectResult> {
  const story = (world: BusyWorld): Promise<void> => {
    const { troubles = drawTroubles(world.dice), faultPhaseMs = FAULT_PHASE_MS } = plan
    const kind = { hasZones: troubles.includes(ZONES), isAlone: troubles.includes(GROWTH) }
    return live(new Site(world, kind), troubles, faultPhaseMs)
  }
  return runInWorld(seed, story, plan.trace)
}

/** Runs a story in virtual time, and returns its first failure. */
export async function runInWorld(
  seed: number,
  story: (world: BusyWorld) => Promise<void>,
  trace?: Plan['trace'],
): Promise<ObjectResult> {
  const timeline = new Timeline()
  const dice = new Dice(seed)
  const hash = new RollingHash()
  const counts = new Map<string, number>()
  let failure: SimFailure | null = null
  const failed = (error: unknown): void => {
    failure ??=
      error instanceof SimFailure
        ? error
        : new SimFailure('crash', 'exception', (error as Error).stack ?? `${error}`)
  }
  const globals = new VirtualGlobals(dice, failed)
  const until = async (atUs: number): Promise<void> => {
    do {
      if (globals.isStirred) await globals.settle()
      timeline.runUntil(atUs, () => globals.isStirred || failure !== null)
    } while (globals.isStirred && failure === null)
    if (failure !== null) throw failure
  }
  const count = (what: string): void => {
    counts.set(what, (counts.get(what) ?? 0) + 1)
    hash.add(timeline.nowUs, what.length)
  }
  const tell = (text: () => string): void => trace?.(`${timeline.nowMs.toFixed(1)} ${text()}`)
  const marks = new Map<string, number>()
  listenToMarks((name) => marks.set(name, (marks.get(name) ?? 0) + 1))
  globals.install()
  try {
    const hasFailed = (): boolean => failure !== null
    await story({ timeline, dice, globals, until, failed, count, tell, hasFailed })
  } catch (error) {
    failed(error)
  }
  await globals.settle()
  globals.remove()
  listenToMarks(null)
  return { failure, counts, marks, hash: hash.hex() }
}

async function live(site: Site, troubles: readonly string[], faultPhaseMs: number): Promise<void> {
  const { oracle } = site
  const workload = new Workload(site)
  await site.expect('founding', 60_000, () => unready(site))
  workload.createBucket()
  await site.expect('requests', 10_000, () => site.unfinished)
  if (troubles.includes(CUT_OFF)) await readWhileCutOff(site, workload)
  if (troubles.includes(GROWTH)) await growAndShrink(site, workload)
  else await faultPhase(site, workload, { troubles, faultPhaseMs })
  await recoveryPhase(site, workload)
  if (troubles.includes(RESTORE)) {
    await restoreOlderBackup(site, workload)
    await site.expect('restore', 60_000, () => unready(site))
    workload.hasFaults = true
    await serve(site, workload, HELD_MS)
    workload.hasFaults = false
    oracle.isHeld = false
    workload.start('resumption', ({ host }) => propose(host, { type: 'resumeCollection' }))
    await recoveryPhase(site, workload)
  }
  const points = oracle.catalog?.points() ?? []
  for (const { blob: point } of points)
    workload.start('removal of a point', ({ host }) =>
      propose(host, { type: 'removePoint', point }),
    )
  if (points.length > 0) await recoveryPhase(site, workload)
  workload.checkHistory()
}

function drawTroubles(dice: Dice): string[] {
  const some = dice.shuffle(Object.keys(TROUBLES)).slice(0, dice.between(2, 7))
  if (dice.below(2) === 0) some.push(ZONES)
  if (dice.below(3) === 0) some.push(...Object.keys(POINT_TROUBLES))
  if (dice.below(4) === 0) some.push(CUT_OFF)
  if (dice.below(8) === 0) return [GROWTH]
  return dice.below(3) === 0 ? [...some, RESTORE] : some
}
