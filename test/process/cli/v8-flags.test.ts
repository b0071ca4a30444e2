// long
/**
 * The V8 flags of `join`: when they are set, and that this version of Node knows and follows them.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { V8Flags } from '../../../cli/node/v8-flags.ts'
import { keepSurvivors, MIB, run } from './v8-programs.ts'

function lab(given = '') {
  const set: string[] = []
  return { flags: new V8Flags(given, (flag) => set.push(flag)), set }
}

function setAll(flags: V8Flags): void {
  flags.start()
  flags.collected(16 * MIB)
  flags.collectedFully(0, 20 * MIB)
  flags.collectedFully(100, 20 * MIB)
}

test('the young generation stops growing at its bound, and may grow again after it has shrunk', () => {
  const { flags, set } = lab()
  for (const mib of [1, 8, 16, 16, 1]) flags.collected(mib * MIB)
  assert.equal(set, ['--semi-space-growth-factor=1', '--semi-space-growth-factor=2'])
})

test('the heap gets more room only while it is small and full collections are frequent', () => {
  const { flags, set } = lab()
  for (const atMs of [0, 50_000]) flags.collectedFully(atMs, 20 * MIB)
  flags.collectedFully(50_100, 100 * MIB)
  assert.equal(set, [])
  for (const atMs of [50_200, 70_000, 110_000]) flags.collectedFully(atMs, 20 * MIB)
  assert.equal(set, ['--heap-growing-percent=180', '--heap-growing-percent=0'])
})

test('what an operator has set stays', () => {
  const all = lab()
  setAll(all.flags)
  assert.ok(all.set.length >= 4)
  for (const flag of all.set) {
    const { flags, set } = lab(flag.replace(/(?<=\w)-/g, '_'))
    setAll(flags)
    assert.equal(
      set,
      all.set.filter((other) => other !== flag),
    )
  }
  const sized = lab('--max-semi-space-size=64')
  sized.flags.collected(64 * MIB)
  assert.equal(sized.set, [])
})

test('this version of V8 knows every flag', () => {
  const { status, stdout, stderr } = run(`const MIB = ${MIB}; (${setAll})(new V8Flags(''))`)
  assert.equal({ status, stdout, stderr }, { status: 0, stdout: '', stderr: '' })
})

test('objects that survive make a node stop the growth of the young generation', () => {
  const { flags } = keepSurvivors()
  assert.ok(flags.includes('--semi-space-growth-factor=1'), `${flags}`)
})

test.run()
