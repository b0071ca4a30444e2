// timeout: 300 s
/** The object store under every kind of trouble, with fixed seeds. cli.ts runs fresh ones. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { rounds } from '../../support/short-run.ts'
import { story } from '../../support/story.ts'
import { objectMarks } from './object-marks.ts'
import { type ObjectResult, runObjectWorld, TROUBLE_NAMES } from './object-world.ts'

const RUNS: readonly { seed: number; troubles: string[] }[] = [
  { seed: 1, troubles: ['stale reads', 'power cut', 'flipped bits'] },
  { seed: 2, troubles: ['late writes', 'new member'] },
  { seed: 3, troubles: ['kill', 'partition', 'slow disk', 'restore'] },
  { seed: 4, troubles: ['kill of the leader', 'freeze', 'lagging replica', 'removal'] },
  {
    seed: 5,
    troubles: ['power cut of all', 'cut of one link', 'full disk', 'new member with late writes'],
  },
  { seed: 6, troubles: ['flipped bits beside a stopped member', 'removal of a stopped member'] },
  { seed: 7, troubles: ['two removals'] },
  { seed: 8, troubles: ['two removals during an upload'] },
  { seed: 10, troubles: ['flipped bits beside a stopped member'] },
  { seed: 10, troubles: ['partition', 'flipped bits', 'kill'] },
  { seed: 1, troubles: ['partition', 'flipped bits', 'kill'] },
  { seed: 18, troubles: ['partition', 'flipped bits', 'kill'] },
  { seed: 1, troubles: ['uploads of an app', 'partition'] },
  { seed: 1, troubles: ['zones', 'dead disk', 'hung disk', 'uploads to two zones'] },
  { seed: 1, troubles: ['zones', 'uploads to two zones'] },
  { seed: 5, troubles: ['hung disk', 'slow disk'] },
  { seed: 2, troubles: ['zones', 'read-only disk', 'unmounted disk', 'change of layout'] },
  { seed: 5, troubles: ['zones', 'new member', 'drain', 'replaced disk'] },
  { seed: 6, troubles: ['zones', 'new member', 'drain', 'replaced disk'] },
  { seed: 1, troubles: ['restore points', 'backups', 'flipped bits'] },
  { seed: 2, troubles: ['restore points', 'backups', 'kill of the leader', 'removal', 'restore'] },
  { seed: 3, troubles: ['restore points', 'backups', 'wrong clocks', 'full disk'] },
  { seed: 16, troubles: ['zones', 'power cut of a zone', 'drain'] },
  { seed: 1, troubles: ['racing moves', 'late writes'] },
  { seed: 1, troubles: ['slow writes'] },
  { seed: 3, troubles: ['slow writes'] },
  { seed: 2, troubles: ['slow writes', 'kill of the leader', 'freeze', 'wrong clocks'] },
  { seed: 1, troubles: ['growth'] },
  { seed: 6, troubles: ['growth'] },
  { seed: 8, troubles: ['growth'] },
  { seed: 3, troubles: ['stale reads'] },
]
const COUNT = rounds('runs of the object store', { short: 1, long: RUNS.length })
const IS_WHOLE = COUNT === RUNS.length
const reached = new Set<string>()
const step = story(test)

async function run({ seed, troubles }: (typeof RUNS)[number]): Promise<ObjectResult> {
  const result = await runObjectWorld(seed, { troubles, faultPhaseMs: IS_WHOLE ? 10_000 : 0 })
  if (result.failure !== null) throw result.failure
  for (const what of [...result.counts.keys(), ...result.marks.keys()]) reached.add(what)
  return result
}

for (const one of RUNS.slice(0, COUNT)) {
  step(one.troubles.join(', '), async () => {
    const { counts } = await run(one)
    for (const what of ['healed', 'a history is linearizable', 'a file is collected'])
      assert.ok(counts.has(what), what)
  })
}

test('the runs cover every trouble', () => {
  const covered = new Set(RUNS.flatMap(({ troubles }) => troubles))
  assert.equal([...covered].sort(), TROUBLE_NAMES.toSorted())
})

test('each mark stands in one place, as `part: event`', () => {
  const names = objectMarks()
  assert.ok(names.length > 10)
  assert.equal(names, [...new Set(names)])
  for (const name of names) assert.match(name, /^[a-z][a-z ]*: .+/)
})

if (IS_WHOLE) {
  step('the runs reach every mark outside the catalog', () => {
    assert.equal(
      objectMarks().filter((name) => !reached.has(name)),
      [],
    )
  })

  step('the runs reach the situations that the checks are about', () => {
    const wanted = [
      ...[
        'put of several chunks',
        'multipart upload',
        'copy',
        'move',
        'a condition fails',
        'a download outlives its object',
      ],
      ...[
        'a write is applied after its timeout',
        'a slow write at a lagging node is stored',
        'a slow write is acknowledged beside a later one',
        'an abandoned write is refused',
        'a node sees the caller of a write go',
        'concurrent writes all succeed',
        'a stale read leaves uncommitted entries out',
        'a stale read follows a restart',
        'a surplus copy is given up',
        'a copy is damaged',
        'a member is removed',
        'a backup is restored',
        'an app has written',
        'a failed disk is reported',
        'a replaced disk is accepted',
        'a member is drained',
        'a laptop joins with --away',
        'a laptop is marked later',
        'a cluster has grown and shrunk',
        'a deleted object is revived',
        'a point shares segments',
        'a backup has held its chunks',
        'an upload has reached two zones',
        'the loss of a zone is called safe',
        'the loss of a zone is called unsafe',
      ],
    ]
    assert.equal(
      wanted.filter((what) => !reached.has(what)),
      [],
    )
  })

  test('a seed decides the whole run', async () => {
    const one = { seed: 9, troubles: ['kill', 'late writes'] }
    assert.is((await run(one)).hash, (await run(one)).hash)
  })
}

test.run()
