/** The format of seeds.txt. replay.test.ts runs its seeds. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { temporaryDirectory } from '../support/storage/storage.ts'
import { readSeeds, recordSeed } from './seeds.ts'

test('each line is a seed or a comment', () => {
  assert.ok(readSeeds().length >= 30)
})

test('a recorded finding is read back, also one of the hostile clients', () => {
  const path = join(temporaryDirectory(), 'seeds.txt')
  const world = { seed: 2 ** 32 - 1, preset: 'hell', nodes: 3, note: 'liveness: kind' } as const
  const hostile = { seed: 0, preset: 'fuzz', nodes: null, note: 'crash: two\nlines' } as const
  recordSeed(world, path)
  recordSeed(hostile, path)
  assert.equal(readSeeds(path), [world, { ...hostile, note: 'crash: two lines' }])
})

test('a malformed line is an error', () => {
  const path = join(temporaryDirectory(), 'seeds.txt')
  for (const line of ['1 cosy - # x', '1 hell # x', '1 hell -', 'x hell - # x']) {
    writeFileSync(path, `# A comment\n${line}\n`)
    assert.throws(() => readSeeds(path), /must be "SEED PRESET NODES # NOTE"/, line)
  }
})

test.run()
