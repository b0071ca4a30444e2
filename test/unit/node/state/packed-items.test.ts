/**
 * The packed map against a plain one: any sizes, any order, clones in both directions, sums, and
 * memory that comes back.
 */
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Random } from '../../../../node/raft/random.ts'
import { hashBytes } from '../../../../node/state/hash.ts'
import type { Encoded } from '../../../../node/state/kv/packed-item.ts'
import { PackedItems } from '../../../../node/state/kv/packed-items.ts'
import { ByteWriter, compareBytes } from '../../../../protocol/bytes.ts'
import { writeItem } from '../../../../protocol/protocol.ts'
import { times } from '../../../fuzz/runs.ts'

interface Step {
  readonly key: number
  /** A null value deletes the key. */
  readonly size: number | null
  /** If it is above the key, a delete takes all keys up to this one. */
  readonly to: number
  readonly on: number
  readonly clone: boolean
}

/**
 * Most blocks hold dozens of items; some values need a block of their own, and some keys are long.
 */
const size = fc.oneof(
  { weight: 6, arbitrary: fc.nat(600) },
  { weight: 2, arbitrary: fc.integer({ min: 600, max: 8200 }) },
  { weight: 1, arbitrary: fc.integer({ min: 8200, max: 40_000 }) },
)
const step: fc.Arbitrary<Step> = fc.record({
  key: fc.nat(120),
  size: fc.option(size, { freq: 3 }),
  to: fc.oneof({ weight: 5, arbitrary: fc.constant(0) }, fc.nat(120)),
  on: fc.nat(3),
  clone: fc.integer({ min: 0, max: 30 }).map((dice) => dice === 0),
})

function keyOf(number: number): Uint8Array {
  if (number === 0) return new Uint8Array(0)
  const length = number % 7 === 0 ? 300 : 1 + (number % 3)
  return new Uint8Array(length).fill(number)
}

function made(key: Uint8Array, value: Uint8Array, revision: number): Encoded {
  const numbers = { createRevision: 1, version: 2, lease: 0, mediaType: '' }
  const writer = new ByteWriter()
  writeItem(writer, { key, value, revision, ...numbers })
  const encoded = writer.finish()
  return {
    bytes: encoded,
    start: 0,
    end: encoded.length,
    lanes: hashBytes(encoded, 0, encoded.length),
  }
}

function plain(items: PackedItems, from?: Uint8Array): string[] {
  return [...items.entries(from)].map(({ key, value, revision }) => {
    return `${Buffer.from(key).toString('hex')}=${value.length}x${value[0] ?? -1}@${revision}`
  })
}

/** Builds a fresh map of the same items, to compare with one that went through changes. */
function rebuilt(items: PackedItems): PackedItems {
  const fresh = new PackedItems()
  for (const { key, value, revision } of items.entries())
    fresh.set(fresh.find(key), made(key, value, revision))
  return fresh
}

interface Pair {
  readonly items: PackedItems
  readonly model: Map<number, string>
}

function expected(model: Pair['model'], from: Uint8Array = new Uint8Array(0)): string[] {
  return [...model.entries()]
    .map(([number, rest]) => ({ key: keyOf(number), rest }))
    .filter(({ key }) => compareBytes(key, from) >= 0)
    .sort((a, b) => compareBytes(a.key, b.key))
    .map(({ key, rest }) => `${Buffer.from(key).toString('hex')}=${rest}`)
}

function perform({ items, model }: Pair, { key: number, size: bytes, to }: Step, at: number): void {
  const key = keyOf(number)
  if (bytes === null && to > number) {
    const seen: number[] = []
    const first = () =>
      [...items.sorted.runs({ from: key, to: keyOf(to) })].find(({ start, end }) => start < end)
    for (let run = first(); run; run = first())
      items.deleteRun(run, (item) => seen.push(item.key[0] ?? 0))
    const inRange = Array.from({ length: to - number }, (_, offset) => number + offset)
    assert.equal(
      seen,
      inRange.filter((one) => model.delete(one)),
    )
    return
  }
  if (bytes === null) {
    items.delete(items.find(key))
    model.delete(number)
    return
  }
  const value = new Uint8Array(bytes).fill(at)
  const revision = 2 ** 40 + at
  items.set(items.find(key), made(key, value, revision))
  model.set(number, `${bytes}x${bytes === 0 ? -1 : at & 255}@${revision}`)
  // The map holds copies.
  key.fill(0xee)
  value.fill(0xee)
}

const packed = suite('packed items')

packed('any changes, on the origin and on its clones', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 250, size: 'max' }), fc.nat(120), (steps, from) => {
      const pairs: Pair[] = [{ items: new PackedItems(), model: new Map() }]
      for (const [at, one] of steps.entries()) {
        const pair = pairs[one.on % pairs.length] as Pair
        if (one.clone && pairs.length < 4) {
          pairs.push({ items: new PackedItems(pair.items), model: new Map(pair.model) })
        }
        perform(pair, one, at)
      }
      for (const { items, model } of pairs) {
        items.check()
        assert.is(items.size, model.size)
        assert.equal(plain(items), expected(model))
        const behind = expected(model, keyOf(from))
        assert.equal(plain(items, keyOf(from)), behind)
        for (const to of [null, keyOf(60)]) {
          const wanted = to === null ? behind.length : behind.length - expected(model, to).length
          const count = items.count({ from: keyOf(from), to }, Number.POSITIVE_INFINITY)
          assert.is(count, Math.max(0, wanted))
          assert.ok(items.count({ from: keyOf(from), to }, 5) >= Math.min(5, count))
        }
        for (let number = 0; number <= 120; number++) {
          assert.is(items.find(keyOf(number)).item !== null, model.has(number))
        }
        const { hash, contentBytes } = rebuilt(items)
        assert.equal([items.hash, items.contentBytes], [hash, contentBytes])
      }
    }),
    { numRuns: times(250) },
  )
})

function filled(count: number, bytes: number, keys: (i: number) => number): PackedItems {
  const items = new PackedItems()
  for (let i = 0; i < count; i++) {
    const key = new Uint8Array(4)
    new DataView(key.buffer).setUint32(0, keys(i))
    items.set(items.find(key), made(key, new Uint8Array(bytes), i))
  }
  return items
}

packed('ascending keys fill their blocks, and any order fills them by half at least', () => {
  const needed = 20_000 * (17 + 4 + 100)
  assert.ok(filled(20_000, 100, (i) => i).roomBytes < needed * 1.15)
  assert.ok(filled(20_000, 100, (i) => Math.imul(i, 0x9e3779b1) >>> 0).roomBytes < needed * 2)
})

packed('deleting gives memory back, whatever remains', () => {
  const random = new Random(5)
  const items = filled(20_000, 100, (i) => i)
  let left = 0
  for (let i = 0; i < 20_000; i++) {
    const key = new Uint8Array(4)
    new DataView(key.buffer).setUint32(0, i)
    if (random.below(100) === 0) left++
    else items.delete(items.find(key))
  }
  assert.is(items.size, left)
  assert.ok(items.roomBytes < left * 121 * 6, `${items.roomBytes} bytes for ${left} items`)
})

packed('a large value that is replaced by a small one gives its room back', () => {
  const items = new PackedItems()
  const key = Uint8Array.of(1)
  items.set(items.find(key), made(key, new Uint8Array(1_000_000), 1))
  items.set(items.find(key), made(key, new Uint8Array(10), 2))
  assert.ok(items.roomBytes < 10_000)
})

packed('every number comes back, whichever of its words are zero', async () => {
  const number = fc.oneof(
    fc.constantFrom(0, 1, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 53 - 1),
    fc.maxSafeNat(),
  )
  const item = fc.record({
    key: fc.constantFrom(0, 1, 254, 255, 256, 700).map((length) => new Uint8Array(length).fill(7)),
    value: fc.uint8Array({ maxLength: 600, size: 'max' }),
    mediaType: fc.constantFrom('', 'text/plain'),
    revision: number,
    createRevision: number,
    version: number,
    lease: number,
  })
  await fc.assert(
    fc.property(item, (given) => {
      const wanted = new ByteWriter()
      const written = new ByteWriter()
      writeItem(wanted, given)
      const items = new PackedItems()
      const lanes = hashBytes(wanted.room, 0, wanted.length)
      items.append({ bytes: wanted.room, start: 0, end: wanted.length, lanes })
      const found = items.find(given.key).item
      assert.ok(found)
      for (const name of Object.keys(given) as (keyof typeof given)[]) {
        assert.equal(found[name], given[name], name)
      }
      found.writeTo(written)
      assert.equal([found.bytes, found.lanes], [wanted.length, lanes])
      assert.equal(written.finish(), wanted.finish())
    }),
  )
})

/** Puts a new value at one key in twenty, and so into every block. */
function overwrite(items: PackedItems): void {
  for (let i = 0; i < items.size; i += 20) {
    const key = Uint8Array.of(0, 0, i >> 8, i)
    items.set(items.find(key), made(key, new Uint8Array(100).fill(1), 1))
  }
}

packed('a clone costs the items that change, and none that it has given for the last time', () => {
  const items = filled(20_000, 100, (i) => i)
  const clone = new PackedItems(items)
  overwrite(items)
  const { keptBytes } = items
  assert.ok(keptBytes > 0 && keptBytes < items.roomBytes / 10, `${keptBytes} bytes`)
  for (const _ of clone.encodedBlocks(true));
  overwrite(items)
  assert.is(items.keptBytes, keptBytes)
})

packed.run()
