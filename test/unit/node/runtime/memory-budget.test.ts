/** Which member's memory limits the state, and who may vote. n1 to n3 are the voters. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { decide } from '../../../../node/members/autopilot.ts'
import type { ConfigurationRecord } from '../../../../node/raft/types.ts'
import { MemoryBudget } from '../../../../node/runtime/memory-budget.ts'
import { stateRoomOf } from '../../../../options/memory.ts'
import { readSettings } from '../../../../options/settings.ts'

const MIB = 2 ** 20
const SMALL = [512, 512, 512]
const ROOM = stateRoomOf(512 * MIB)

/** A size is in MiB, and null for a member that reports none. */
function clusterOf(
  sizes: readonly (number | null)[],
  { settings = {}, notes = {} as Record<string, string>, catalogBytes = 0 } = {},
) {
  const ids = sizes.map((_, at) => at + 1)
  const members = ids.map((memberId) => ({
    memberId,
    name: `n${memberId}`,
    nodeKey: `k${memberId}`,
    storageId: `s${memberId}`,
    urls: [],
  }))
  const record = {
    configuration: { members, voters: ids.slice(0, 3), votersOutgoing: [], learners: ids.slice(3) },
    settings: { maxStateBytes: 2 ** 30, ...settings },
    access: { notes },
  } as unknown as ConfigurationRecord
  const reports = sizes.map((size, at) => ({
    memberId: at + 1,
    ...(size && { memoryBytes: size * MIB }),
  }))
  let nowMs = 0
  const budget = new MemoryBudget({
    record: () => record,
    reports: () => reports,
    catalogBytes: () => catalogBytes,
    nowMs: () => nowMs,
  })
  budget.refresh()
  /** Makes the leader's changes in `notes`, and returns the limit. Both sizes are in MiB. */
  const settle = (size: number, { day = 0 } = {}): number | null => {
    nowMs = day * 86_400_000
    for (const _ of ['sizes', 'limit']) {
      const change = budget.review(size * MIB)
      if (change !== null) notes[change.name] = change.text
    }
    assert.is(budget.review(size * MIB), null)
    const limit = budget.limit(size * MIB)
    return limit && Math.round(limit.bytesMax / MIB)
  }
  const changesAt = (stateBytes: number) =>
    decide({
      ...{ record, selfId: 1, busy: false, applicants: [] },
      sights: ids.map((memberId) => ({
        memberId,
        lag: 0,
        aliveMs: 9,
        silentMs: 0,
        reachable: true,
        storageLost: false,
      })),
      settings: {
        maxVoters: 5,
        replaceAfterMs: 9,
        admit: 'auto',
        patienceMs: 1,
        stableMs: 1,
        lagMax: 0,
      },
      memoryOf: (member) => (budget.isTooSmall(member, stateBytes) ? 'short' : 'enough'),
    }).decision?.changes ?? []
  return { budget, changesAt, settle }
}

test('the smallest voter sets the limit, and no learner or member of an earlier release', () => {
  const limit = clusterOf([null, 1024, 512, 256]).budget.limit(0)
  assert.equal([limit?.member.name, limit?.bytesMax], ['n3', ROOM])
})

test('an outgrown minority sets no limit, but an outgrown majority does', () => {
  const { budget } = clusterOf([8192, 2048, 512])
  assert.is(budget.limit(ROOM + MIB)?.member.name, 'n3')
  assert.is(budget.limit(2 * ROOM)?.member.name, 'n2')
  const { settle } = clusterOf([8192, 512, 512])
  assert.equal([settle(0), settle(240)], [120, 120])
})

test('the note keeps the limit without reports, and large machines write none', () => {
  const notes = {}
  clusterOf([8192, 8192, 512], { notes }).settle(0)
  const { budget } = clusterOf([8192, null, null], { notes })
  assert.equal([budget.limit(0)?.bytesMax, budget.review(0)], [ROOM, null])
  clusterOf([8192, 8192, 8192], { notes }).settle(0)
  assert.equal(Object.values(notes), ['', ''])
})

test('a limit begins above a state that is beyond the room, at it or just below it', () => {
  const limits = [90, 116, 120, 128, 200].map((size) => clusterOf(SMALL).settle(size))
  assert.equal(limits, [120, 145, 150, 160, 232])
  assert.is(clusterOf([1024, 1024, 1024]).settle(400), 432)
  assert.is(clusterOf(SMALL).budget.limit(128 * MIB)?.bytesMax, 160 * MIB, 'before it is noted')
})

test('a state of small files keeps room for uploads, which end at three quarters', () => {
  assert.is(clusterOf(SMALL, { catalogBytes: 150 * MIB }).settle(150), 232)
})

test('neither a new leader nor memory that wavers raises the limit', () => {
  const notes = {}
  assert.is(clusterOf(SMALL, { notes }).settle(128), 160)
  for (const sizes of [SMALL, [512, null, null], [510, 511, 512], [520, 520, 520], SMALL])
    assert.is(clusterOf(sizes, { notes }).settle(161), 160)
})

test('one small voter is not outgrown by what its limit admits', () => {
  const { settle } = clusterOf([8192, 8192, 512])
  assert.equal([settle(120), settle(150)], [150, 150])
})

test('the limit begins anew with auto, and after a restore on smaller machines', () => {
  const notes = {}
  assert.is(clusterOf([1024, 1024, 1024], { notes }).settle(0), 333)
  assert.is(clusterOf([512], { notes }).settle(124), 155)
  assert.is(clusterOf(SMALL, { notes, settings: { maxStateBytes: 2 ** 28 } }).settle(124), null)
  assert.is(clusterOf(SMALL, { notes }).settle(180), 212)
})

test('the limit returns to the room when the state has fitted for eight days', () => {
  const { settle } = clusterOf(SMALL)
  const sizeOnDay = { 0: 128, 1: 0, 7: 128, 20: 110, 27: 50, 29: 50, 30: 120 }
  assert.equal(
    Object.entries(sizeOnDay).map(([day, size]) => settle(size, { day: Number(day) })),
    [160, 160, 160, 160, 160, 120, 120],
  )
})

test('a chosen max-state wins, even the default value, until it is auto', () => {
  const limits = ['900MiB', '1GiB', 'auto'].map((size) => {
    const settings = readSettings({ 'max-state': size }, {})
    return clusterOf([512, 512, 512], { settings }).budget.limit(0)?.bytesMax
  })
  assert.equal(limits, [undefined, undefined, ROOM])
})

test('a larger history takes from the room', () => {
  const { budget } = clusterOf([512, 512, 512], { settings: { historyBytes: 48 * MIB } })
  assert.is(budget.limit(0)?.bytesMax, ROOM - 32 * MIB)
})

test('a learner gets a vote only if the state fits, or the voters are no larger', () => {
  const { changesAt } = clusterOf([8192, 8192, 8192, 512, 512])
  assert.equal([changesAt(ROOM).length, changesAt(ROOM + 1).length], [2, 0])
  assert.is(clusterOf([512, 512, 512, 510, 510]).changesAt(ROOM).length, 2)
})

test('an outgrown voter passes its vote to a stand-by', () => {
  const { changesAt } = clusterOf([8192, 8192, 512, 8192])
  assert.equal(changesAt(ROOM), [])
  assert.equal(changesAt(2 * ROOM), [{ type: 'replace', memberId: 3, with: 4, keep: true }])
})

test.run()
