/**
 * Restore points in the catalog, against a model that lists the blobs of each, and their expiry.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Dice } from '../../../node/testing/dice.ts'
import { type Change, decodeOutcomes, encodeChange } from '../../../objects/catalog/changes.ts'
import { blobOf, KEYS } from '../../../objects/catalog/records.ts'
import { PointKeeper } from '../../../objects/points/keeper.ts'
import { storedPoints } from '../../../objects/points/taking.ts'
import { SEED } from '../../support/seed.ts'
import { FakeHost } from './fake-host.ts'

const HOUR_MS = 3_600_000
const OBJECT = {
  bucket: 'bucket',
  condition: {},
  attributes: { headers: [] },
  content: { size: 1, etag: '', modifiedMs: 0 },
}

function start() {
  const host = new FakeHost()
  host.change({
    type: 'createBucket',
    bucket: 'bucket',
    store: host.randomId(),
    createdMs: 0,
    settings: {},
  })
  const newBlob = (id = host.randomId()) => {
    host.change({ type: 'beginBlob', blob: id, writer: 1 })
    return { id, chunks: [{ crc: 0, holders: [1] }] }
  }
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
  const keeper = new PointKeeper(host)
  const idsAfter = async (ms: number) => {
    await host.run(ms)
    await Promise.all([keeper.run(), host.run(1)])
    return storedPoints(host.catalog).map(({ id }) => id)
  }
  return { host, newBlob, take, idsAfter }
}

for (const revives of [false, true]) {
  test(`a blob stays while an object or a point names it, ${revives ? 'also after it is revived' : 'and no longer'}`, () => {
    const [{ host, newBlob, take }, dice] = [start(), new Dice(SEED)]
    const [objects, points, made] = [
      new Map<string, string>(),
      new Map<string, string[]>(),
      [host.randomId()],
    ]
    const outcomeOf = (change: Change) =>
      decodeOutcomes(host.machine.apply(encodeChange(change)))[0]
    const left = () => {
      host.change({ type: 'releaseKept', blobs: made })
      host.change({ type: 'freeBlobs', blobs: host.catalog.garbage('', 1000) })
      return host.catalog.chunks('', '', 1000).map(({ name }) => blobOf(name))
    }
    for (let step = 0; step < 600; step++) {
      const [key, kind] = [`${dice.below(5)}`, dice.below(revives ? 7 : 5)]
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
  host.change({ type: 'renewPoint', point: take('on request'), isTaken: false })
  host.change({ type: 'beginPoint', point: host.randomId() })
  host.wallMs += 8 * 24 * HOUR_MS
  assert.equal(
    [await idsAfter(0), await idsAfter(590_000), host.catalog.points().length],
    [[1], [1], 2],
  )
  assert.equal([await idsAfter(10_000), host.catalog.points()], [[], []])
})

test('full disks take one point at a time, and none while a member is awaited', async () => {
  const { host, take, idsAfter } = start()
  for (const reason of 'abc') take(reason)
  host.change({ type: 'mark', member: 1, mark: 'full', isSet: true })
  assert.equal(
    [await idsAfter(6000), await idsAfter(6000)],
    [
      [2, 3],
      [2, 3],
    ],
  )
  assert.equal(host.warnings, ['the oldest restore point is removed early: the disks are full'])
  host.cluster = {
    ...host.cluster,
    members: [...host.cluster.members, { memberId: 2, isReachable: false }],
  }
  assert.equal(await idsAfter(100_000), [2, 3])
})

test.run()
