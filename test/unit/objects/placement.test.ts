/** Which members hold a chunk, by their zones, capacities and conditions. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  chunkName,
  type MemberRecord,
  type StoreRecord,
} from '../../../node/state/catalog/records.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { Layout } from '../../../objects/chunks/placement.ts'
import { dataThatFits } from '../../../objects/chunks/ranking.ts'

const dice = new Dice(1)
const CHUNKS = Array.from({ length: 3000 }, () => ({
  name: chunkName(dice.hex(24), dice.below(9)),
  size: 1,
  crc: 0,
  version: 0,
  holders: [] as number[],
}))
const [CHUNK] = CHUNKS as [(typeof CHUNKS)[number]]

function layoutOf(records: readonly MemberRecord[], marks: Partial<StoreRecord> = {}): Layout {
  const members = records.map((one, at) => ({ ...one, memberId: at + 1, isReachable: true }))
  return new Layout(1, members, {
    id: 'a',
    isHeld: false,
    isWeighted: true,
    away: [],
    full: [],
    leaving: [],
    ...marks,
  })
}
const sized = (...sizes: number[]) => sizes.map((diskBytes) => ({ diskBytes }))
const zoned = (zones: string) => [...zones].map((zone) => ({ zone: zone.trim() }))
const allTargets = (layout: Layout) => CHUNKS.map((chunk) => layout.targetsOf(chunk))

/**
 * Returns the share of the possible data that the disks take before a chunk lacks its third copy.
 */
function filled(units: readonly number[]): number {
  const left = units.map((one) => (one * CHUNKS.length) / dataThatFits(units, 3))
  const full: number[] = []
  const layout = layoutOf(sized(...units), { full })
  const fitting = CHUNKS.filter((chunk) => {
    const targets = layout.targetsOf(chunk)
    for (const one of targets) if (--(left[one - 1] as number) <= 0) full.push(one)
    return targets.length === 3
  })
  return fitting.length / CHUNKS.length
}

test('unequal disks take nearly all that fits in three copies', () => {
  assert.equal(
    [dataThatFits([12, 12, 4, 4, 4], 3), dataThatFits([100, 2, 2, 2], 3), dataThatFits([5, 5], 3)],
    [12, 3, 0],
  )
  assert.is(filled([12, 12, 4, 4, 4]), 1)
  for (let round = 0; round < 30; round++) {
    const units = Array.from({ length: dice.between(4, 8) }, () => dice.between(1, 20))
    assert.ok(filled(units) > 0.94, `${units}: ${filled(units)}`)
  }
})

test('equal disks, and any disks of an upgraded store, keep the unweighted placement', () => {
  assert.equal(
    allTargets(layoutOf(sized(7, 7, 7, 7, 7))),
    allTargets(layoutOf(sized(12, 12, 4, 4, 4), { isWeighted: false })),
  )
})

test('a new member moves little more than its own share', () => {
  const before = allTargets(layoutOf(sized(8, 8, 4, 4, 4)))
  const moved = allTargets(layoutOf(sized(8, 8, 4, 4, 4, 4))).flatMap((targets, at) =>
    targets.filter((one) => !before[at]?.includes(one)),
  )
  assert.ok(moved.length < 1.2 * moved.filter((one) => one === 6).length)
})

test('each chunk is in as many zones as possible, and no zone is no further zone', () => {
  for (const [zones, count] of Object.entries({
    aaabb: 2,
    aaaab: 2,
    aabbc: 3,
    abcde: 3,
    'ab   ': 2,
  })) {
    const layout = layoutOf(zoned(zones))
    assert.equal(
      [
        ...new Set(
          allTargets(layout).map(
            (targets) => `${targets.length} in ${layout.zonesOf(targets).size}`,
          ),
        ),
      ],
      [`3 in ${count}`],
    )
  }
})

test('an absent member keeps its place until it is gone, or a chunk is down to one copy', () => {
  const five = sized(1, 1, 1, 1, 1)
  const holders = layoutOf(five).targetsOf(CHUNK)
  const fetching = (layout: Layout) =>
    layout.targetsOf({ ...CHUNK, holders }).filter((one) => !holders.includes(one)).length
  assert.is(fetching(layoutOf(five, { away: holders.slice(0, 1) })), 0)
  assert.is(fetching(layoutOf(five, { away: holders.slice(0, 2) })), 2)
  for (const record of [{ isGone: true }, { fault: 'EIO' }, { capacity: 0 }, { isDraining: true }])
    assert.is(fetching(layoutOf(five.map((one, at) => (at + 1 === holders[0] ? record : one)))), 1)
})

test('a draining member keeps a copy that the count or the second zone needs', () => {
  const givesUp = (zones: string, holders: number[], full: number[] = []) => {
    const layout = layoutOf(
      zoned(zones).map((one, at) => ({ ...one, isDraining: at === 0 })),
      { full },
    )
    return layout.isSurplus({ ...CHUNK, holders }, layout.targetsOf({ ...CHUNK, holders }))
  }
  assert.equal(
    [
      givesUp('aaaa', [1, 2, 3, 4]),
      givesUp('aaaa', [1, 2, 3]),
      givesUp('aaa', [1, 2, 3]),
      givesUp('baaab', [1, 2, 3, 4], [5]),
    ],
    [true, false, false, false],
  )
})

test.run()
