/** The size limits hold in every part of a transaction: its comparisons and both branches. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { refusalOf, requireSizes } from '../../../../node/gateway/requests/request-checks.ts'
import { toTransaction } from '../../../../protocol/kv/transaction.ts'

const LIMITS = { keyBytesMax: 4, valueBytesMax: 8, stepsMax: 2 }

const sizes = suite('sizes in a transaction')

for (const part of ['if', 'do', 'else'] as const) {
  sizes(`a key or value in ${part} may reach its limit, and not pass it`, () => {
    const codeWith = (keyBytes: number, valueBytes: number) => {
      const key = 'k'.repeat(keyBytes)
      const value = 'v'.repeat(valueBytes)
      const item = part === 'if' ? [key, 'value', '=', value] : ['put', key, value]
      const transaction = toTransaction({ do: [], [part]: [item] } as never)
      return refusalOf(() => requireSizes(transaction, LIMITS))?.code ?? null
    }
    assert.equal([codeWith(4, 8), codeWith(5, 8), codeWith(4, 9)], [null, 'too-large', 'too-large'])
  })
}

sizes.run()
