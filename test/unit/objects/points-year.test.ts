/**
 * Plays a year of restore points on one member, with the production schedule, keeper, marks,
 * collector and catalog. The model knows the true time, and lists the files of each point. Files
 * have sizes but no data, and a snapshot is one segment of one byte.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { parseRetention } from '../../../base/retention.ts'
import { isAvailable } from '../../../node/state/catalog/blobs.ts'
import { decodeChange } from '../../../node/state/catalog/changes.ts'
import { CHUNK_BYTES, chunkName, type Extent, KEYS } from '../../../node/state/catalog/records.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { PointKeeper, pointsStatusOf } from '../../../objects/points/keeper.ts'
import { type PointRequest, PointSession } from '../../../objects/points/requests.ts'
import { planPoints } from '../../../objects/points/retention.ts'
import { PointSchedule, storedPoints } from '../../../objects/points/taking.ts'
import { ObjectStore } from '../../../objects/store.ts'
import { freeGarbage } from '../../../objects/upkeep/collector.ts'
import { MemberMarks } from '../../../objects/upkeep/member-marks.ts'
import { ByteWriter } from '../../../protocol/bytes.ts'
import { SEED } from '../../support/seed.ts'
import { rounds } from '../../support/short-run.ts'
import { FakeHost } from './fake-host.ts'
import { createBucket, deleteFile, putFile } from './point-changes.ts'

const MINUTE = 60_000
const HOUR = 3_600_000
const DAY = 86_400_000
const CAPACITY = 60 * CHUNK_BYTES
const SCHEDULES = ['1h:1d,1d:7d', '6h:1d,7d:28d', '1d:3d,30d:360d', 'off']

type Files = Map<string, Extent & { readonly row: Uint8Array }>

interface Known {
  readonly kind: 'scheduled' | 'requested' | 'hold'
  readonly trueMs: number
  readonly isMisdated: boolean
  readonly files: Files
  readonly snapshot: Uint8Array
  usedMs: number
}

class Year extends FakeHost {
  readonly reached = new Set<string>()
  readonly dice: Dice
  readonly known = new Map<string, Known>()
  live: Files = new Map()
  trueMs = 20_000 * DAY
  skewMs = 0
  bootMs = this.trueMs
  /** The node dies after this many further writes. */
  writesLeft = Number.POSITIVE_INFINITY
  evicted: string[] = []
  node = this.boot()

  constructor(seed: number) {
    super()
    this.dice = new Dice(seed)
    this.limits = { ...this.limits, restorePoints: '1h:1d,1d:7d', pointsPercent: 100 }
    createBucket(this)
    this.change({ type: 'describeMembers', members: [1], fields: { capacity: CAPACITY } })
  }

  override nowMs(): number {
    return this.trueMs - this.bootMs
  }

  override wallClockMs(): number {
    return this.trueMs + this.skewMs
  }

  override async sleep(): Promise<void> {}

  override async write(operation: Uint8Array): Promise<Uint8Array> {
    if (this.writesLeft-- <= 0) throw new Error('the node is dead')
    const change = decodeChange(operation)?.head
    const know = (blob: string, kind: Known['kind'], usedMs: number) => {
      const { trueMs, skewMs, live, snapshot } = this
      this.known.set(blob, {
        kind,
        trueMs,
        usedMs,
        snapshot,
        isMisdated: skewMs !== 0,
        files: new Map(live),
      })
    }
    if (change?.type === 'beginPoint') know(change.point, 'hold', this.trueMs)
    if (change?.type === 'shareSegments') this.reached.add('a segment is shared')
    if (change?.type === 'storePoint')
      know(change.blob.id, change.summary.reason ? 'requested' : 'scheduled', 0)
    if (change?.type === 'removePoint') {
      if (change.evictedMs !== undefined) this.evicted.push(change.point)
      else {
        // Only the keeper names the renewals. Any other removal was asked for.
        if (change.renewals !== undefined) this.checkExpiry(change.point)
        this.known.delete(change.point)
      }
    }
    return super.write(operation)
  }

  boot() {
    this.bootMs = this.trueMs
    this.writesLeft = Number.POSITIVE_INFINITY
    const store = new ObjectStore(this)
    return {
      copies: store.copies,
      keeper: new PointKeeper(this, store.copies),
      schedule: new PointSchedule(store),
      marks: new MemberMarks(this, store.copies.own),
      session: new PointSession(store, { rights: () => ({ read: [''], write: [''] }) }),
    }
  }

  request(request: PointRequest, body: Uint8Array = Uint8Array.of()): Promise<unknown> {
    return this.node.session.run(request, body)
  }

  async pass(ms: number): Promise<void> {
    this.trueMs += ms
    const { copies, keeper, schedule, marks } = this.node
    await copies.own.disk.examine()
    await marks.run()
    await keeper.run()
    this.checkEviction()
    await freeGarbage(this, copies)
    await schedule.run()
    // Repair does this in a node.
    copies.own.unlisted.clear()
  }

  async settle(): Promise<void> {
    for (const ms of [1000, 6000, 1000]) await this.pass(ms)
  }

  /** Returns the size of the files, if these points were gone. */
  bytesWithout(gone: readonly string[]): number {
    const staying = [...this.known].filter(([blob]) => !gone.includes(blob)).map(([, one]) => one)
    const files = [this.live, ...staying.map((one) => one.files)].flatMap((one) => [
      ...one.values(),
    ])
    const sizes = new Map(files.map(({ blob, size }) => [blob, size]))
    return [...sizes.values()].reduce((a, b) => a + b, 0)
  }

  checkExpiry(blob: string): void {
    const point = this.known.get(blob) as Known
    const tiers = parseRetention(`${this.limits.restorePoints}`)
    this.reached.add(`expiry: ${point.kind}`)
    assert.ok(this.trueMs >= point.usedMs + 10 * MINUTE, 'a point in use has expired')
    if (point.kind === 'hold') return
    const later = [...this.known.values()].filter(
      (one) => one.kind === point.kind && one.trueMs > point.trueMs,
    )
    if (point.kind === 'requested' || tiers === null)
      return assert.ok(
        this.trueMs >= point.trueMs + 7 * DAY || later.length >= 50,
        'a point has expired within a week',
      )
    for (const { everyMs, count } of point.isMisdated ? [] : tiers) {
      // A point with a wrong time may take a period for itself.
      const periodOf = (one: Known) => (one.isMisdated ? one : Math.floor(one.trueMs / everyMs))
      const periods = new Set(later.map(periodOf))
      const hasHeir = periods.has(periodOf(point)) || (everyMs > 8 * DAY && later[0]?.isMisdated)
      assert.ok(hasHeir || periods.size >= count, 'a promised period has lost its point')
    }
  }

  checkEviction(): void {
    const gone = this.evicted.splice(0)
    if (gone.length === 0) return
    const usedBytes = this.catalog.bytesOn(1)
    const liveBytes = this.bytesWithout([...this.known.keys()])
    const warning = `${this.warnings.at(-1)}`
    assert.match(warning, 'removed early')
    assert.is(pointsStatusOf(this, this.catalog).points?.evictedMsAgo, 0)
    if (warning.includes('share')) {
      assert.ok(usedBytes - liveBytes > (CAPACITY * this.limits.pointsPercent) / 100)
      for (const blob of gone)
        assert.ok(
          this.trueMs >= Number(this.known.get(blob)?.usedMs) + 10 * MINUTE,
          'the share has taken a point in use',
        )
    } else {
      assert.ok(CAPACITY - usedBytes < CHUNK_BYTES, 'no write was blocked')
      assert.ok(usedBytes - this.bytesWithout(gone) >= CHUNK_BYTES, 'the eviction brings no relief')
    }
    this.reached.add(`eviction: ${warning.split(': ').at(-1)}`)
    for (const blob of gone) this.known.delete(blob)
  }

  async checkWhole(): Promise<void> {
    assert.equal(
      this.catalog.points().map(({ blob }) => blob),
      [...this.known.keys()],
    )
    for (const file of new Set(
      [...this.known.values()].flatMap(({ files }) => [...files.values()]),
    ))
      assert.ok(isAvailable(this.catalog, file), 'a point has lost a file')
    for (const { blob } of storedPoints(this.catalog))
      assert.equal(
        await this.request({ type: 'readChunk', chunk: chunkName(blob, 0) }),
        this.known.get(blob)?.snapshot,
      )
  }

  put(key: string): boolean {
    if (this.catalog.bytesOn(1) + CHUNK_BYTES > CAPACITY) return false
    const extent = putFile(this, key, CHUNK_BYTES)
    const row = Uint8Array.from(this.catalog.table.get(KEYS.object('bucket', key)) ?? [])
    this.live.set(key, { ...extent, row })
    return true
  }

  delete(key: string): void {
    deleteFile(this, key)
    this.live.delete(key)
  }

  async use(blob: string, step: 'taken' | 'renew'): Promise<void> {
    const point = this.known.get(blob)
    if (point === undefined) return
    point.usedMs = this.trueMs
    await this.request({ type: 'holdPoint', blob, step })
  }

  /** Runs a command, lets its node die in one of three cases, and then runs it again. */
  async repeated(command: () => Promise<unknown>): Promise<void> {
    if (this.dice.below(3) === 0) {
      this.writesLeft = this.dice.below(4)
      await command().catch(() => this.reached.add('a command is interrupted'))
      this.node = this.boot()
    }
    await command()
  }
}

const EVENTS: Readonly<Record<string, (year: Year, dice: Dice) => Promise<unknown>>> = {
  request: (year) => year.repeated(() => year.request({ type: 'takePoint', reason: 'on request' })),

  async undo(year, dice) {
    const points = storedPoints(year.catalog)
    if (points.length === 0) return
    const { blob } = dice.pick(points)
    const { files } = year.known.get(blob) as Known
    await year.use(blob, 'renew')
    for (const key of year.live.keys()) if (!files.has(key)) year.delete(key)
    const rows = [...files.values()]
      .reduce((all, { row }) => all.bytes(row), new ByteWriter())
      .finish()
    const request = {
      bucket: 'bucket',
      keys: [...files.keys()],
      isDryRun: false,
      isMissingOnly: false,
    }
    await year.repeated(() => year.request({ type: 'reviveFiles', ...request }, rows))
    year.live = new Map(files)
    for (const [key, file] of files)
      assert.is(year.catalog.object('bucket', key)?.extents[0]?.blob, file.blob)
    year.reached.add('a point is restored')
  },

  async backup(year, dice) {
    const blob = year.randomId()
    await year.request({ type: 'holdPoint', blob, step: 'begin' })
    await year.use(blob, 'taken')
    for (const key of year.live.keys()) if (dice.below(2) === 0) year.delete(key)
    for (let left = dice.below(5); left > 0; left--) {
      await year.pass(4 * MINUTE)
      await year.use(blob, 'renew')
    }
    await year.checkWhole()
    if (dice.below(2) === 0) await year.repeated(() => year.request({ type: 'removePoint', blob }))
  },

  async 'full disk'(year, dice) {
    const junk = Array.from({ length: 60 }, (_, at) => `junk${at}`).filter((key) => year.put(key))
    await year.settle()
    const couldFit = year.bytesWithout([...year.known.keys()]) + 2 * CHUNK_BYTES <= CAPACITY
    await year.settle()
    if (couldFit)
      assert.ok(year.catalog.bytesOn(1) + CHUNK_BYTES <= CAPACITY, 'points block writes')
    await year.pass(dice.below(2) * HOUR)
    for (const key of junk) year.delete(key)
  },

  async 'wrong clock'(year, dice) {
    year.skewMs = dice.pick([8, -8, 3650, -19_000]) * DAY
    if (dice.below(2) === 0) year.node = year.boot()
    if (dice.below(2) === 0) await year.request({ type: 'takePoint', reason: 'misdated' })
    await year.settle()
    await year.pass(dice.below(3) * HOUR)
    year.skewMs = 0
  },

  async restart(year, dice) {
    year.trueMs += dice.below(24) * HOUR
    year.node = year.boot()
  },

  async setting(year, dice) {
    const schedule = dice.pick(SCHEDULES)
    const percent = dice.pick([10, 100, 100])
    for (const ms of [0, 11 * MINUTE, 11 * MINUTE]) await year.pass(ms)
    const { atOnce } = await planPoints(year, { schedule })
    year.limits = { ...year.limits, restorePoints: schedule, pointsPercent: percent }
    await year.pass(0)
    assert.equal(
      storedPoints(year.catalog).filter(({ id }) => atOnce.includes(id)),
      [],
    )
  },
}

const WANTED = [
  ...['expiry: scheduled', 'expiry: requested', 'expiry: hold'],
  ...['eviction: the disks are full', 'eviction: the points exceed restore-points-share'],
  ...['a command is interrupted', 'a point is restored', 'a segment is shared'],
]

for (let round = rounds('years of points', { short: 1, long: 2 }); round > 0; round--) {
  test(`each promised point restores whole for a year, with seed ${SEED + round}`, async () => {
    const year = new Year(SEED + round)
    const { dice } = year
    await year.request({ type: 'takePoint', reason: 'the first' })
    for (const endMs = year.trueMs + 365 * DAY; year.trueMs < endMs;) {
      const key = `${dice.below(8)}`
      if (dice.below(3) === 0) year.delete(key)
      else year.put(key)
      if (dice.below(4) === 0) year.snapshot = Uint8Array.of(dice.below(3))
      await year.pass(dice.pick([1, 1, 2, 12, 36]) * HOUR)
      if (dice.below(4) > 0) continue
      await dice.pick(Object.values(EVENTS))(year, dice)
      await year.settle()
      await year.checkWhole()
    }
    assert.equal(
      WANTED.filter((one) => !year.reached.has(one)),
      [],
    )
    year.limits = { ...year.limits, restorePoints: 'off' }
    for (const ms of [0, 7 * DAY, 0]) await year.pass(ms)
    assert.equal([year.known.size, year.catalog.bytesOn(1)], [0, year.bytesWithout([])])
  })
}

test.run()
