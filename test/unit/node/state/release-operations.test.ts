// timeout: 300 s
// long
/**
 * Whatever this build lets into a log of a released level, the last release applies alike: the same
 * result, and the same state hash. Stored logs have every level, so each one is compared.
 */
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { runWhole } from '../../../../base/pure/slices.ts'
import {
  CHANGE_TYPES,
  CHANGES,
  decodeOutcomes,
  encodeChange,
} from '../../../../node/state/catalog/changes.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { Dice } from '../../../../node/testing/dice.ts'
import type { KvRequest } from '../../../../protocol/etcd/messages.ts'
import { encodeEtcdRequest } from '../../../../protocol/etcd/requests.ts'
import { type Condition, encodeMultiKeyOperation } from '../../../../protocol/protocol.ts'
import {
  BY_NAME,
  CHANGE_OUTCOMES,
  encodeUserChange,
  envelopeOf,
  type UserChange,
} from '../../../../protocol/users.ts'
import { deleteRange, EtcdRequests, put, range, span, txn } from '../../../support/etcd-requests.ts'
import { encodedOperations } from '../../../support/kv-codecs.ts'
import {
  haveRelease,
  importRelease,
  LAST_RELEASE,
  RELEASED_LEVEL,
} from '../../../support/release.ts'
import { rounds } from '../../../support/short-run.ts'
import { CatalogModel } from '../../objects/catalog-model.ts'
import { Level4Changes } from '../../objects/level-4-changes.ts'
import { Level5Changes } from '../../objects/level-5-changes.ts'
import { Level6Changes, longAppends } from '../../objects/level-6-changes.ts'
import { drawChange } from '../../objects/random-changes.ts'

const alike = suite('operations of released levels')

const test = haveRelease(LAST_RELEASE) ? alike : alike.skip
const LEVELS = Array.from({ length: RELEASED_LEVEL }, (_, at) => at + 1)

/** The levels between the first and the last share most of their code with the last. */
function roundsAt(level: number, what: string, long: number): number {
  if (level === 1 || level === RELEASED_LEVEL) return long
  return rounds(`${what} of level ${level}`, { short: Math.ceil(long * 0.3), long })
}

const importMachine = () =>
  importRelease<{ KvMachine: typeof KvMachine }>(LAST_RELEASE, 'node/state/kv/kv.js')

const key = fc.uint8Array({ maxLength: 2, max: 2 })
const value = fc.uint8Array({ maxLength: 2, min: 48, max: 50 })
const condition = fc.oneof(
  fc.constantFrom<Condition>({ type: 'none' }, { type: 'absent' }, { type: 'exists' }),
  value.map((expected): Condition => ({ type: 'value', value: expected })),
)
const parts = { key, value, condition, lease: fc.integer({ min: 1, max: 3 }) }
const material = {
  keys: ['\0', '\x01', '\x01\x02', '\x02', 'lock/a/1'],
  ends: ['\0', 'm'],
  leases: [0n, 1n, 2n, 9n, -1n],
  ttls: [2, 5000, 9e9],
  revision: () => 10,
}
const ofEtcd = fc
  .nat()
  .map((seed) => encodeEtcdRequest(new EtcdRequests(new Dice(seed), material).next()).slice())
const expiring = encodedOperations({ ...parts, keyTtlMs: fc.constantFrom(1, 700, 9_000_000) })

for (const level of LEVELS) {
  const whole = level === 1 ? encodedOperations(parts) : fc.oneof(expiring, ofEtcd)
  /** One changed byte finds a new code, condition or flag that no generator knows. */
  const changed = fc
    .tuple(whole, fc.oneof(fc.nat(2), fc.nat(200)), fc.oneof(fc.nat(40), fc.nat(255)))
    .map(([bytes, at, byte]) =>
      bytes.map((own, index) => (index === at % bytes.length ? byte : own)),
    )

  test(`level ${level}: random and changed operations`, async () => {
    const released = await importMachine()
    const histories = fc.array(fc.oneof(whole, changed), { minLength: 30, maxLength: 60 })
    const property = fc.property(histories, (history) => {
      const old = new released.KvMachine()
      const present = new KvMachine()
      if (level > 1) for (const machine of [old, present]) machine.useLevel(level)
      for (const [at, bytes] of history.entries()) {
        if (present.levelOf(bytes) > level) continue
        assert.equal(present.apply(bytes), old.apply(bytes))
        for (const machine of [old, present]) machine.advance(at * 2_000_000)
        assert.is(present.hash(), old.hash())
      }
    })
    await fc.assert(property, { seed: 1, numRuns: roundsAt(level, 'histories', 500) })
  })
}

// The new operation of level 5 is a part of a time entry, so the histories above never draw it.
for (const level of LEVELS.slice(4))
  test(`level ${level}: leases with logged and unlogged renewals, and outages`, async () => {
    const released = await importMachine()
    const old = new released.KvMachine()
    const present = new KvMachine()
    const dice = new Dice(1)
    for (const machine of [old, present]) machine.useLevel(level)
    let timeMs = 0
    let granted = 0
    let prolonged = 0
    const recentLease = () => Math.max(1, granted - dice.below(6))
    for (let step = 0; step < 2000; step++) {
      const isGrant = dice.below(4) === 0
      granted += Number(isGrant)
      const bytes = encodeMultiKeyOperation(
        isGrant
          ? { type: 'grantLease', ttlMs: dice.magnitude(1000, 1_000_000) }
          : { type: 'keepLease', lease: recentLease() },
      )
      assert.equal(present.apply(bytes), old.apply(bytes), `step ${step}`)
      timeMs += dice.magnitude(1, 200_000)
      const renewals = Array.from({ length: dice.below(3) }, () => ({
        lease: recentLease(),
        ageMs: dice.below(2000),
      }))
      const completeMs = dice.pick([null, null, null, dice.below(2000)])
      const outageMs = dice.pick([0, 0, 0, 0, dice.between(1, 20_000)])
      const before = present.hash()
      for (const machine of [old, present])
        runWhole(machine.renewableLeases.renew(timeMs, { renewals, completeMs }))
      prolonged += Number(present.hash() !== before)
      for (const machine of [old, present]) {
        if (outageMs > 0) runWhole(machine.extendLeases(timeMs, outageMs))
        machine.advance(timeMs)
      }
      assert.equal([present.hash(), present.dueMs], [old.hash(), old.dueMs], `step ${step}`)
    }
    assert.ok(prolonged > 100, `only ${prolonged} time entries have changed a lease`)
  })

// The values of the histories above have two bytes, so they never reach the limit on `append`.
for (const level of LEVELS.slice(4)) {
  const bytesMax = (level === 5 ? 64 : 1536) * 1024

  test(`level ${level}: appends fill a value up to ${bytesMax} bytes`, async () => {
    const released = await importMachine()
    const old = new released.KvMachine()
    const present = new KvMachine()
    for (const machine of [old, present]) machine.useLevel(level)
    const grown = longAppends(bytesMax).map((bytes) => {
      const before = present.hash()
      assert.equal([present.apply(bytes), present.hash()], [old.apply(bytes), old.hash()])
      return present.hash() !== before
    })
    assert.equal(grown, [true, true, true, false])
  })
}

const NAMES = ['a', 'b', 'root']

function drawUserChange(dice: Dice): UserChange {
  const grant = {
    access: dice.pick(['read', 'write', 'readwrite'] as const),
    kind: dice.pick(['prefix', 'range', 'bucket'] as const),
    key: dice.pick(['', 'abc/', 'abc/a']),
    end: dice.pick(['', '', '\0']),
  }
  return {
    action: dice.pick([
      'add',
      'remove',
      'grant',
      'grant',
      'ungrant',
      'credentials',
      'revoke',
    ] as const),
    of: dice.pick(['user', 'user', 'role'] as const),
    name: dice.pick(NAMES),
    ...dice.pick([{}, { grants: [grant] }, { grants: [grant] }, { roles: [dice.pick(NAMES)] }]),
    ...dice.pick([{}, { tokenHash: dice.hex(64) }, { passwordHash: dice.hex(8) }]),
    ...dice.pick([{}, {}, { s3Secret: dice.hex(8) }]),
    ...dice.pick([{}, {}, {}, { roaming: true } as const]),
  }
}

/** Returns a copy in which one field, at any depth, is added, replaced or left out. */
function mutated<T extends object>(dice: Dice, change: T): T {
  const partsOf = (one: unknown): object[] =>
    typeof one === 'object' && one !== null ? [one, ...Object.values(one).flatMap(partsOf)] : []
  const copy = structuredClone(change)
  const part = dice.pick(partsOf(copy))
  const name = dice.pick([...Object.keys(part), 'unknown', 'key', 'remove'])
  Object.assign(part, { [name]: dice.pick([undefined, null, 0, -1, 2 ** 32, '', 'abc', [], {}]) })
  return copy
}

/** Draws the changes of level 3, and those of level 4 that its model knows. */
function level3Changes(dice: Dice): Pick<Level4Changes, 'next' | 'applied'> {
  const model = new CatalogModel()
  return {
    next: () => {
      const change = drawChange(dice, model)
      // Level 3 stores this unknown field in the part's row, where level 4 gives it a meaning.
      if (change.type === 'putPart' && dice.below(2) === 0)
        Object.assign(change.content, { isCounted: true })
      return change
    },
    applied: (change, inline) => {
      if (CHANGES[change.type][0] === 3) model.apply(change, inline)
    },
  }
}

for (const [level, changesOf] of [
  [3, level3Changes],
  [4, (dice: Dice) => new Level4Changes(dice)],
  [5, (dice: Dice) => new Level5Changes(dice)],
  [6, (dice: Dice) => new Level6Changes(dice)],
  [7, (dice: Dice) => new Level6Changes(dice)],
] as const) {
  // A stored log of level 3 can hold any change, so those that this build would refuse are applied
  // too.
  test(`level ${level}: random catalog and user changes, also malformed ones and those of later levels`, async () => {
    const released = await importMachine()
    const seen = new Set<unknown>()
    for (let seed = roundsAt(level, 'seeds of catalog changes', 8); seed > 0; seed--) {
      const dice = new Dice(seed)
      const old = new released.KvMachine()
      const present = new KvMachine()
      const changes = changesOf(dice)
      for (const machine of [old, present]) machine.useLevel(level)
      const compare = (bytes: Uint8Array, ours: KvMachine, theirs: KvMachine): Uint8Array => {
        const result = ours.apply(bytes)
        assert.equal(
          [result, ours.hash(), ours.bytes],
          [theirs.apply(bytes), theirs.hash(), theirs.bytes],
          `seed ${seed}: ${Buffer.from(bytes)}`,
        )
        return result
      }
      for (let step = 0; step < 400; step++) {
        const change = changes.next(present.catalog)
        const ofUser = drawUserChange(dice)
        const inline = new Uint8Array(change.type === 'putInline' ? change.content.size : 0).fill(
          step,
        )
        const operation = encodeChange(change, inline)
        // The variants run on clones, so that the model still describes the machines.
        for (const variant of [
          encodeChange(mutated(dice, change), inline),
          encodeUserChange(mutated(dice, ofUser)),
          Buffer.concat([envelopeOf({ key: dice.pick(NAMES), generation: BY_NAME }), operation]),
        ])
          compare(variant, present.clone(), old.clone())
        const outcomes = decodeOutcomes(compare(operation, present, old))
        if (outcomes.includes('done')) seen.add(change.type)
        changes.applied(change, inline, outcomes)
        seen.add(CHANGE_OUTCOMES[compare(encodeUserChange(ofUser), present, old)[1] ?? -1])
      }
    }
    const types = CHANGE_TYPES.filter((type) => CHANGES[type][0] <= level)
    const outcomes = CHANGE_OUTCOMES.slice(0, CHANGE_OUTCOMES.indexOf('too-many'))
    assert.equal(
      [...types, ...outcomes].filter((one) => !seen.has(one)),
      [],
    )
  })
}

test('level 2: large transactions reach the limit on work at the same step', async () => {
  const released = await importMachine()
  const old = new released.KvMachine()
  const present = new KvMachine()
  for (const machine of [old, present]) machine.useLevel(2)
  const succeeds = (request: KvRequest): boolean => {
    const bytes = encodeEtcdRequest(request).slice()
    const result = present.apply(bytes)
    assert.ok(Buffer.from(result).equals(old.apply(bytes)))
    assert.is(present.hash(), old.hash())
    return result.length > 2
  }
  const dice = new Dice(1)
  for (let at = 0; at < 3000; at++) {
    const name = `k${dice.below(2000)}`
    succeeds(dice.below(5) === 0 ? deleteRange(span(name)) : put(name, String(dice.below(50))))
  }
  // Comparing with an operand of 256 * n bytes is charged n for each key, and is quick if the first
  // byte differs.
  const costly = (of: ReturnType<typeof span>, work: number) => ({
    ...of,
    result: 3,
    target: 3,
    value: new Uint8Array(256 * work),
    number: 0n,
  })
  const all = span('k', 'l')
  const keys = present.size
  succeeds(put('one', 'v'))
  // On a single key, the operand for the rest of the work would have megabytes.
  const width = 128
  for (let at = 0; at < width; at++) succeeds(put(`w${at}`, 'v'))
  const costing = (work: number) => [
    costly(span('w', 'x'), Math.floor(work / width)),
    costly(span('one'), work % width),
  ]
  const most = costly(all, Math.floor(3_970_000 / keys))
  for (let round = 0; round < 24; round++) {
    const read = range(all, {
      ...{ sortOrder: dice.below(3), sortTarget: dice.below(5), limit: dice.pick([0, 1, 40]) },
      ...{
        revision: dice.pick([0, 1500]),
        minModRevision: dice.pick([0, 0, 900]),
        countOnly: round % 8 === 0,
      },
    })
    let fits = 0
    let fails = 32_768
    while (fails - fits > 1) {
      const work = (fits + fails) / 2
      if (succeeds(txn([put('one', 'v'), read], [most, ...costing(work)]))) fits = work
      else fails = work
    }
    assert.ok(fits > 0 && fails < 32_768, 'the search has found the limit')
  }
})

alike.run()
