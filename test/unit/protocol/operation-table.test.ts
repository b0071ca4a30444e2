/**
 * What follows from the table of operations: levels, growth, the generators of the tests, and the
 * simulator's workload.
 */
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { FEATURE_LEVEL } from '../../../node/members/feature-level.ts'
import { bytesInBatch } from '../../../node/state/command-batch.ts'
import { KvMachine } from '../../../node/state/kv/kv.ts'
import { orNull } from '../../../protocol/bytes.ts'
import { decodeEtcdRequest } from '../../../protocol/etcd/requests.ts'
import { ETCD_CODE } from '../../../protocol/kv/operation-table.ts'
import {
  COMMAND_HEADER_BYTES,
  COMPARE_TARGETS,
  type Condition,
  decodeCommand,
  decodeOperation,
  encodeMultiKeyOperation,
  GROWTH_PER_BYTE,
  growthOfOperation,
  levelOfCommand,
  levelOfKvOperation,
  levelOfStep,
  OPERATIONS,
  QUERIES,
  RELATIONS,
  STEP_TYPES,
} from '../../../protocol/protocol.ts'
import { NO_LEVEL } from '../../../protocol/schema.ts'
import { ANY_OPERATIONS } from '../../sim/any-operations.ts'
import { encodedOperations } from '../../support/kv-codecs.ts'
import { RELEASED_LEVEL } from '../../support/release.ts'

const table = suite('the table of operations')

const ROWS = { ...OPERATIONS, ...QUERIES }
/**
 * The keys have two lengths, because an operation that moves a value grows the state only through a
 * longer key.
 */
const key = fc.constantFrom([0], [1], [2], [255], [1, 0]).map((bytes) => Uint8Array.from(bytes))
const operations = encodedOperations({
  key,
  value: fc.oneof(fc.uint8Array({ maxLength: 2 }), fc.constant(new Uint8Array(5000).fill(49))),
  condition: fc.constant<Condition>({ type: 'none' }),
  lease: fc.constant(1),
})
const SAMPLE = await fc.sample(operations, { seed: 1, numRuns: 1000 })

function stepsOf(bytes: Uint8Array): string[] {
  const operation = decodeOperation(bytes)
  if (operation.type !== 'transaction') return []
  return [...operation.do, ...operation.else].map(({ type }) => type)
}

table('nothing joins a level that a release knows, and no level is beyond this build', () => {
  const hint = 'what is new gets a level that no release has, and FEATURE_LEVEL rises to it'
  const levels = Object.entries(OPERATIONS).map(([type, { level }]) => [type, level] as const)
  const stepLevels = STEP_TYPES.map((type) => [type, levelOfStep(type)] as const)
  const at = (wanted: number, all: readonly (readonly [string, number])[]) =>
    all.flatMap(([type, level]) => (level === wanted ? [type] : [])).join(' ')
  const both = 'put delete append increment deleteRange'
  assert.is(at(1, levels), `${both} transaction grantLease keepLease revokeLease`, hint)
  assert.is(at(1, stepLevels), `${both} get list`, hint)
  assert.is(at(2, levels), 'claim', hint)
  assert.is(at(2, stepLevels), '', hint)
  for (const level of [3, 4, 5, 6, 7]) assert.is(at(level, [...levels, ...stepLevels]), '', hint)
  assert.is(
    [...COMPARE_TARGETS, ...RELATIONS].join(' '),
    'value revision createRevision version lease = != < >',
    'levelOfKvOperation must give a new comparison a level',
  )
  for (const [, level] of [...levels, ...stepLevels]) assert.ok(level <= FEATURE_LEVEL, hint)
  for (const { level, stepLevel } of Object.values(OPERATIONS)) {
    assert.ok((stepLevel ?? level) >= level, 'a step is not older than its operation')
  }
})

table("no kind of command or of etcd's requests joins a released level", () => {
  /** Returns the codes, in the second byte, of which some body is decoded at a released level. */
  const known = (first: number, levelOf: (bytes: Uint8Array) => number): number[] =>
    Array.from({ length: 256 }, (_, code) => code).filter((code) =>
      [0, 1].some((filler) =>
        Array.from({ length: 120 }, (_, length) => Buffer.alloc(length, filler)).some((body) => {
          const bytes = Buffer.concat([Buffer.of(first, code), body])
          return (orNull(() => levelOf(bytes)) ?? NO_LEVEL) <= RELEASED_LEVEL
        }),
      ),
    )
  assert.equal(
    known(1, (bytes) => levelOfCommand(decodeCommand(bytes))),
    [1, 2, 3, 4],
  )
  const machine = new KvMachine()
  const reasonOf = (code: number): unknown => {
    try {
      return decodeEtcdRequest(Uint8Array.of(ETCD_CODE, code))
    } catch (error) {
      return String(error)
    }
  }
  const codes = Array.from({ length: 256 }, (_, code) => code)
  const kinds = codes.filter(
    (code) =>
      reasonOf(code) !== reasonOf(0) &&
      machine.levelOf(Uint8Array.of(ETCD_CODE, code)) <= RELEASED_LEVEL,
  )
  assert.equal(kinds, [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11])
})

table('no code is given twice', () => {
  for (const rows of [OPERATIONS, QUERIES]) {
    const codes = Object.values(rows).map(({ code }) => code)
    assert.is(new Set(codes).size, codes.length)
  }
})

const NEXT_LEVEL = RELEASED_LEVEL + 1

/** Pretends that a later version introduced the operation. */
function withNextLevel(row: object, column: 'level' | 'stepLevel', check: () => void): void {
  const before = { ...row }
  Object.assign(row, { [column]: NEXT_LEVEL })
  try {
    check()
  } finally {
    Object.assign(row, before)
  }
}

for (const [type, row] of Object.entries(OPERATIONS)) {
  table(`${type} needs the level of its row`, () => {
    withNextLevel(row, 'level', () => {
      const own = SAMPLE.filter((bytes) => decodeOperation(bytes).type === type)
      assert.equal([...new Set(own.map(levelOfKvOperation))], [NEXT_LEVEL])
    })
  })
}

for (const type of STEP_TYPES) {
  table(`a transaction with the step ${type} needs its level, in either list`, () => {
    withNextLevel(ROWS[type], 'stepLevel', () => {
      for (const bytes of SAMPLE) {
        assert.is(levelOfKvOperation(bytes) === NEXT_LEVEL, stepsOf(bytes).includes(type))
      }
      const newer = SAMPLE.find((bytes) => stepsOf(bytes).includes(type)) as Uint8Array
      assert.is(levelOfKvOperation(newer.subarray(0, 4)), 1, 'malformed')
    })
  })
}

table('what is no step is malformed inside a transaction, however deep', () => {
  const wrapped = (inner: Uint8Array) => {
    const head = [OPERATIONS.transaction.code, 0, 0, 0, 1, 1]
    const length = Buffer.alloc(4)
    length.writeUInt32BE(inner.length)
    return Buffer.concat([Buffer.from(head), length, inner, Buffer.alloc(2)])
  }
  const range = encodeMultiKeyOperation({ type: 'deleteRange', from: Uint8Array.of(1), to: null })
  assert.equal(stepsOf(wrapped(range)), ['deleteRange'])
  const grant = encodeMultiKeyOperation({ type: 'grantLease', ttlMs: 1000 })
  for (const inner of [grant, wrapped(range)]) {
    assert.throws(() => decodeOperation(wrapped(inner)), /unknown step/)
  }
})

for (const [name, all] of [
  ['the generators of the tests make', SAMPLE],
  ['the clients of the simulator send', ANY_OPERATIONS],
] as const) {
  table(`${name} every operation and every step`, () => {
    const types = new Set(all.map((bytes) => decodeOperation(bytes).type))
    assert.equal([...types].sort(), Object.keys(OPERATIONS).sort())
    assert.equal([...new Set(all.flatMap(stepsOf))].sort(), [...STEP_TYPES].sort())
  })
}

table('no operation grows the state by more than the quota has counted for it', async () => {
  const history = fc.array(operations, { minLength: 20, maxLength: 40 })
  const grows = new Set<string>()
  const property = fc.property(history, (all) => {
    const machine = new KvMachine()
    for (const bytes of all) {
      const { type } = decodeOperation(bytes)
      const before = machine.bytes
      const announced = machine.growth(bytes)
      machine.apply(bytes)
      const grown = machine.bytes - before
      const logBytes = COMMAND_HEADER_BYTES + bytesInBatch(bytes)
      assert.ok(grown <= announced, `${type} grew the state by ${grown}, not ${announced}`)
      const counted = GROWTH_PER_BYTE[growthOfOperation(bytes)] * logBytes
      assert.ok(grown <= counted, `${type} grew the state by ${grown}; its row allows ${counted}`)
      if (grown > 0) grows.add(type)
    }
  })
  await fc.assert(property, { seed: 1, numRuns: 200 })
  const mayGrow = Object.entries(OPERATIONS).filter(([, { growth }]) => growth !== 'none')
  assert.equal([...grows].sort(), mayGrow.map(([type]) => type).sort())
})

table.run()
