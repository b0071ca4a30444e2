/**
 * What the clients of a world do beyond one key: transactions over pairs of keys, counters and
 * leases. Every answer is compared with the model by clients.ts. Here stands what a client can
 * judge by itself, and what the judge of histories learns of each key.
 */

import type { Dice } from '../../node/testing/dice.ts'
import {
  type Comparison,
  decodeKvGot,
  decodeKvResult,
  decodeLeaseResult,
  decodeTransactionResult,
  encodeKvOperation,
  encodeMultiKeyOperation,
  type KvOperation,
  rangeOf,
  type TransactionStep,
} from '../../protocol/protocol.ts'
import { ANY_OPERATIONS } from './any-operations.ts'
import { wrong } from './failure.ts'
import type { Operation } from './history.ts'

/** What one write tells the judge about one key. */
type Note = Pick<Operation, 'op' | 'key' | 'value' | 'expected' | 'status' | 'output'>

/**
 * One write and what its answer means; null: its fate is unknown. `callUs`: when it was first sent.
 */
export interface Work {
  readonly operation: Uint8Array
  readonly told: (
    result: Uint8Array | null,
    times: { readonly callUs: number; readonly nowUs: number },
  ) => readonly Note[]
}

const ENCODER = new TextEncoder()
const DECODER = new TextDecoder()
const condition = { type: 'none' } as const
const PAIRS = 2
/**
 * Of true time, what passes at least while the fastest clock of a world counts a whole (options.ts:
 * clockPpmSpread).
 */
const FASTEST_CLOCK = 0.8

function put(key: string, value: string, lease = 0): KvOperation {
  const parts = { type: 'put', key: ENCODER.encode(key), value: ENCODER.encode(value) } as const
  return { ...parts, condition, ...(lease > 0 && { lease }) }
}

function get(key: string): TransactionStep {
  return { type: 'get', key: ENCODER.encode(key) }
}

/**
 * A counter as the judge knows it: as many ones as it counts. An increment by 1 is then an append,
 * and one whose result is known a comparison that held.
 */
export function unary(value: string | null): string | null {
  return value === null ? null : '1'.repeat(Number(value))
}

/** Its last step cannot run, so that nothing of it does. */
const DOOMED: Work = {
  operation: encodeMultiKeyOperation({
    type: 'transaction',
    if: [],
    do: [put('p0a', 'half'), put('doomed', '', Number.MAX_SAFE_INTEGER)],
    else: [],
  }),
  told: () => [],
}

interface Lease {
  readonly id: number
  readonly ttlMs: number
  /** It cannot end before its time is over from here on. */
  readonly keptUs: number
}

export class MultiKeyWork {
  readonly #client: number
  readonly #dice: Dice
  #lease: Lease | null = null

  constructor(client: number, dice: Dice) {
    this.#client = client
    this.#dice = dice
  }

  next(token: () => string): Work {
    const roll = this.#dice.below(10)
    const rare = this.#dice.below(16)
    if (rare === 0) return DOOMED
    if (rare < 4) return { operation: this.#dice.pick(ANY_OPERATIONS), told: () => [] }
    if (roll < 3) return this.#increment(`n${this.#dice.below(2)}`)
    const pair = `p${this.#dice.below(PAIRS)}`
    if (roll < 5) return this.#writePair([`${pair}a`, `${pair}b`], token())
    if (roll < 6) return this.#readPair([`${pair}a`, `${pair}b`])
    if (roll < 7) return this.#deletePair(pair)
    if (this.#lease === null) return this.#grant(1000 * (1 + this.#dice.below(8)))
    if (roll < 8) return this.#attach(this.#lease, token())
    return this.#dice.below(6) === 0 ? this.#revoke(this.#lease) : this.#keep(this.#lease)
  }

  #increment(key: string): Work {
    const value = ENCODER.encode('1')
    const operation = { type: 'increment', key: ENCODER.encode(key), value, condition } as const
    return {
      operation: encodeKvOperation(operation),
      told: (result) => {
        const note = { key, output: null }
        if (result === null) {
          return [{ ...note, op: 'append', value: '1', expected: null, status: 'unknown' }]
        }
        const { count = 0 } = decodeKvResult(result)
        const expected = count === 1 ? null : unary(String(count - 1))
        return [{ ...note, op: 'cas', value: unary(String(count)), expected, status: 'ok' }]
      },
    }
  }

  /**
   * Only transactions write these keys, always both of them and the same value. Half of them only
   * if the first is absent.
   */
  #writePair([first, second]: readonly [string, string], value: string): Work {
    const absent: Comparison = {
      key: ENCODER.encode(first),
      target: 'version',
      relation: '=',
      operand: 0,
    }
    const isConditional = this.#dice.below(2) === 0
    const operation = encodeMultiKeyOperation({
      type: 'transaction',
      if: isConditional ? [absent] : [],
      do: [put(first, value), put(second, value), get(first)],
      else: [get(first), get(second)],
    })
    const noted = (status: 'ok' | 'unknown'): Note[] => {
      const op = isConditional ? 'cas' : 'put'
      return [first, second].map((key) => ({
        ...{ op, key, value, expected: null, status, output: null },
      }))
    }
    const told: Work['told'] = (result) => {
      if (result === null) return noted('unknown')
      const { succeeded, results } = decodeTransactionResult(result)
      return succeeded ? noted('ok') : this.#sawPair([first, second], results)
    }
    return { operation, told }
  }

  #readPair(keys: readonly [string, string]): Work {
    const steps = keys.map(get)
    const parts = { type: 'transaction', if: [], do: steps, else: [] } as const
    const told: Work['told'] = (result) => {
      return result === null ? [] : this.#sawPair(keys, decodeTransactionResult(result).results)
    }
    return { operation: encodeMultiKeyOperation(parts), told }
  }

  #sawPair(keys: readonly [string, string], results: readonly Uint8Array[]): Note[] {
    const values = results.map((result) => {
      const item = decodeKvGot(result)
      return item === null ? null : DECODER.decode(item.value)
    })
    if (values.length !== 2 || values[0] !== values[1]) {
      wrong('torn', `a transaction is seen in part: ${keys.join(', ')} are ${values.join(', ')}`)
    }
    return keys.map((key, at) => ({
      ...{ op: 'get', key, value: null, expected: null, status: 'ok', output: values[at] ?? null },
    }))
  }

  #deletePair(pair: string): Work {
    const range = rangeOf(ENCODER.encode(pair))
    const told: Work['told'] = (result) => {
      const status = result === null ? 'unknown' : 'ok'
      return [`${pair}a`, `${pair}b`].map((key) => ({
        ...{ op: 'delete', key, value: null, expected: null, status, output: null },
      }))
    }
    return { operation: encodeMultiKeyOperation({ type: 'deleteRange', ...range }), told }
  }

  #grant(ttlMs: number): Work {
    return {
      operation: encodeMultiKeyOperation({ type: 'grantLease', ttlMs }),
      told: (result, { callUs }) => {
        if (result === null) return []
        const { lease } = decodeLeaseResult(result)
        this.#lease = { id: lease, ttlMs, keptUs: callUs }
        return []
      },
    }
  }

  #keep(lease: Lease): Work {
    return {
      operation: encodeMultiKeyOperation({ type: 'keepLease', lease: lease.id }),
      told: (result, { callUs, nowUs }) => {
        if (result === null || this.#lease?.id !== lease.id) return []
        if (decodeLeaseResult(result).refused !== undefined) this.#ended(nowUs)
        else if (callUs > this.#lease.keptUs) this.#lease = { ...this.#lease, keptUs: callUs }
        return []
      },
    }
  }

  /** Its key is not told to the judge, because it goes by itself. The model knows when. */
  #attach(lease: Lease, value: string): Work {
    return {
      operation: encodeKvOperation(put(`l${this.#client}`, value, lease.id)),
      told: (result, { nowUs }) => {
        const isGone = result !== null && decodeKvResult(result).refused !== undefined
        if (isGone && this.#lease?.id === lease.id) this.#ended(nowUs)
        return []
      },
    }
  }

  #revoke(lease: Lease): Work {
    this.#lease = null
    return {
      operation: encodeMultiKeyOperation({ type: 'revokeLease', lease: lease.id }),
      told: () => [],
    }
  }

  /** No clock of the cluster may have ended it before its time was over, as true time goes by. */
  #ended(nowUs: number): void {
    const { ttlMs, keptUs } = this.#lease as Lease
    this.#lease = null
    const livedMs = (nowUs - keptUs) / 1000
    if (livedMs < ttlMs * FASTEST_CLOCK) {
      wrong('lease', `a lease of ${ttlMs} ms has ended ${livedMs} ms after it was kept alive`)
    }
  }
}
