/**
 * Random operations, queries and answers of the key-value machine, of every kind, and their codecs:
 * for the tables of the tests.
 */
import * as fc from 'fast-check'
import { ByteWriter } from '../../protocol/bytes.ts'
import {
  isStepType,
  type OperationTypeWith,
  type QueryType,
  type StepType,
} from '../../protocol/kv/operation-table.ts'
import {
  CLAIM_STATUSES,
  COMPARE_TARGETS,
  type Comparison,
  type Condition,
  decodeClaimResult,
  decodeClaimStatus,
  decodeKvEvent,
  decodeKvGot,
  decodeKvList,
  decodeKvOperation,
  decodeKvQuery,
  decodeKvResult,
  decodeKvTtl,
  decodeLeaseList,
  decodeLeaseResult,
  decodeMultiKeyOperation,
  decodeOperation,
  decodeQueuePage,
  decodeRangeDeleteResult,
  decodeRangePage,
  decodeTransactionResult,
  encodeClaimResult,
  encodeClaimStatus,
  encodeKvEvent,
  encodeKvGot,
  encodeKvList,
  encodeKvOperation,
  encodeKvQuery,
  encodeKvResult,
  encodeKvTtl,
  encodeLeaseList,
  encodeLeaseResult,
  encodeMultiKeyOperation,
  encodeQueuePage,
  encodeRangeDeleteResult,
  encodeRangePage,
  encodeTransactionResult,
  type ItemQuery,
  KEY_TTL_MS_MAX,
  KV_OPERATION_TYPES,
  type KvItem,
  type KvOperation,
  type KvQuery,
  type MultiKeyOperation,
  OPERATIONS,
  type Operation,
  RELATIONS,
  RESULTS,
  type ResultRefusal,
  type TransactionStep,
} from '../../protocol/protocol.ts'
import { type Changes, encodeChanges } from '../../protocol/watch-protocol.ts'

export interface OperationParts {
  readonly key: fc.Arbitrary<Uint8Array>
  readonly value: fc.Arbitrary<Uint8Array>
  readonly condition: fc.Arbitrary<Condition>
  /** Ids, none of them 0. */
  readonly lease?: fc.Arbitrary<number>
  readonly ttlMs?: fc.Arbitrary<number>
  /** Without it no put has `ttlMs`, which needs level 2. */
  readonly keyTtlMs?: fc.Arbitrary<number>
}

const mediaType = fc.constantFrom('text/plain', 'a/b; c="d"')
const wholeNumber = fc
  .constantFrom(0, 1, 7, -3, Number.MAX_SAFE_INTEGER, -Number.MAX_SAFE_INTEGER)
  .map((number) => Uint8Array.from(Buffer.from(String(number))))
const queue = fc
  .constantFrom('lock/a/', 'lock//', 'election/a/')
  .map((text) => Uint8Array.from(Buffer.from(text)))
const limit = fc.integer({ min: 1, max: 0xffff_ffff })

/** On one key, of every type in the table. */
export function kvOperations(parts: OperationParts): fc.Arbitrary<KvOperation> {
  const { key, condition, lease = fc.integer({ min: 1, max: 9 }) } = parts
  return fc.oneof(
    ...KV_OPERATION_TYPES.map((type) => {
      const record = { type: fc.constant(type), key, condition }
      if (!OPERATIONS[type].hasValue) return { weight: 1, arbitrary: fc.record(record) }
      const value = type === 'increment' ? wholeNumber : parts.value
      const attributes = type === 'put' ? { lease, mediaType } : {}
      const requiredKeys = ['type', 'key', 'condition', 'value'] as const
      const all = { ...record, value, ...attributes }
      const plain = fc.record(all, { requiredKeys: [...requiredKeys] })
      if (type !== 'put' || parts.keyTtlMs === undefined) return { weight: 3, arbitrary: plain }
      const timed = { ...record, value, mediaType, ttlMs: parts.keyTtlMs }
      const expiring = fc.record(timed, { requiredKeys: [...requiredKeys, 'ttlMs'] })
      return { weight: 5, arbitrary: fc.oneof(plain, expiring) }
    }),
  ) as fc.Arbitrary<KvOperation>
}

/** One for each of these rows of the table. */
type Arbitraries<Type extends string> = {
  [Name in Type]: fc.Arbitrary<(Operation | KvQuery) & { readonly type: Name }>
}

function queriesByType(key: fc.Arbitrary<Uint8Array>): Arbitraries<QueryType> {
  return {
    get: fc.record({ type: fc.constant('get' as const), key }),
    list: fc.record({
      type: fc.constant('list' as const),
      prefix: key,
      after: fc.option(key),
      limit,
      keysOnly: fc.boolean(),
    }),
    range: fc.record({
      type: fc.constant('range' as const),
      from: key,
      to: fc.option(key),
      revision: u64,
      limit,
      keysOnly: fc.boolean(),
    }),
    ttl: fc.record({ type: fc.constant('ttl' as const), key }),
    leases: fc.record({ type: fc.constant('leases' as const), after: u64, limit }),
    queues: fc.record({
      type: fc.constant('queues' as const),
      prefix: key,
      after: fc.option(key),
      limit,
    }),
  }
}

export function itemQueries(key: fc.Arbitrary<Uint8Array>): fc.Arbitrary<ItemQuery> {
  const { get, list } = queriesByType(key)
  return fc.oneof(get, list)
}

/** Those of the arbitraries whose row lets them be a step of a transaction. */
function stepsAmong(arbitraries: object): fc.Arbitrary<TransactionStep>[] {
  return Object.entries(arbitraries).flatMap(([type, one]) => {
    return isStepType(type as StepType) ? [one] : []
  })
}

/**
 * On several keys or none, of every type in the table. Steps that write one key twice are left out,
 * because they are malformed.
 */
export function wideOperations(
  parts: Omit<OperationParts, 'condition'>,
): fc.Arbitrary<MultiKeyOperation> {
  const { key, value, lease = fc.integer({ min: 1, max: 9 }) } = parts
  const { ttlMs = fc.integer({ min: 1000, max: 86_400_000 }) } = parts
  const none = fc.constant<Condition>({ type: 'none' })
  const others: Arbitraries<Exclude<OperationTypeWith<{ scope: 'wide' }>, 'transaction'>> = {
    deleteRange: fc.record({
      type: fc.constant('deleteRange' as const),
      from: key,
      to: fc.option(key),
    }),
    grantLease: fc.record({ type: fc.constant('grantLease' as const), ttlMs }),
    keepLease: fc.record({ type: fc.constant('keepLease' as const), lease }),
    revokeLease: fc.record({ type: fc.constant('revokeLease' as const), lease }),
    claim: fc.record({
      type: fc.constant('claim' as const),
      queue,
      ttlMs,
      places: fc.nat(3),
      value,
    }),
  }
  const step: fc.Arbitrary<TransactionStep> = fc.oneof(
    { weight: 5, arbitrary: kvOperations({ ...parts, condition: none }) },
    ...stepsAmong({ ...others, ...queriesByType(key) }),
  )
  const comparison = fc
    .tuple(
      fc.constantFrom(...COMPARE_TARGETS),
      fc.constantFrom(...RELATIONS),
      key,
      fc.nat(9),
      value,
    )
    .map(([target, relation, of, number, bytes]) => {
      const operand = target === 'value' ? bytes : number
      return { key: of, target, relation, operand } as Comparison
    })
  const steps = fc.array(step, { maxLength: 4 })
  const transaction = fc.record({
    type: fc.constant('transaction' as const),
    if: fc.array(comparison, { maxLength: 3 }),
    do: steps,
    else: steps,
  })
  return fc.oneof(
    { weight: 5, arbitrary: transaction.filter(isWellFormed) },
    ...Object.values(others),
  )
}

/** Encoded, of either scope. */
export function encodedOperations(parts: OperationParts): fc.Arbitrary<Uint8Array> {
  return fc.oneof(
    kvOperations(parts).map(encodeKvOperation),
    wideOperations(parts).map(encodeMultiKeyOperation),
  )
}

function isWellFormed(operation: MultiKeyOperation): boolean {
  try {
    decodeMultiKeyOperation(encodeMultiKeyOperation(operation))
    return true
  } catch {
    return false
  }
}

const bytes = fc.uint8Array({ maxLength: 40 })
const u32 = fc.oneof(fc.nat(20), fc.nat(0xffff_ffff))
const u64 = fc.oneof(fc.nat(20), fc.maxSafeNat())
const keyTtlMs = fc.integer({ min: 1, max: KEY_TTL_MS_MAX })
const condition: fc.Arbitrary<Condition> = fc.oneof(
  fc.constantFrom<Condition>({ type: 'none' }, { type: 'absent' }, { type: 'exists' }),
  fc.record({ type: fc.constant('value' as const), value: bytes }),
  fc.record({ type: fc.constant('revision' as const), revision: u64 }),
)

export const kvOperation = kvOperations({ key: bytes, value: bytes, condition, keyTtlMs })
export const kvQuery: fc.Arbitrary<KvQuery> = fc.oneof(...Object.values(queriesByType(bytes)))
export const kvItem: fc.Arbitrary<KvItem> = fc.record({
  key: bytes,
  value: bytes,
  revision: u64,
  createRevision: u64,
  version: u64,
  lease: u64,
  mediaType: fc.oneof(fc.constant(''), mediaType),
})

/**
 * The fields of a refused answer, of one that is not, and nothing but the reason when the operation
 * was malformed.
 */
function answers<T extends object>(
  fields: { readonly [Name in keyof T]: fc.Arbitrary<T[Name]> },
  malformed: NoInfer<T>,
): fc.Arbitrary<T & { readonly refused?: ResultRefusal }> {
  const reasons = RESULTS.slice(2).filter((reason) => reason !== 'malformed') as ResultRefusal[]
  return fc.oneof(
    { weight: 4, arbitrary: fc.record(fields) },
    fc.record({ ...fields, refused: fc.constantFrom(...reasons) }),
    fc.constant({ ...malformed, refused: 'malformed' as const }),
  ) as fc.Arbitrary<T & { readonly refused?: ResultRefusal }>
}

const kvResult = answers(
  { succeeded: fc.boolean(), revision: u64, existed: fc.boolean() },
  { succeeded: false, revision: 0, existed: false },
).map((result) => ('refused' in result ? { ...result, succeeded: false } : result))
const counted = fc.record({
  succeeded: fc.constant(true),
  revision: u64,
  existed: fc.boolean(),
  count: fc.constantFrom(0, -7, Number.MAX_SAFE_INTEGER),
})
const transactionResult = answers(
  { succeeded: fc.boolean(), revision: u64, results: fc.array(bytes, { maxLength: 4 }) },
  { succeeded: false, revision: 0, results: [] },
).map((result) => ('refused' in result ? { ...result, succeeded: false } : result))

interface Codec<T> {
  readonly name: string
  readonly values: fc.Arbitrary<T>
  readonly encode: (value: T) => Uint8Array
  readonly decode: (bytes: Uint8Array) => T
}

function codec<T>(
  decode: (bytes: Uint8Array) => T,
  encode: (value: T) => Uint8Array,
  values: fc.Arbitrary<T>,
): Codec<never> {
  return { name: decode.name, values, encode, decode } as unknown as Codec<never>
}

const kvEvent = fc.record({
  type: fc.constantFrom('put' as const, 'delete' as const),
  item: kvItem,
  previous: fc.option(kvItem),
})

/** Every codec of protocol/kv/, by the name of its decoder. */
export const KV_CODECS: readonly Codec<never>[] = [
  codec(decodeKvOperation, encodeKvOperation, kvOperation),
  codec(
    decodeMultiKeyOperation,
    encodeMultiKeyOperation,
    wideOperations({ key: bytes, value: bytes }),
  ),
  codec(
    decodeOperation,
    (one) => ('condition' in one ? encodeKvOperation(one) : encodeMultiKeyOperation(one)),
    fc.oneof(kvOperation, wideOperations({ key: bytes, value: bytes })),
  ),
  codec(decodeKvQuery, encodeKvQuery, kvQuery),
  codec(decodeKvResult, encodeKvResult, fc.oneof(kvResult, counted)),
  codec(
    decodeRangeDeleteResult,
    encodeRangeDeleteResult,
    answers(
      { revision: u64, deleted: u32, more: fc.boolean() },
      { revision: 0, deleted: 0, more: false },
    ),
  ),
  codec(decodeTransactionResult, encodeTransactionResult, transactionResult),
  codec(
    decodeLeaseResult,
    encodeLeaseResult,
    answers({ lease: u64, ttlMs: u32 }, { lease: 0, ttlMs: 0 }),
  ),
  codec(decodeKvGot, encodeKvGot, fc.option(kvItem)),
  codec(
    decodeKvList,
    encodeKvList,
    fc.record({ items: fc.array(kvItem, { maxLength: 6 }), more: fc.boolean() }),
  ),
  codec(
    decodeLeaseList,
    encodeLeaseList,
    fc.record({
      leases: fc.array(fc.record({ lease: u64, ttlMs: u32, remainingMs: u32, keys: u32 })),
      more: fc.boolean(),
    }),
  ),
  codec(
    decodeRangePage,
    encodeRangePage,
    fc.record({
      items: fc.array(kvItem, { maxLength: 3 }),
      more: fc.boolean(),
      oldestRevision: u64,
      latestRevision: u64,
    }),
  ),
  codec(decodeKvTtl, encodeKvTtl, fc.oneof(u64, fc.constantFrom(null, Number.POSITIVE_INFINITY))),
  codec(
    decodeClaimResult,
    encodeClaimResult,
    answers(
      { lease: u64, token: u64, isHeld: fc.boolean() },
      { lease: 0, token: 0, isHeld: false },
    ),
  ),
  codec(decodeClaimStatus, encodeClaimStatus, fc.constantFrom(...CLAIM_STATUSES)),
  codec(
    decodeQueuePage,
    encodeQueuePage,
    fc.record({
      queues: fc.array(
        fc.record({ queue, count: u32, claims: fc.array(kvItem, { maxLength: 2 }) }),
        { maxLength: 3 },
      ),
      more: fc.boolean(),
    }),
  ),
  codec(decodeKvEvent, encodeKvEvent, kvEvent),
]

export const changes: fc.Arbitrary<Changes> = fc.record({
  from: u64,
  skip: u32,
  events: fc.array(kvEvent, { maxLength: 4 }),
})

export function encodeEvents({ events, ...next }: Changes): Uint8Array {
  const writer = new ByteWriter()
  for (const event of events) writer.bytes(encodeKvEvent(event))
  return encodeChanges(next, writer.finish())
}
