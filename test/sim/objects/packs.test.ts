/** Pack files keep every acknowledged chunk, erase the deleted ones, and free their space. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SEED } from '../../support/seed.ts'
import { rounds } from '../../support/short-run.ts'
import { runPackWorld } from './pack-world.ts'

const COUNT = rounds('runs of pack files', { short: 6, long: 40 })

test('through crashes, a full disk, errors and damage', async () => {
  const reached = new Set<string>()
  for (let seed = SEED; seed < SEED + COUNT; seed++) {
    const { failure, counts } = await runPackWorld(seed)
    assert.is(failure && `seed ${seed}: ${failure.message}`, null)
    for (const what of counts.keys()) reached.add(what)
  }
  for (const what of [
    'records are moved',
    'the disk is full',
    'a block is damaged',
    'a sector is unreadable',
  ])
    assert.ok(reached.has(what), what)
})

test.run()
