/** Points that share segments, while others are taken, removed and damaged. */
import { createHash } from 'node:crypto'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { isAvailable } from '../../../node/state/catalog/blobs.ts'
import { chunksOfExtent } from '../../../node/state/catalog/records.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { bytesOfPoints } from '../../../objects/admission.ts'
import { checked } from '../../../objects/chunks/own-copies.ts'
import { ChunkReader } from '../../../objects/points/reading.ts'
import { storedPoints, takePoint } from '../../../objects/points/taking.ts'
import { ObjectStore } from '../../../objects/store.ts'
import type { PointInfo } from '../../../protocol/points.ts'
import { absent } from '../../sim/objects/cached-files.ts'
import { SEED } from '../../support/seed.ts'
import { FakeHost } from './fake-host.ts'

class Points extends FakeHost {
  readonly store = new ObjectStore(this)
  /** The data of each chunk, in the order of the writes. */
  readonly copies = new Map<string, Uint8Array>()
  /** The step runs before the write that finds the count at zero. */
  interruption = { writesLeft: -1, step: () => {} }

  constructor(outputLength = 3e5) {
    super()
    const { own } = this.store.copies
    own.write = async ({ name }, bytes) => void this.copies.set(name, bytes)
    own.read = async (file) => checked(file, this.copies.get(file.name) ?? absent(file.name))
    this.snapshot = createHash('shake128', { outputLength }).digest()
  }

  override async sleep(): Promise<void> {}

  override write(operation: Uint8Array): Promise<Uint8Array> {
    if (this.interruption.writesLeft-- === 0) this.interruption.step()
    return super.write(operation)
  }

  edit(text: string, offset: number): void {
    this.snapshot = Buffer.from(this.snapshot).fill(text, offset, offset + text.length)
  }

  async take() {
    return { snapshot: this.snapshot, ...(await takePoint(this.store, 'test')) }
  }

  /** Also frees all that the catalog lets go, at once. */
  remove({ blob }: Pick<PointInfo, 'blob'>): void {
    const { catalog } = this
    this.change({ type: 'removePoint', point: blob })
    this.change({ type: 'releaseKept', blobs: catalog.keptBlobs('', 1000).map(([one]) => one) })
    this.change({ type: 'freeBlobs', blobs: catalog.garbage('', 1000) })
    for (const name of this.copies.keys()) if (!catalog.knowsChunk(name)) this.copies.delete(name)
  }

  async checkWhole(point: PointInfo & { snapshot: Uint8Array }): Promise<void> {
    const reader = new ChunkReader(this.store)
    const chunks = await Promise.all(chunksOfExtent(point).map(({ name }) => reader.read(name)))
    assert.ok(Buffer.concat(chunks).equals(point.snapshot), `point ${point.id}`)
  }
}

test('a second point stores little, is counted once, and outlives the first', async () => {
  const host = new Points(5e6)
  const first = await host.take()
  host.edit('changed', 3e6)
  const second = await host.take()
  assert.ok(host.catalog.bytesOn(1) < 5.5e6)
  assert.is(bytesOfPoints(host.catalog), host.catalog.bytesOn(1))
  await host.checkWhole(first)
  host.remove(first)
  await host.checkWhole(second)
})

test('a removal at any step of the next point keeps the others whole, and erases its own', async () => {
  const host = new Points()
  const dice = new Dice(SEED)
  let points = [await host.take()]
  for (let round = 0; round < 40; round++) {
    host.edit(`secret ${round}.`, dice.pick([10, 1e5, 2e5]))
    const going = points.filter(() => dice.below(3) === 0)
    const step = () => {
      for (const one of going) host.remove(one)
    }
    host.interruption = { writesLeft: dice.below(7), step }
    const taken = await Promise.all(Array.from({ length: dice.between(1, 2) }, () => host.take()))
    points = [...points.filter((one) => !going.includes(one)), ...taken]
    for (const one of points) await host.checkWhole(one)
    const secretsIn = (all: Uint8Array[]) =>
      all.flatMap(
        (one) =>
          Buffer.from(one)
            .toString('latin1')
            .match(/secret \d+\./g) ?? [],
      )
    const named = secretsIn(points.map(({ snapshot }) => snapshot))
    assert.equal(
      secretsIn([...host.copies.values()]).filter((one) => !named.includes(one)),
      [],
    )
  }
  for (const one of points) host.remove(one)
  assert.equal([host.copies.size, bytesOfPoints(host.catalog)], [0, 0])
})

test('the next point inherits no lost or damaged file', async () => {
  const host = new Points()
  let before = await host.take()
  for (let at = 0; at < 2 * host.copies.size; at++) {
    const names = [...host.copies.keys()]
    // The last chunk is the index.
    const name = `${names.at(at % 5 === 4 ? -1 : 0)}`
    if (at % 2 === 0) host.copies.delete(name)
    else host.copies.get(name)?.reverse()
    assert.match(await host.checkWhole(before).then(String, String), 'whole copy')
    const next = await host.take()
    await host.checkWhole(next)
    host.remove(before)
    before = next
  }
})

test('no object can name a segment, and a removed point is gone at once', async () => {
  const host = new Points()
  const point = await host.take()
  const segments = host.catalog.keptBlobs('', 1)
  assert.equal(
    segments.map(([blob, [, , size]]) => isAvailable(host.catalog, { blob, size })),
    [false],
  )
  host.change({ type: 'removePoint', point: point.blob })
  assert.match(await host.checkWhole(point).then(String, String), 'is gone')
})

test('a point that was stored as one blob stays readable beside a new one', async () => {
  const host = new Points()
  const { snapshot } = host
  const point = host.randomId()
  host.change({ type: 'beginPoint', point, store: host.randomId() })
  host.change({ type: 'renewPoint', point, isTaken: true })
  const summary = { atMs: 0, reason: 'test', objects: 0, fingerprint: '', size: snapshot.length }
  await host.store.transfers.write(point, [snapshot], async ({ blob }) =>
    host.change({ type: 'storePoint', blob, summary }),
  )
  assert.is(host.copies.size, 1)
  const [old] = storedPoints(host.catalog) as [PointInfo]
  for (const one of [await host.take(), { ...old, snapshot }]) await host.checkWhole(one)
})

test.run()
