// long
// timeout: 300 s
/** Each decoder accepts or refuses a large input without a crash. bench/decoders.ts times them. */
import { inspect } from 'node:util'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Dice } from '../../../node/testing/dice.ts'
import { SEED } from '../../support/seed.ts'
import { rounds } from '../../support/short-run.ts'
import { LARGE_ROWS, largeInputs } from './large-inputs.ts'

const count = rounds('decoders', { short: 8, long: LARGE_ROWS.length })

for (const row of new Dice(SEED).shuffle(LARGE_ROWS).slice(0, count)) {
  test(row.name, async () => {
    for (const input of await largeInputs(row)) {
      try {
        row.decode(input as never)
      } catch (error) {
        assert.unreachable(`${error}, after ${inspect(input, { maxStringLength: 100 })}`)
      }
    }
  })
}

test.run()
