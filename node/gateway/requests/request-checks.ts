/**
 * The check of a client's bytes at the boundary, before they are kept or replicated: shape, and the
 * limits on keys and values. The state machine must never be the first to see that a command is
 * malformed or too large.
 */
import { createHash } from 'node:crypto'
import { equalBytes, invalidRequestText, MalformedError } from '../../../protocol/bytes.ts'
import {
  type Command,
  decodeCommand,
  decodeKvQuery,
  decodeOperation,
  type ErrorBody,
  errorOfRefusal,
  isSharedLease,
  KEYED_HEADER_BYTES,
  type KvQuery,
  type Operation,
  operationOf,
  partsOf,
  RESULTS,
} from '../../../protocol/protocol.ts'
import type { Service } from '../../service.ts'
import type { GatewayLimits } from '../limits.ts'
import { hasTooManySteps } from './item-counts.ts'
import { Refusal, refuse, tooLarge } from './refusal.ts'

export type SizeLimits = Pick<GatewayLimits, 'keyBytesMax' | 'valueBytesMax' | 'stepsMax'>

/**
 * A `keyed` command, one with an idempotency key, holds the hash of that key, then at this offset
 * the hash of the operation, then the operation.
 */
const REQUEST_HASH_START = 32

/** The checks on bytes that go to the state machine. Bytes that cause no error are passed on. */
export interface Checks {
  readonly command: (bytes: Uint8Array, limits: SizeLimits) => ErrorBody | Command
  readonly query: (bytes: Uint8Array, limits: SizeLimits) => ErrorBody | null
  /**
   * Returns the error that a client gets instead of this outcome of its command, or null to send
   * the outcome.
   */
  readonly outcome: (bytes: Uint8Array) => ErrorBody | null
}

/** The checks for the key-value state machine. */
export const KEY_VALUE_CHECKS: Checks = {
  command: checkCommand,
  query: checkQuery,
  outcome: checkOutcome,
}

const CLAIMED = RESULTS.indexOf('claimed')

/**
 * Returns the error for a write that was refused because its key is the claim of a lock, which only
 * the end of its lease may remove. Byte 0 is the session's status, and byte 1 the result's.
 */
function checkOutcome(bytes: Uint8Array): ErrorBody | null {
  return bytes[1] === CLAIMED ? errorOfRefusal('claimed') : null
}

/**
 * For the state machine of an embedding program. Only that machine knows what its bytes mean, so
 * the gateway checks their size alone.
 */
export const OPAQUE_CHECKS: Checks = {
  command: (bytes, limits) => checkCommand(bytes, limits, requireOpaque),
  query: (bytes, limits) => refusalOf(() => requireSize('a query', bytes, limits.valueBytesMax)),
  outcome: () => null,
}

/** Returns the decoded command, or the error that refuses it. */
export function checkCommand(
  bytes: Uint8Array,
  limits: SizeLimits,
  requireFit = requireEncoded,
): ErrorBody | Command {
  try {
    const command = decodeCommand(bytes)
    const encoded = operationOf(command)
    if (encoded !== null) requireFit(encoded, limits)
    requireHash(command)
    return command
  } catch (error) {
    return errorBodyOf(error)
  }
}

/** Returns the error that refuses the query, or null. */
export function checkQuery(bytes: Uint8Array, limits: SizeLimits): ErrorBody | null {
  return refusalOf(() => requireSizes(decodeKvQuery(bytes), limits))
}

/**
 * Returns a Refusal when the request names another cluster than this node's, and otherwise null.
 */
export function checkCluster(
  service: Service,
  wanted: string | string[] | undefined,
): Refusal | null {
  if (wanted === undefined) return null
  const { clusterId } = service.status()
  if (clusterId === wanted) return null
  if (clusterId === null)
    return refuse(
      'not-founded',
      'this node has no cluster yet: wait until it has formed or joined one, or ask another node',
    )
  return refuse(
    'wrong-cluster',
    `this node is in cluster ${clusterId}, not in ${wanted} as the request's Raft-Cluster-Id says: check the node's address`,
  )
}

/**
 * Runs `check`, and returns its Refusal or MalformedError as an ErrorBody, or null if it passes.
 */
export function refusalOf(check: () => void): ErrorBody | null {
  try {
    check()
    return null
  } catch (error) {
    return errorBodyOf(error)
  }
}

/** Returns the result of `make`, and turns its MalformedError into a Refusal. */
export function wellFormed<T>(make: () => T): T {
  try {
    return make()
  } catch (error) {
    throw asRefusal(error)
  }
}

/** As `asRefusal`, for a request that the client itself has encoded. */
function errorBodyOf(error: unknown): ErrorBody {
  if (error instanceof MalformedError) return refuse('bad-request', invalidRequestText(error)).body
  return asRefusal(error).body
}

/** Converts an error that the client caused into a Refusal, and rethrows any other. */
function asRefusal(error: unknown): Refusal {
  if (error instanceof MalformedError) return refuse('bad-request', error.message)
  if (error instanceof Refusal) return error
  throw error
}

// --- each of these throws a Refusal --------------------------------------------------------------

/** Encodes an operation for the log with `encode`, and checks the result. */
export function checkedOperation(encode: () => Uint8Array, limits: SizeLimits): Uint8Array {
  return wellFormed(() => {
    const encoded = encode()
    requireEncoded(encoded, limits)
    return encoded
  })
}

function requireOpaque(encoded: Uint8Array, limits: SizeLimits): void {
  requireSize('an operation', encoded, limits.valueBytesMax)
}

function requireEncoded(encoded: Uint8Array, limits: SizeLimits): void {
  if (hasTooManySteps(encoded, limits.stepsMax)) throw tooManySteps(limits)
  const operation = decodeOperation(encoded)
  requireSizes(operation, limits)
  if (operation.type !== 'keepLease' && operation.type !== 'revokeLease') return
  if (!isSharedLease(operation.lease)) return
  const message = `all keys that expire at one time share the lease ${operation.lease}: put your key again, or delete it`
  throw refuse('bad-request', message)
}

export function requireSizes(request: Operation | KvQuery, limits: SizeLimits): void {
  // The most frequent read skips the list of parts, which would be allocated for each one.
  if (request.type === 'get') return requireKey(request.key, limits)
  if (request.type === 'transaction') requireSteps([request.if, request.do, request.else], limits)
  for (const part of partsOf(request)) {
    switch (part.kind) {
      case 'key':
        requireKey(part.bytes, limits)
        break
      case 'value':
        requireValue(part.bytes, limits)
        break
      case 'bound':
        requireBound(part.bytes, limits)
        break
      case 'range':
        requireBound(part.from, limits)
        requireBound(part.to, limits)
        break
      default:
        part satisfies never
    }
  }
}

export function requireSteps(lists: readonly unknown[], limits: SizeLimits): void {
  if (lists.some((list) => Array.isArray(list) && list.length > limits.stepsMax)) {
    throw tooManySteps(limits)
  }
}

function tooManySteps({ stepsMax }: SizeLimits): Refusal {
  return refuse('too-large', `a transaction may have at most ${stepsMax} comparisons and steps`)
}

/**
 * Checks that the second hash in a keyed command is the hash of its operation. Otherwise a client
 * could run an operation of its own under the idempotency key and hash of another client's request,
 * and that request would count as a repeat: answered `done`, and never run.
 */
function requireHash({ kind, operation }: Command): void {
  if (kind !== 'keyed') return
  const claimed = operation.subarray(REQUEST_HASH_START, KEYED_HEADER_BYTES)
  const actual = createHash('sha256').update(operation.subarray(KEYED_HEADER_BYTES)).digest()
  if (equalBytes(claimed, actual)) return
  throw refuse('bad-request', 'the hash in a keyed command must be the SHA-256 of its operation')
}

export function requireKey(key: Uint8Array, limits: SizeLimits): void {
  if (key.length === 0)
    throw refuse('bad-request', 'a key must have at least one byte, but is empty')
  requireBound(key, limits)
}

function requireValue(value: Uint8Array, limits: SizeLimits): void {
  requireSize('a value', value, limits.valueBytesMax)
}

/**
 * Checks a prefix or a bound of a range against the size limit of a key. Unlike a key, it may be
 * empty.
 */
export function requireBound(bound: Uint8Array | null, limits: SizeLimits): void {
  requireSize('a key', bound, limits.keyBytesMax)
}

export function requireSize(what: string, bytes: Uint8Array | null, bytesMax: number): void {
  if (bytes !== null && bytes.length > bytesMax) throw tooLarge(what, bytes.length, bytesMax)
}
