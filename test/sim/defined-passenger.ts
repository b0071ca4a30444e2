/**
 * A machine of `defineMachine` that rides in the state machine of a world. Each operation is also
 * the seed of a random command for it, so it goes through the same restarts, snapshots and
 * comparisons of hashes. A plain deep copy checks each result and state.
 */

import { defineMachine } from '../../node/machines/define-machine.ts'
import { hashBytes, lanesOfHex, MultisetHash } from '../../node/state/hash.ts'
import type { StateMachine } from '../../node/state/machine.ts'
import { Dice } from '../../node/testing/dice.ts'
import { encodeCall } from '../../protocol/calls.ts'
import { PlainCopy, RANDOM_COMMANDS, resultText } from '../support/random-commands.ts'
import { wrong } from './failure.ts'

const WORLDS_PER_PASSENGER = 8
const PASSENGER_DICE = 0xdf58
const ARGUMENT = [{ a: 1 }]
const ALL = encodeCall('all', [])

export function hasPassenger(seed: number): boolean {
  return new Dice(seed ^ PASSENGER_DICE).below(WORLDS_PER_PASSENGER) === 0
}

export class DefinedPassenger {
  readonly #machine: StateMachine
  #level = 1

  constructor(machine = defineMachine(RANDOM_COMMANDS)()) {
    this.#machine = machine
  }

  useLevel(level: number): void {
    this.#level = level
    this.#machine.useLevel?.(level)
  }

  apply(operation: Uint8Array): void {
    const seed = hashBytes(operation, 0, operation.length).a >>> 0
    const plain = new PlainCopy(this.#text)
    const result = resultText(this.#machine.apply(encodeCall('scramble', [seed, ARGUMENT])))
    // Level 1 has to repeat the faults of 0.1.0.
    if (this.#level === 1) return
    const command = `scramble(${plain.text}, ${seed})`
    const expected = plain.scramble(seed, ARGUMENT)
    if (result !== expected) wrong('defined', `${command} answers ${result}, not ${expected}`)
    if (this.#text !== plain.text)
      wrong('defined', `${command} leaves ${this.#text}, not ${plain.text}`)
  }

  /** Of this state together with another. */
  hashWith(other: string): string {
    const sum = new MultisetHash()
    for (const hex of [other, this.#machine.hash()]) sum.add(lanesOfHex(hex) ?? { a: 0, b: 0 })
    return sum.hex()
  }

  clone(): DefinedPassenger {
    return new DefinedPassenger(this.#machine.clone())
  }

  /** The whole state. */
  get record(): Uint8Array {
    return Buffer.concat([...this.#machine.pieces()])
  }

  restored(record: Uint8Array): DefinedPassenger {
    const restorer = this.#machine.restorer()
    restorer.write(record)
    return new DefinedPassenger(restorer.finish())
  }

  get #text(): string {
    return resultText(this.#machine.query(ALL)) ?? 'no answer'
  }
}
