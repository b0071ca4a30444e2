// timeout: 300 s
/**
 * The check of the checks, bounded: the table of planted bugs is sound, and a few of them are found
 * here. All of them are hunted by `npm run sim:planted`.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { rounds } from '../../support/short-run.ts'
import { huntAll, plant, row, withSeed } from './planted.ts'
import { PLANTED_BUGS } from './planted-bugs.ts'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
/**
 * Of different kinds, and quick to find: a promise, an election, a read, a session, a disk, a
 * hostile client.
 */
const HERE = [
  'promises leave before they are saved',
  'a read does not wait until its index is applied',
  'a candidate with an older log gets votes',
  'replies are forgotten while the client still needs them',
  'the log calls a batch durable before the fsync has ended',
  'a client may use the highest sequence, and no snapshot can be made any more',
]
const HUNTED = HERE.slice(0, rounds('planted bugs', { short: 1, long: HERE.length }))
const SEEDS_MAX = 100

const table = suite('the table of planted bugs')

table('has at least twenty, each with a name of its own', () => {
  assert.ok(PLANTED_BUGS.length >= 20)
  assert.is(new Set(PLANTED_BUGS.map(({ name }) => name)).size, PLANTED_BUGS.length)
})

table('each text stands in its file exactly once, and is changed', () => {
  for (const bug of PLANTED_BUGS) {
    const source = readFileSync(join(ROOT, bug.file), 'utf8')
    assert.is.not(plant(bug, source), source, bug.name)
  }
})

table('a text that is not there, or there twice, is an error', () => {
  const bug = { name: 'x', file: 'f', find: 'a', replace: 'b', breaks: 'r', seed: 1 }
  assert.is(plant(bug, 'cad'), 'cbd')
  assert.throws(() => plant(bug, 'c'), /0 times/)
  assert.throws(() => plant(bug, 'aa'), /2 times/)
})

table('a new seed is written into its own row only', () => {
  const rowOf = (name: string, seed: number): string =>
    `  {\n    name: ${name},\n    find:\n      'seed: 1,',\n    seed: ${seed},\n  },\n`
  const longer = rowOf("'a lock'", 1)
  const quoted = rowOf(`"a's"`, 1)
  assert.is(withSeed(longer + rowOf("'a'", 1) + quoted, 'a', 7), longer + rowOf("'a'", 7) + quoted)
  assert.is(withSeed(quoted, "a's", 7), rowOf(`"a's"`, 7))
  assert.is(withSeed(longer, 'lock', 7), longer)
})

table('production has no word of planted bugs', () => {
  for (const { file } of PLANTED_BUGS) {
    assert.not.match(readFileSync(join(ROOT, file), 'utf8'), /planted bug/i)
  }
})

const found = suite('planted bugs')

found('a few of each kind are found', async () => {
  const bugs = PLANTED_BUGS.filter(({ name }) => HUNTED.includes(name))
  assert.is(bugs.length, HUNTED.length)
  const hunts = await huntAll(bugs, {
    seedsMax: SEEDS_MAX,
    told: (hunt) => console.log(row(hunt)),
  })
  assert.equal(
    hunts.filter((hunt) => hunt.found === null).map((hunt) => hunt.bug.name),
    [],
  )
})

found('a harmless change survives the given number of worlds', async () => {
  const bug = PLANTED_BUGS.find(({ isForFuzz }) => isForFuzz === true)
  assert.ok(bug)
  const harmless = { ...bug, replace: bug.find }
  const hunts = await huntAll([harmless], { seedsMax: 1, told: () => {} })
  assert.equal(hunts, [{ bug: harmless, found: null, seeds: 1 }])
})

table.run()
found.run()
