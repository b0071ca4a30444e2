/**
 * Random commands give the same state and result as the same function on a plain deep copy.
 * `MACHINE_SEEDS=2000` for more.
 */
import { isDeepStrictEqual } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { defineMachine } from '../../../../node/machines/define-machine.ts'
import type { StateMachine } from '../../../../node/state/machine.ts'
import { Dice } from '../../../../node/testing/dice.ts'
import { SimulatedCluster } from '../../../../node/testing/testing.ts'
import { encodeCall } from '../../../../protocol/calls.ts'
import { PlainCopy, RANDOM_COMMANDS, resultText } from '../../../support/random-commands.ts'
import { rounds } from '../../../support/short-run.ts'

const SEEDS = Number(process.env.MACHINE_SEEDS ?? rounds('seeds', { short: 6, long: 30 }))
const COMMANDS = 100
const ARGUMENT = { list: [1, { a: 2 }], b: {} }
const ALL = encodeCall('all', [])

function restored(clone: StateMachine): StateMachine {
  const restorer = clone.restorer()
  for (const piece of clone.pieces()) restorer.write(piece)
  return restorer.finish()
}

const model = suite('a defined machine and a plain deep copy')

model('agree on each result, state and hash, also across snapshots', () => {
  let refused = 0
  for (let seed = 1; seed <= SEEDS; seed++) {
    const dice = new Dice(seed)
    const plain = new PlainCopy(seed % 5 === 0 ? '[[1],{"a":[]}]' : undefined)
    const fresh = () => defineMachine({ ...RANDOM_COMMANDS, initial: JSON.parse(plain.text) })()
    let machine = fresh()
    for (let at = 0; at < COMMANDS; at++) {
      const where = `seed ${seed}, command ${at}`
      const draw = dice.next()
      const before = { text: plain.text, hash: machine.hash() }
      const clone = dice.below(10) === 0 ? machine.clone() : null
      const call = encodeCall('scramble', [draw, ARGUMENT])
      const result = plain.scramble(draw, ARGUMENT)
      if (result === null) refused++
      assert.is(resultText(machine.apply(call)), result, where)
      if (clone !== null) {
        machine = restored(clone)
        assert.is(machine.hash(), before.hash, where)
        assert.is(resultText(machine.apply(call)), result, where)
      }
      assert.is(resultText(machine.query(ALL)), plain.text, where)
      assert.is(machine.hash(), fresh().hash(), where)
      const isSame = isDeepStrictEqual(JSON.parse(before.text), JSON.parse(plain.text))
      assert.is(machine.hash() === before.hash, isSame, where)
    }
  }
  const share = refused / (SEEDS * COMMANDS)
  assert.ok(share > 0.1 && share < 0.6, `${share} of the commands were refused`)
})

model('agree in a cluster whose members restart', () => {
  const cluster = new SimulatedCluster({ machine: defineMachine(RANDOM_COMMANDS), seed: 1 })
  const plain = new PlainCopy()
  for (let draw = 1; draw <= 90; draw++) {
    const node = draw % 3
    if (draw % 20 === 0) {
      cluster.powerCut(node)
      cluster.start(node)
    }
    cluster.untilReady()
    const result = cluster.apply(node, encodeCall('scramble', [draw, ARGUMENT]))
    assert.is(resultText(result), plain.scramble(draw, ARGUMENT), `command ${draw}`)
    assert.is(resultText(cluster.query(node, ALL)), plain.text, `command ${draw}`)
  }
})

model.run()
