/**
 * A cluster grows from one member to three voters and a laptop, and shrinks to one again. Each
 * change happens under faults. Between them, a machine that the cluster can spare fails, and no
 * request at the others may.
 */
import { diagnose } from '../../../diagnosis/diagnosis.ts'
import { setLayout } from '../../../objects/native/layout-requests.ts'
import { wrong } from '../failure.ts'
import { FAST_MS } from './chunk-disk.ts'
import { statusOf } from './claims.ts'
import { faultPhase, recoveryPhase, serve } from './phases.ts'
import type { Server, Site } from './site.ts'
import { remove, requestChange, start } from './troubles.ts'
import { ROOT, type Workload } from './workload.ts'

/** None of these damages a copy, because the only one may be hit. */
const FAULTS = [
  ...['kill', 'power cut', 'power cut of all', 'kill of the leader', 'freeze', 'partition'],
  ...['slow disk', 'full disk', 'late writes', 'uploads of an app', 'restore points'],
]
const ATTEMPTS_MAX = 20

export async function growAndShrink(site: Site, workload: Workload): Promise<void> {
  const { oracle } = site
  const { dice, count } = site.world

  /** Repeats `act` until `isDone`, first under faults, and expects this many voters then. */
  const change = async (voters: number, act = () => {}, isDone = () => true): Promise<void> => {
    site.director.after(dice.between(0, 6000), act)
    await faultPhase(site, workload, {
      troubles: dice.shuffle([...FAULTS]).slice(0, 2),
      faultPhaseMs: 0,
    })
    for (let attempt = 0; !isDone(); attempt++) {
      if (attempt === ATTEMPTS_MAX) wrong('growth', 'a healed cluster refuses a change of members')
      site.director.after(0, act)
      await site.wait(12_000)
    }
    await site.expect('growth', 60_000, () =>
      oracle.voters.length === voters ? null : `the voters are ${oracle.voters}, and not ${voters}`,
    )
    await recoveryPhase(site, workload)
    oracle.fewestVoters = voters
  }

  const spare = async (
    victim: Server,
    fail: () => unknown,
    meanwhile = () => {},
  ): Promise<void> => {
    workload.excused = victim.name
    await fail()
    await serve(site, workload, 6000)
    await site.expect('requests', 120_000, () => site.unfinished)
    meanwhile()
    Object.assign(victim.disk, { isFull: false, slowestMs: FAST_MS })
    start(site, [victim])
    workload.excused = null
    await recoveryPhase(site, workload)
  }

  const first = site.servers[0] as Server
  await change(1)

  const second = site.add()
  await change(1)
  await spare(second, () => Object.assign(second.disk, { isFull: true }))
  await spare(second, () => Object.assign(second.disk, { slowestMs: 3000 }))
  await spare(second, async () => {
    // What is acknowledged while only the stand-by has room must be readable without it.
    first.disk.isFull = workload.hasFaults = true
    await serve(site, workload, 6000)
    site.kill(second, 'powerCut')
    first.disk.isFull = workload.hasFaults = false
    workload.readAll()
  })

  const away = dice.below(2) === 0
  const laptop = site.add({ away })
  count(away ? 'a laptop joins with --away' : 'a laptop is marked later')
  await change(away ? 1 : 3)
  if (away && laptop.disk.copies.length > 0) wrong('away', 'a laptop has got copies')
  if (!away) {
    const mark = (): void => {
      for (const node of dice.shuffle(site.nodes).slice(0, 1))
        node.launch('mark', () =>
          requestChange(node, { verb: 'away', id: laptop.name }).catch(() => {}),
        )
    }
    await change(1, mark, () => oracle.members.some(({ isOftenAway }) => isOftenAway))
  }
  await spare(
    laptop,
    () => site.kill(laptop, 'powerCut'),
    () => {
      for (const status of site.nodes.flatMap((node) => statusOf(site, node) ?? [])) {
        const found = diagnose(status).findings.find(({ severity }) => severity !== 'notice')
        if (found !== undefined) wrong('away', `without the laptop: ${found.problem}`)
      }
    },
  )

  const third = site.add()
  await change(3)
  await spare(first, async () => {
    site.kill(first, 'powerCut')
    await site.wait(8000)
  })

  // Only two of the three voters store files, and each is off in turn.
  const setCapacity = async (capacity: 0 | 'disk'): Promise<void> => {
    const ids = [oracle.idOf(third.name)]
    workload.start('layout', ({ store }) => setLayout(store, ROOT, ids, { capacity }))
    await site.expect('requests', 30_000, () => site.unfinished)
  }
  await setCapacity(0)
  oracle.fewestVoters = 1
  for (const holder of [first, second]) {
    await spare(holder, async () => {
      site.kill(holder, 'powerCut')
      await site.wait(8000)
    })
  }
  await setCapacity('disk')
  await change(3)

  // With `oneVoter`, the newer of the two that stay becomes the stand-by, and goes next.
  const oneVoter = !away
  let voters = 3
  const victims = oneVoter ? [third, second] : dice.shuffle([first, second, third]).slice(1)
  for (const victim of dice.below(2) === 0 ? [laptop, ...victims] : [...victims, laptop]) {
    if (victim !== laptop) voters = oneVoter ? 1 : voters - 1
    // Under faults the older one may have been out of reach, and become the stand-by.
    const isSoleVoter = `${oracle.voters}` === `${oracle.idOf(victim.name)}`
    const leaving = isSoleVoter ? first : victim
    await change(
      voters,
      () => remove(site, [leaving], oneVoter),
      () => oracle.idOf(leaving.name) === 0,
    )
  }
  count('a cluster has grown and shrunk')
}
