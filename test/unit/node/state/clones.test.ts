// long
/**
 * A snapshot is written while every block of the original changes. The states are large enough for
 * the resizable buffer of clones.ts.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Random } from '../../../../node/raft/random.ts'
import { AppliedState } from '../../../../node/state/applied-state.ts'
import { Clones } from '../../../../node/state/kv/clones.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { encodeKvOperation } from '../../../../protocol/protocol.ts'
import { follower } from '../../../support/storage/snapshot-node.ts'

const MIB = 1024 * 1024
const random = new Random(1)

/** Puts of all sizes, and some deletes. */
function change(machine: KvMachine, count: number): void {
  for (let i = 0; i < count; i++) {
    const key = Uint8Array.of(random.next() % 16, random.next())
    const value = new Uint8Array(random.next() % (i % 300 === 1 ? 100_000 : 600)).fill(i)
    const type = i % 8 === 0 ? ({ type: 'delete' } as const) : ({ type: 'put', value } as const)
    machine.apply(encodeKvOperation({ ...type, key, condition: { type: 'none' } }))
  }
}

function filled(): KvMachine {
  const machine = new KvMachine()
  machine.configure({ historyBytes: MIB })
  change(machine, 8000)
  return machine
}

/** The restored machine hashes the bytes that it gets, so it notices each changed one. */
function assertWhole(
  machine: KvMachine,
  betweenPieces = () => {},
  pieces = machine.pieces(),
): void {
  const restorer = machine.restorer()
  for (const piece of pieces) {
    betweenPieces()
    restorer.write(piece)
  }
  assert.is(restorer.finish().hash(), machine.hash())
}

const test = suite('clones')

test('one snapshot after the other is whole, and so is the original', () => {
  const machine = filled()
  for (let round = 0; round < 3; round++) {
    const clone = machine.clone()
    assertWhole(
      clone,
      () => change(machine, 300),
      round === 1 ? clone.pieces() : clone.lastPieces(),
    )
    clone.release()
    change(machine, 100)
    assertWhole(machine)
  }
})

test('the release of a clone takes nothing from another one', () => {
  const machine = filled()
  const first = machine.clone()
  const second = machine.clone()
  change(machine, 5000)
  first.release()
  change(machine, 5000)
  assertWhole(second)
})

test('nor do its last pieces', () => {
  const machine = filled()
  const first = machine.clone()
  change(machine, 500)
  const second = machine.clone()
  assertWhole(second, () => change(machine, 30), second.lastPieces())
  second.release()
  change(machine, 2000)
  assertWhole(first, () => change(machine, 30), first.lastPieces())
})

test('the release of a clone that has changed takes nothing from the original', () => {
  const machine = filled()
  const clone = machine.clone()
  change(clone, 5000)
  assertWhole(clone)
  clone.release()
  assertWhole(machine)
  assert.throws(() => clone.release(), /once/)
  assert.throws(() => machine.release(), /only a clone/)
})

test('copies beyond the buffer are whole too, and the buffer ends with the last clone', () => {
  const clones = new Clones()
  const clone = {}
  clones.add(clone)
  const copies = Array.from({ length: 70 }, (_, at) => clones.copyOf(new Uint8Array(MIB).fill(at)))
  assert.ok(copies.every((copy, at) => copy[0] === at && copy[MIB - 1] === at))
  clones.remove(clone)
  assert.is(copies.filter(({ buffer }) => buffer.byteLength === 0).length, 64)
})

class Counted extends KvMachine {
  clones = 0

  override clone(): KvMachine {
    this.clones++
    return Object.assign(super.clone(), { release: () => this.clones-- })
  }
}

test('a snapshot releases its clone after the last piece', () => {
  const machine = new Counted()
  const state = new AppliedState({ machine, hashEveryEntries: 16, hashesKept: 16 })
  for (const _ of state.capture().pieces()) assert.is(machine.clones, 1)
  assert.is(machine.clones, 0)
})

test('a snapshot that is given up releases its clone', () => {
  const machine = new Counted()
  const { replica, driver } = follower({ machine })
  replica.drain()
  driver.step([])
  assert.is(machine.clones, 1)
  driver.close()
  assert.is(machine.clones, 0)
})

test.run()
