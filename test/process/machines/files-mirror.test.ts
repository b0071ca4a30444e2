// long
/**
 * The file store deletes what its mirror of the catalog does not need, so the mirror must be exact.
 * It must also be cheap.
 */
import { join } from 'node:path'
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { StateMachine } from '../../../node/state/machine.ts'
import { encodeCall, readResult } from '../../../protocol/calls.ts'
import { SEED } from '../../support/seed.ts'
import { STORE_FOLDER } from './file-store.ts'

type Call = [name: string, ...args: unknown[]]

const mirrors = suite('the mirror of the catalog')

/** A mirror, the state machine that it follows, and another member's. */
async function setUp() {
  const { Mirror } = await import(join(STORE_FOLDER, 'mirror.js'))
  const mirror = new Mirror()
  let own: StateMachine = mirror.machine()
  const other: StateMachine = new Mirror().machine()
  const asked: string[] = []
  const db = {
    afterPage: (): void => {},
    async ask(name: string, args: unknown[] = []) {
      asked.push(name)
      const answer = readResult(own.query(encodeCall(name, args)))
      if (name === 'page') db.afterPage()
      return answer
    },
  }
  const apply = ([name, ...args]: Call, by: 'log' | 'snapshot'): void => {
    other.apply(encodeCall(name, args))
    if (by === 'log') return void own.apply(encodeCall(name, args))
    const restorer = own.restorer()
    for (const piece of other.clone().pieces()) restorer.write(piece)
    own = restorer.finish()
  }
  const check = async (): Promise<void> => {
    await mirror.refresh(db)
    const state = readResult(other.query(encodeCall('everything', []))) as {
      files: Record<string, { chunks: string[] }>
      stores: number[]
    }
    const files = Object.entries(state.files).map(([key, file]) => [key.slice(1), file] as const)
    assert.equal(mirror.files, new Map(files))
    assert.equal(new Set(mirror.chunks), new Set(files.flatMap(([, { chunks }]) => chunks)))
    assert.equal(mirror.stores, state.stores)
  }
  return { mirror, db, asked, apply, check }
}

mirrors('it equals the catalog after any commands and snapshots', async () => {
  const name = fc.constantFrom('a', 'b', '__proto__')
  const file = fc.record(
    { chunks: fc.array(fc.constantFrom('x', 'y', 'z'), { maxLength: 3 }) },
    { noNullPrototype: true },
  )
  const call: fc.Arbitrary<Call> = fc.oneof(
    fc.tuple(fc.constant('add'), name, file),
    fc.tuple(fc.constant('add'), name),
    fc.tuple(fc.constant('remove'), name),
    fc.tuple(fc.constant('swap'), name, fc.constant(null), file),
    fc.tuple(fc.constant('place'), fc.subarray([1, 2, 3])),
  )
  const step = fc.tuple(call, fc.constantFrom('log', 'log', 'snapshot'), fc.boolean())
  const property = fc.property(fc.array(step, { maxLength: 12 }), async (steps) => {
    const { apply, check } = await setUp()
    for (const [call, by, isChecked] of steps) {
      apply(call, by)
      if (isChecked) await check()
    }
    await check()
  })
  await fc.assert(property, { seed: SEED, numRuns: 200 })
})

mirrors('it reads a large catalog in pages while that changes, and then only follows', async () => {
  const { db, asked, apply, check } = await setUp()
  const long = (letter: string): string => letter.repeat(700_000)
  for (const letter of 'bcdefg') apply(['add', long(letter), { chunks: [letter] }], 'log')
  apply(['place', [1]], 'snapshot')
  db.afterPage = () => {
    db.afterPage = () => {}
    apply(['remove', long('b')], 'log')
    apply(['add', 'a', { chunks: ['early'] }], 'log')
    apply(['add', long('g'), { chunks: ['late'] }], 'log')
  }
  await check()
  assert.equal(asked.splice(0), ['version', 'page', 'page'])
  apply(['add', 'h', { chunks: ['h'] }], 'log')
  await check()
  assert.equal(asked, ['version'])
})

mirrors.run()
