/** Which member's memory limits the state, and who may vote. n1 to n3 are the voters. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { decide } from '../../../../node/members/autopilot.ts'
import type { ConfigurationRecord } from '../../../../node/raft/types.ts'
import { MemoryBudget } from '../../../../node/runtime/memory-budget.ts'
import { stateRoomOf } from '../../../../options/memory.ts'
import { readSettings } from '../../../../options/settings.ts'

const MIB = 2 ** 20
const ROOM = stateRoomOf(512 * MIB)

/** A size is in MiB, and null for a member that reports none. */
function clusterOf(sizes: readonly (number | null)[], { settings = {}, notes = {} } = {}) {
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
    featureLevel: 4,
    access: { notes },
  } as unknown as ConfigurationRecord
  const reports = sizes.map((size, at) => ({
    memberId: at + 1,
    ...(size && { memoryBytes: size * MIB }),
  }))
  const budget = new MemoryBudget({ record: () => record, reports: () => reports })
  budget.refresh()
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
  return { budget, changesAt }
}

test('the smallest voter sets the limit, and no learner or member of an earlier release', () => {
  const limit = clusterOf([null, 1024, 512, 256]).budget.limit(0)
  assert.equal([limit?.member.name, limit?.bytesMax], ['n3', ROOM])
})

test('an outgrown minority sets no limit, but an outgrown majority does', () => {
  const { budget } = clusterOf([8192, 2048, 512])
  assert.is(budget.limit(ROOM + MIB)?.member.name, 'n3')
  assert.is(budget.limit(2 * ROOM)?.member.name, 'n2')
  assert.is(clusterOf([8192, 512, 512]).budget.limit(2 * ROOM)?.bytesMax, ROOM)
})

test('the note keeps the limit without reports, and large machines write none', () => {
  const notes = { memory: clusterOf([8192, 8192, 512]).budget.noteChange()?.text }
  const { budget } = clusterOf([8192, null, null], { notes })
  assert.equal([budget.limit(0)?.bytesMax, budget.noteChange()], [ROOM, null])
  assert.is(clusterOf([8192, 8192, 8192], { notes }).budget.noteChange()?.text, '')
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
