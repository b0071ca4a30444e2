/**
 * The key-value machine against its reference model, over random histories: answers, items, pages,
 * events, leases, size, clones and snapshots.
 */
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { runWhole } from '../../../../base/pure/slices.ts'
import { ITEM_OVERHEAD_BYTES } from '../../../../node/state/kv/key-operations.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { LEASE_BYTES, leasedKeyBytes } from '../../../../node/state/kv/leases.ts'
import {
  type Condition,
  decodeKvEvent,
  decodeKvList,
  encodeKvOperation,
  encodeKvQuery,
  encodeMultiKeyOperation,
  type ItemQuery,
} from '../../../../protocol/protocol.ts'
import { kvOperations, wideOperations } from '../../../support/kv-codecs.ts'
import { KvModel } from '../../../support/kv-model.ts'

/** Few distinct bytes, so that keys repeat and are prefixes of each other. */
const key = fc
  .array(fc.constantFrom(0, 1, 127, 128, 255), { maxLength: 4 })
  .map((bytes) => new Uint8Array(bytes))
const number = fc.constantFrom('0', '1', '-3').map((text) => Uint8Array.from(Buffer.from(text)))
const value = fc.oneof(number, fc.uint8Array({ maxLength: 6 }))
/** The last two are the shared leases of the first deadlines. */
const lease = fc.constantFrom(1, 2, 3, 4, 9e15 + 500, 9e15 + 1500)
const parts = { key, value, lease, keyTtlMs: fc.constantFrom(1, 390, 1000, 40_000_000_000) }
const condition = fc.oneof(
  { weight: 6, arbitrary: fc.constant<Condition>({ type: 'none' }) },
  fc.constantFrom<Condition>({ type: 'absent' }, { type: 'exists' }),
  value.map((expected): Condition => ({ type: 'value', value: expected })),
  fc.nat(30).map((revision): Condition => ({ type: 'revision', revision })),
)
const operation = fc.oneof(
  { weight: 5, arbitrary: kvOperations({ ...parts, condition }).map(encodeKvOperation) },
  { weight: 5, arbitrary: wideOperations(parts).map(encodeMultiKeyOperation) },
  fc.uint8Array({ maxLength: 12 }),
)
const step = fc.record({
  operation,
  /** If it is above 0, log time advances instead of the operation running. */
  passMs: fc.constantFrom(0, 0, 0, 0, 0, 0, 10, 1000, 50_000_000),
  on: fc.nat(3),
  copy: fc.constantFrom(null, null, null, null, 'clone', 'snapshot'),
})

const EVERYTHING: ItemQuery = {
  type: 'list',
  prefix: new Uint8Array(0),
  after: null,
  limit: 1000,
  keysOnly: false,
}

function restored(machine: KvMachine): KvMachine {
  const restorer = machine.restorer()
  for (const piece of machine.clone().pieces()) restorer.write(piece.slice())
  return restorer.finish()
}

function bytesOf({ items, leases }: KvModel): number {
  let bytes = leases.size * LEASE_BYTES
  for (const item of items.values()) {
    bytes += ITEM_OVERHEAD_BYTES + item.key.length + item.mediaType.length + item.value.length
    if (item.lease > 0) bytes += leasedKeyBytes(item.key)
  }
  return bytes
}

function check({ machine, model }: { machine: KvMachine; model: KvModel }): void {
  const events = [...(machine.changesFrom(1) ?? [])].map(({ event }) =>
    decodeKvEvent(event.slice()),
  )
  assert.equal(machine.query(encodeKvQuery(EVERYTHING)), model.answer(EVERYTHING))
  assert.equal(events, model.events)
  assert.equal([machine.revision, machine.size], [model.revision, model.items.size])
  assert.is(machine.bytes, bytesOf(model))
  assert.is(restored(machine).hash(), machine.hash())
}

const models = suite('kv machine against a model')

models('any operations in any order, on the origin and on its copies', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 80 }), (steps) => {
      const machines = [{ machine: new KvMachine(), model: new KvModel() }]
      for (const { operation: bytes, passMs, on, copy } of steps) {
        const { machine, model } = machines[on % machines.length] as (typeof machines)[number]
        if (copy !== null && machines.length < 4) {
          const other = copy === 'clone' ? machine.clone() : restored(machine)
          assert.is(other.hash(), machine.hash())
          machines.push({ machine: other, model: new KvModel(model) })
        }
        if (passMs === 0) {
          // Both entry points must match the model, so the revision's parity chooses one.
          const result =
            machine.revision % 2 === 0
              ? machine.apply(bytes)
              : runWhole(machine.applyInSlices(bytes))
          assert.equal(result, model.apply(bytes))
        } else {
          model.advance(model.timeMs + passMs)
          machine.advance(model.timeMs)
        }
      }
      for (const one of machines) check(one)
    }),
    { numRuns: 500 },
  )
})

models('a list goes on exactly behind any key, page by page', async () => {
  const puts = fc.array(kvOperations({ ...parts, condition }), { maxLength: 60 })
  const limit = fc.integer({ min: 1, max: 8 })
  await fc.assert(
    fc.property(puts, key, fc.option(key), limit, (operations, prefix, start, count) => {
      const machine = new KvMachine()
      const model = new KvModel()
      for (const one of operations) {
        machine.apply(encodeKvOperation(one))
        model.apply(encodeKvOperation(one))
      }
      for (let after: Uint8Array | null = start; ;) {
        const query: ItemQuery = { type: 'list', prefix, after, limit: count, keysOnly: false }
        const page = machine.query(encodeKvQuery(query))
        assert.equal(page, model.answer(query))
        const { items, more } = decodeKvList(page)
        if (!more) return
        after = items.at(-1)?.key ?? null
      }
    }),
    { numRuns: 300 },
  )
})

models(
  'a damaged transaction does the same whole and in slices, and its estimates do not throw',
  async () => {
    const transaction = wideOperations(parts).filter(({ type }) => type === 'transaction')
    const damaged = fc
      .tuple(transaction, fc.nat(), fc.nat(4), fc.boolean())
      .map(([one, position, byte, isCut]) => {
        const bytes = encodeMultiKeyOperation(one)
        const at = 1 + (position % (bytes.length - 1))
        return isCut ? bytes.subarray(0, at) : bytes.fill(byte, at, at + 1)
      })
    const property = fc.property(fc.array(damaged), (all) => {
      const whole = new KvMachine()
      const sliced = new KvMachine()
      for (const bytes of all) {
        assert.type(whole.mayPause(bytes), 'boolean')
        assert.ok(whole.extraWork(bytes) >= 0)
        assert.equal(whole.apply(bytes), runWhole(sliced.applyInSlices(bytes)))
      }
      assert.is(whole.hash(), sliced.hash())
    })
    await fc.assert(property, { seed: 38, numRuns: 300 })
  },
)

models.run()
