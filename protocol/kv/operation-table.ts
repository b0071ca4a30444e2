/**
 * Every operation and query of the key-value machine, one row each. Decoders, feature levels, the
 * quota, the generators of the tests and the simulator's workload follow from these rows. Pure.
 */
import { namesByCode } from '../bytes.ts'

interface Row {
  /**
   * The first byte of the encoding. A code is never reused for another operation, or another query.
   */
  readonly code: number
  /**
   * The feature level (docs/reference/compatibility.md) from which this operation or query may be a
   * step of a transaction, or null if never. Without this level members would diverge: one that
   * does not know a step would refuse the whole transaction, while newer members would run it.
   */
  readonly stepLevel: number | null
}

interface OperationRow extends Row {
  /**
   * The feature level that introduces the operation. Nodes refuse it until every member runs a
   * version that knows it.
   */
  readonly level: number
  /**
   * `key` is a single-key operation with a condition (`encodeKvOperation`). `wide` is a multi-key
   * or keyless one (`encodeMultiKeyOperation`).
   */
  readonly scope: 'key' | 'wide'
  /**
   * Whether the operation carries a value besides its key and condition. Rows of scope `key` must
   * set it: their type and encoding depend on it.
   */
  readonly hasValue?: boolean
  /** How much it can add to the state for its size in the log: see GROWTH_PER_BYTE. */
  readonly growth: Growth
  /** Set when the effect of the operation depends on the current log time. */
  readonly needsTime?: true
}

/**
 * The most bytes that one byte in the log can add to the state. The worst case of `plain` is a put
 * of an empty key: 52 bytes in the log, and 64 in the state. That of `dense` is a step that puts an
 * empty value under a one-byte key with a lease: 20 bytes in the log, and 130 in the state.
 */
export const GROWTH_PER_BYTE = { none: 0, plain: 1.3, dense: 6.5 } as const
export type Growth = keyof typeof GROWTH_PER_BYTE

export const OPERATIONS = {
  put: { code: 1, level: 1, stepLevel: 1, scope: 'key', growth: 'plain', hasValue: true },
  delete: { code: 2, level: 1, stepLevel: 1, scope: 'key', growth: 'none', hasValue: false },
  append: { code: 3, level: 1, stepLevel: 1, scope: 'key', growth: 'plain', hasValue: true },
  /** The value of an increment is the amount to add, in decimal digits like the counter itself. */
  increment: { code: 4, level: 1, stepLevel: 1, scope: 'key', growth: 'plain', hasValue: true },
  deleteRange: { code: 16, level: 1, stepLevel: 1, scope: 'wide', growth: 'none' },
  transaction: { code: 17, level: 1, stepLevel: null, scope: 'wide', growth: 'dense' },
  grantLease: {
    code: 18,
    level: 1,
    stepLevel: null,
    scope: 'wide',
    growth: 'dense',
    needsTime: true,
  },
  keepLease: {
    code: 19,
    level: 1,
    stepLevel: null,
    scope: 'wide',
    growth: 'none',
    needsTime: true,
  },
  revokeLease: { code: 20, level: 1, stepLevel: null, scope: 'wide', growth: 'none' },
  claim: { code: 21, level: 2, stepLevel: null, scope: 'wide', growth: 'dense', needsTime: true },
} as const satisfies Record<string, OperationRow>

/**
 * A query outside a transaction needs no feature level, because one node answers it and it is never
 * in the log.
 */
export const QUERIES = {
  get: { code: 1, stepLevel: 1 },
  list: { code: 2, stepLevel: 1 },
  leases: { code: 3, stepLevel: null },
  ttl: { code: 8, stepLevel: null },
  queues: { code: 4, stepLevel: null },
  range: { code: 5, stepLevel: null },
} as const satisfies Record<string, Row>

/**
 * The first byte of etcd's requests (../etcd/requests.ts), as operations and as queries. No row may
 * have it.
 */
export const ETCD_CODE = 22

/** The union of the names of those rows in `Table` whose fields match `Values`. */
type NamesIn<Table, Values> = {
  [Name in keyof Table]: Table[Name] extends Values ? Name : never
}[keyof Table]

export type OperationType = keyof typeof OPERATIONS
export type OperationTypeWith<Values extends Partial<OperationRow>> = NamesIn<
  typeof OPERATIONS,
  Values
>
export type QueryType = keyof typeof QUERIES
export type StepType = NamesIn<typeof OPERATIONS & typeof QUERIES, { stepLevel: number }>

export const OPERATION_BY_CODE = namesByCode(OPERATIONS)
export const QUERY_BY_CODE = namesByCode(QUERIES)

const ROWS = { ...OPERATIONS, ...QUERIES }
const ROW_BY_CODE = Array.from({ length: 256 }, (_, code): OperationRow | undefined => {
  return Object.values(OPERATIONS).find((row) => row.code === code)
})

export const STEP_TYPES = (Object.keys(ROWS) as (keyof typeof ROWS)[]).filter(isStepType)

export function isStepType(type: OperationType | QueryType): type is StepType {
  return ROWS[type].stepLevel !== null
}

export function levelOfStep(type: StepType): number {
  return ROWS[type].stepLevel
}

/** Undefined when no operation has this code. */
export function rowOfCode(code: number | undefined): OperationRow | undefined {
  return code === undefined ? undefined : ROW_BY_CODE[code]
}

export function typesOfScope<Scope extends OperationRow['scope']>(
  scope: Scope,
): OperationTypeWith<{ scope: Scope }>[] {
  const types = [...OPERATION_BY_CODE.values()].filter((type) => OPERATIONS[type].scope === scope)
  return types as OperationTypeWith<{ scope: Scope }>[]
}

/**
 * Whether the encoded operation has scope `wide`, so that `decodeMultiKeyOperation` reads it and
 * not `decodeKvOperation`.
 */
export function hasMultiKeyCode(operation: Uint8Array): boolean {
  return rowOfCode(operation[0])?.scope === 'wide'
}

/**
 * Whether an operation with this code may take much longer to apply than its encoded size suggests.
 */
export function mayTakeLong(code: number): boolean {
  return code === OPERATIONS.append.code || rowOfCode(code)?.scope === 'wide'
}
