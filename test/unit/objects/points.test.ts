/**
 * Restore points in the catalog, against a model that lists the blobs of each, and their expiry.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Change, decodeOutcomes, encodeChange } from '../../../node/state/catalog/changes.ts'
import { blobOf, KEYS } from '../../../node/state/catalog/records.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { refuseIfNeverFits } from '../../../objects/admission.ts'
import type { MemberRoom } from '../../../objects/chunks/own-copies.ts'
import { PointKeeper } from '../../../objects/points/keeper.ts'
import { storedPoints } from '../../../objects/points/taking.ts'
import { SEED } from '../../support/seed.ts'
import { FakeHost } from './fake-host.ts'
import { beginBlob, createBucket, deleteFile, putFile } from './point-changes.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const OBJECT = {
  bucket: 'bucket',
  condition: {},
  attributes: { headers: [] },
  content: { size: 1, etag: '', modifiedMs: 0 },
}

function start() {
  const host = new FakeHost()
  createBucket(host)
  const newBlob = () => beginBlob(host)
  const take = (reason = '') => {
    const blob = newBlob()
    host.change({ type: 'beginPoint', point: blob.id })
    host.change({ type: 'renewPoint', point: blob.id, isTaken: true })
    host.change({
      type: 'storePoint',
      blob,
      summary: { atMs: host.wallMs, reason, objects: 0, size: 1, fingerprint: '' },
    })
    return blob.id
  }
  const rooms = new Map<number, MemberRoom>()
  const copies = { roomOn: async (member: number) => rooms.get(member) ?? null }
  let keeper = new PointKeeper(host, copies)
  const restart = () => {
    keeper = new PointKeeper(host, copies)
  }
  const idsAfter = async (ms: number) => {
    await host.run(ms)
    await Promise.all([keeper.run(), host.run(1)])
    return storedPoints(host.catalog).map(({ id }) => id)
  }
  return { host, newBlob, take, idsAfter, rooms, restart }
}

for (const revives of [false, true]) {
  test(`a blob stays while an object or a point names it, ${revives ? 'also after it is revived' : 'and no longer'}`, () => {
    const { host, newBlob, take } = start()
    const dice = new Dice(SEED)
    const objects = new Map<string, string>()
    const points = new Map<string, string[]>()
    const made = [host.randomId()]
    const outcomeOf = (change: Change) =>
      decodeOutcomes(host.machine.apply(encodeChange(change)))[0]
    const left = () => {
      host.change({ type: 'releaseKept', blobs: made })
      host.change({ type: 'freeBlobs', blobs: host.catalog.garbage('', 1000) })
      return host.catalog.chunks('', '', 1000).map(({ name }) => blobOf(name))
    }
    for (let step = 0; step < 600; step++) {
      const key = `${dice.below(5)}`
      const kind = dice.below(revives ? 7 : 5)
      if (kind <= 1) {
        const blob = newBlob()
        host.change({ type: 'putBlob', ...OBJECT, key, blob })
        objects.set(key, blob.id)
        made.push(blob.id)
      } else if (kind === 2) {
        host.change({ type: 'delete', bucket: 'bucket', objects: [{ key, condition: {} }] })
        objects.delete(key)
      } else if (kind === 3 || points.size === 0) points.set(take(), [...objects.values()])
      else if (kind === 4) {
        const point = dice.pick([...points.keys()])
        host.change({ type: 'removePoint', point })
        points.delete(point)
      } else {
        const blob = dice.pick([...made.slice(-20), ...points.keys()])
        const isThere = left().includes(blob) && !points.has(blob)
        assert.is(
          outcomeOf({ type: 'revive', ...OBJECT, key, extents: [{ blob, size: 1 }] }),
          isThere ? 'done' : 'outdated',
        )
        if (isThere) objects.set(key, blob)
      }
      const named = new Set([...objects.values(), ...[...points].flat(2)])
      // A revived blob counts as alive between its two lives.
      assert.equal(
        left().filter((one) => !revives || named.has(one)),
        [...named].sort(),
      )
    }
    for (const point of points.keys()) host.change({ type: 'removePoint', point })
    assert.equal(
      [left(), host.catalog.has(KEYS.keptUsage)],
      [[...new Set(objects.values())].sort(), false],
    )
  })
}

test('the schedule keeps its periods, also when the clock jumps ten years', async () => {
  const { host, take, idsAfter } = start()
  host.limits = { ...host.limits, restorePoints: '1h:2h,1d:3d' }
  for (; host.wallMs < 96 * HOUR_MS; host.wallMs += HOUR_MS) take()
  take('on request')
  assert.equal(await idsAfter(0), [48, 72, 95, 96, 97])
  host.wallMs += 87_600 * HOUR_MS
  assert.equal(await idsAfter(0), [48, 72, 95, 96, 97])
})

test('a point in use outlasts its time, and an abandoned backup expires', async () => {
  const { host, take, idsAfter } = start()
  const point = take('on request')
  await idsAfter(0)
  await host.run(8 * DAY_MS)
  host.change({ type: 'renewPoint', point, isTaken: false })
  host.change({ type: 'beginPoint', point: host.randomId() })
  assert.equal(
    [await idsAfter(0), await idsAfter(590_000), host.catalog.points().length],
    [[1], [1], 2],
  )
  assert.equal([await idsAfter(10_000), host.catalog.points()], [[], []])
})

test('a requested point stays for a week of running time, whatever the wall clock says', async () => {
  const { host, take, idsAfter, restart } = start()
  take('on request')
  host.wallMs += 8 * DAY_MS
  take('while the clock is ahead')
  assert.equal(await idsAfter(8000), [1, 2])
  for (let day = 1; day <= 7; day++) {
    host.cluster = { ...host.cluster, isLeader: day % 2 === 1 }
    host.wallMs = (day % 3) * 3650 * DAY_MS
    assert.equal(await idsAfter(DAY_MS), day < 7 ? [1, 2] : [])
    restart()
  }
})

/** Three members of 100 MB. Points 2 and 3 keep a file of 5 MB, and point 4 keeps another. */
function withDeletedFiles(holders = [1, 2, 3]) {
  const world = start()
  const { host, take, rooms } = world
  const members = [1, 2, 3]
  host.cluster = {
    ...host.cluster,
    members: members.map((memberId) => ({ memberId, isReachable: true, isVoter: true })),
  }
  const describe = (members: number[], fields: Change<'describeMembers'>['fields']) =>
    host.change({ type: 'describeMembers', members, fields })
  describe(members, { capacity: 100e6 })
  take('1')
  for (const reasons of ['23', '4']) {
    putFile(host, 'file', 5e6, holders)
    for (const reason of reasons) take(reason)
    deleteFile(host, 'file')
  }
  const setRoom = (member: number, room: Partial<MemberRoom>) =>
    rooms.set(member, { bytes: 0, refusedMsAgo: null, log: host.logRoom(), ...room })
  const fill = (full: number[], room: Partial<MemberRoom> = {}) => {
    for (const member of full) {
      host.change({ type: 'mark', member, mark: 'full', isSet: true })
      setRoom(member, room)
    }
  }
  const cramp = (log: MemberRoom['log']) => {
    describe([2, 3], { isCramped: true })
    for (const member of [2, 3]) setRoom(member, { log })
  }
  return { ...world, describe, fill, cramp }
}

type Situation = readonly [
  name: string,
  staying: number[],
  arrange: (world: ReturnType<typeof withDeletedFiles>) => unknown,
  holders?: number[],
]
const ALL = [1, 2, 3, 4]
const SITUATIONS: readonly Situation[] = [
  ['one full member of three', ALL, ({ fill }) => fill([3])],
  ['one small member of three', ALL, ({ describe }) => describe([3], { capacity: 12e6 })],
  ['two full members', [1, 4], ({ fill }) => fill([2, 3])],
  [
    'two full members that do not answer',
    [1, 4],
    ({ fill, rooms }) => [fill([2, 3]), rooms.clear()],
  ],
  ['full members without a kept copy', ALL, ({ fill }) => fill([2, 3]), [1]],
  ['marked members that have room again', ALL, ({ fill }) => fill([2, 3], { bytes: 5e6 })],
  ['a refused upload', [1, 4], ({ fill }) => fill([2, 3], { bytes: 5e6, refusedMsAgo: 6000 })],
  ['members 6 MB beyond their limit', [1], ({ fill }) => fill([2, 3], { bytes: -6e6 })],
  ['members 60 MB beyond their limit', ALL, ({ fill }) => fill([2, 3], { bytes: -60e6 })],
  [
    'a full and a failed disk',
    [1, 4],
    ({ fill, describe }) => [fill([3]), describe([2], { fault: 'EIO' })],
  ],
  [
    'a full zone that a bucket requires',
    [1, 4],
    ({ host, fill, describe }) => {
      describe([1, 2], { zone: 'a' })
      describe([3], { zone: 'b' })
      host.change({ type: 'configureBucket', bucket: 'bucket', settings: { zonesMin: 2 } })
      fill([3])
    },
  ],
  [
    'full members while another is awaited',
    ALL,
    ({ host, fill }) => {
      fill([2, 3])
      host.cluster = {
        ...host.cluster,
        members: [...host.cluster.members, { memberId: 4, isReachable: false }],
      }
    },
  ],
  [
    'full members during an undo',
    [1, 2, 3],
    ({ host, fill }) => {
      fill([2, 3])
      host.change({
        type: 'renewPoint',
        point: `${host.catalog.points()[1]?.blob}`,
        isTaken: false,
      })
    },
  ],
  [
    'cramped logs beside the chunks',
    [1, 4],
    ({ cramp }) => cramp({ lackBytes: 1e6, isShared: true }),
  ],
  ['cramped logs on other disks', ALL, ({ cramp }) => cramp({ lackBytes: 1e6, isShared: false })],
  ['a state that is full of keys', ALL, ({ host }) => Object.assign(host.room, { freeBytes: 0 })],
  [
    'a state that is full of what point 5 keeps',
    ALL,
    ({ host, take }) => {
      putFile(host, 'huge', 2e9)
      take('5')
      deleteFile(host, 'huge')
      host.change({ type: 'describeMembers', members: [1, 2, 3], fields: { capacity: 1e12 } })
      host.room.freeBytes = host.catalog.table.bytes / 3
    },
  ],
  ['an exceeded share', [1, 4], ({ host }) => Object.assign(host.limits, { pointsPercent: 6 })],
]

for (const [name, staying, arrange, holders] of SITUATIONS) {
  test(`with ${name}, the points ${staying} stay`, async () => {
    const world = withDeletedFiles(holders)
    arrange(world)
    const { length } = await world.idsAfter(0)
    assert.equal(await world.idsAfter(6000), staying)
    assert.is(world.host.catalog.store?.evictedMs !== undefined, staying.length < length)
  })
}

test('a running backup outlasts the share, and yields only to full disks, as the last', async () => {
  const { host, idsAfter, fill } = withDeletedFiles()
  const point = host.randomId()
  putFile(host, 'large', 80e6, [1, 2, 3])
  host.change({ type: 'beginPoint', point })
  deleteFile(host, 'large')
  const left = async () => [
    await idsAfter(0).then(() => idsAfter(61_000)),
    host.catalog.point(point) !== null,
  ]
  assert.equal(await left(), [ALL, true])
  fill([2, 3])
  assert.equal(
    [await left(), await left(), await left()],
    [
      [[1, 4], true],
      [[1], true],
      [[1], false],
    ],
  )
})

test('a file that no eviction would make room for is refused before it fills the disks', () => {
  const { host } = withDeletedFiles()
  const check = (size: number) =>
    refuseIfNeverFits(host, host.catalog, { bucket: 'bucket', key: 'k' }, size)
  check(150e6)
  assert.throws(() => check(151e6), /take at most 150000000/)
})

test.run()
