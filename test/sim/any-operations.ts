/**
 * Operations of every type and with every step that protocol/kv/operation-table.ts has, for the
 * clients of a world. They stay on keys of their own and name no lease that exists, so only the
 * model judges them.
 */
import * as fc from 'fast-check'
import {
  type Condition,
  encodeKvOperation,
  encodeMultiKeyOperation,
  rangeOf,
} from '../../protocol/protocol.ts'
import { encodedOperations } from '../support/kv-codecs.ts'

const ENCODER = new TextEncoder()
const oneOf = (...texts: string[]) => fc.constantFrom(...texts.map((text) => ENCODER.encode(text)))

/** They sort behind all other keys, so a range without an end holds no others. */
const key = oneOf('~a', '~aa', '~b', '~c')
const value = oneOf('', '1', '-3', 'text')
const condition = fc.oneof(
  fc.constantFrom<Condition>({ type: 'none' }, { type: 'absent' }, { type: 'exists' }),
  value.map((expected): Condition => ({ type: 'value', value: expected })),
)

const sampled = await fc.sample(
  encodedOperations({
    key,
    value,
    condition,
    lease: fc.constant(Number.MAX_SAFE_INTEGER),
    ttlMs: fc.constant(1000),
    keyTtlMs: fc.constantFrom(1, 700, 5000),
  }),
  { seed: 1, numRuns: 300 },
)

/** Writes in and around the keys of apps, and deletes of which only the narrow one reaches them. */
const aroundApps = [
  ...['fun', 'functions/a', 'functions/b', 'funny'].map((key) =>
    encodeKvOperation({
      type: 'put',
      key: ENCODER.encode(key),
      value: ENCODER.encode('1'),
      condition: { type: 'none' },
    }),
  ),
  ...['fun', 'functions', 'functions/'].map((prefix) =>
    encodeMultiKeyOperation({ type: 'deleteRange', ...rangeOf(ENCODER.encode(prefix)) }),
  ),
]

/** The same in every process. */
export const ANY_OPERATIONS: readonly Uint8Array[] = [sampled, ...Array(6).fill(aroundApps)].flat()
