/** The pool of the history's dropped arrays. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SpareArrays } from '../../../../node/state/kv/history/spare-arrays.ts'

const MIB = 1024 * 1024
const USUAL_BYTES = 60 * 1024

function filled(count: number) {
  const spares = new SpareArrays(USUAL_BYTES)
  const buffers = Array.from({ length: count }, () => new ArrayBuffer(MIB))
  for (const buffer of buffers) spares.add(new Uint8Array(buffer, 0, 10))
  const reused = (takes: number, bytes = MIB) =>
    Array.from({ length: takes }, () => spares.take(bytes)).filter(({ buffer }) =>
      buffers.includes(buffer as ArrayBuffer),
    )
  return { spares, reused }
}

test('it keeps 16 MiB, and gives each array out whole and once', () => {
  const arrays = filled(20).reused(20)
  assert.is(new Set(arrays.map(({ buffer }) => buffer)).size, 16)
  assert.equal(
    arrays.map(({ length }) => length),
    Array(16).fill(MIB),
  )
})

test('an array that is too small or much too large is not reused', () => {
  const counts = [MIB + 1, MIB * 0.875, MIB * 0.75].map(
    (bytes) => filled(1).reused(1, bytes).length,
  )
  assert.equal(counts, [0, 1, 0])
})

test('small writes between large ones cost no large array', () => {
  const { spares, reused } = filled(4)
  const usual = new Uint8Array(USUAL_BYTES)
  spares.add(usual)
  assert.is(reused(1).length, 1)
  assert.is(spares.take(USUAL_BYTES).buffer, usual.buffer)
  assert.is(spares.take(USUAL_BYTES).length, USUAL_BYTES)
  assert.is(reused(3).length, 3)
})

test('large arrays of several sizes are reused in any order', () => {
  const { spares, reused } = filled(2)
  const double = new Uint8Array(2 * MIB)
  spares.add(double)
  assert.is(reused(2).length, 2)
  assert.is(spares.take(2 * MIB).buffer, double.buffer)
})

test('a pool that is full of large arrays makes room for the usual size', () => {
  const { spares } = filled(16)
  assert.not.ok(spares.hasRoom)
  spares.take(USUAL_BYTES)
  assert.ok(spares.hasRoom)
})

test('it survives pauses, and is empty while the node is idle', () => {
  const { spares, reused } = filled(3)
  for (let burst = 0; burst < 2; burst++) {
    spares.tick(9000)
    assert.is(reused(1).length, 1)
  }
  spares.tick(10_000)
  assert.not.ok(spares.hasRoom)
  assert.is(reused(1).length, 0)
  assert.ok(spares.hasRoom)
})

test.run()
