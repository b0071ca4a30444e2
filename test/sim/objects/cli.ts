/**
 * `npx tsx test/sim/objects/cli.ts ...` runs the object store in virtual time, and stops at the
 * first finding.
 *
 *   --minutes M    fresh seeds until the time is over; default 1
 *   --from N       the first seed; default a random one
 *   --seed N       this seed alone, with its story
 *   --trouble NAME only this kind of trouble; it can be repeated
 *
 * Exit codes: 0 nothing found, 2 wrong usage, 10 crash, 11 liveness, 12 correctness.
 */

import { randomInt } from 'node:crypto'
import { parseArgs } from 'node:util'
import { EXIT_CODES, type SimFailure } from '../failure.ts'
import { objectMarks } from './object-marks.ts'
import { runObjectWorld, TROUBLE_NAMES } from './object-world.ts'

const SEEDS = 2 ** 32

function refuse(name: string, required: string, given: string): never {
  console.error(`--${name} must be ${required}, but is "${given}"`)
  process.exit(2)
}

function numberOf(name: string, text: string): number {
  return /^\d+(\.\d+)?$/.test(text) ? Number(text) : refuse(name, 'a number of at least 0', text)
}

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '1' },
    from: { type: 'string', default: String(randomInt(SEEDS)) },
    seed: { type: 'string' },
    trouble: { type: 'string', multiple: true },
  },
})
const { trouble: troubles } = values
const unknown = troubles?.find((name) => !TROUBLE_NAMES.includes(name))
if (unknown !== undefined) refuse('trouble', `one of ${TROUBLE_NAMES.join(', ')}`, unknown)
const isAlone = values.seed !== undefined
const from = numberOf(isAlone ? 'seed' : 'from', values.seed ?? values.from)
const endMs = Date.now() + (isAlone ? 0 : numberOf('minutes', values.minutes) * 60_000)
const totals = new Map<string, number>()
const marks = new Map<string, number>()
let seed = from
let seeds = 0
let failure: SimFailure | null
do {
  seed = (from + seeds++) % SEEDS
  const result = await runObjectWorld(seed, {
    troubles,
    trace: isAlone ? console.log : undefined,
  })
  for (const [what, count] of result.counts) totals.set(what, (totals.get(what) ?? 0) + count)
  for (const [name, count] of result.marks) marks.set(name, (marks.get(name) ?? 0) + count)
  failure = result.failure
} while (failure === null && Date.now() < endMs)

for (const what of [...totals.keys()].sort()) console.log(`${totals.get(what)}`.padStart(8), what)
console.log('marks:')
for (const name of objectMarks()) console.log(`${marks.get(name) ?? 'NEVER'}`.padStart(8), name)
console.log(`${seeds} seeds from ${from} on, ${failure === null ? 0 : 1} findings`)
if (failure !== null) {
  console.log(`\nFOUND seed ${seed}: ${failure.kind} (${failure.check})\n${failure.message}`)
  const flags = troubles?.map((name) => ` --trouble '${name}'`).join('') ?? ''
  console.log(`  npx tsx test/sim/objects/cli.ts --seed ${seed}${flags}`)
  process.exitCode = EXIT_CODES[failure.kind]
}
