/**
 * `npm run sim:fuzz -- ...`: hostile clients send any sequence of admitted frames to a simulated
 * cluster, and every node is restarted from its snapshot.
 *
 *   --minutes M           fresh worlds until the time is over; default 1
 *   --seed N              this world alone
 *   --from N              the first seed; default a random one
 *   --json                one JSON object at the end and nothing else
 *   --no-record           a finding is not written to seeds.txt
 *
 * It stops at the first finding. Exit codes: 0 nothing found, 2 wrong usage, 10 crash, 11 liveness,
 * 12 correctness.
 */
import { randomInt } from 'node:crypto'
import { parseArgs } from 'node:util'
import { EXIT_CODES } from './failure.ts'
import { FuzzWorld } from './fuzz-world.ts'
import { recordSeed } from './seeds.ts'

const SEEDS = 2 ** 32

function numberOf(name: string, text: string): number {
  const value = Number(text)
  if (Number.isFinite(value) && value >= 0) return value
  console.error(`--${name} takes a number`)
  process.exit(2)
}

function main(): number {
  const { values } = parseArgs({
    options: {
      minutes: { type: 'string', default: '1' },
      seed: { type: 'string' },
      from: { type: 'string', default: String(randomInt(SEEDS)) },
      json: { type: 'boolean', default: false },
      'no-record': { type: 'boolean', default: false },
    },
  })
  const from = numberOf('from', values.seed ?? values.from)
  const minutes = numberOf('minutes', values.minutes)
  const startedMs = Date.now()
  const endMs = startedMs + minutes * 60_000
  const say = values.json ? () => {} : console.log
  say(values.seed === undefined ? `${minutes} minutes from seed ${from} on` : `seed ${from}`)
  const sum = { seeds: 0, requests: 0, restarts: 0, simulatedUs: 0 }
  let found: { readonly kind: string; readonly check: string; readonly what: string } | null = null
  let seed = from
  for (; found === null; seed = (seed + 1) % SEEDS) {
    const { failure, requests, restarts, simulatedUs } = new FuzzWorld(seed).run()
    sum.seeds++
    sum.requests += requests
    sum.restarts += restarts
    sum.simulatedUs += simulatedUs
    if (failure !== null) {
      found = { kind: failure.kind, check: failure.check, what: failure.message }
      say(`\nFOUND seed ${seed}: ${found.kind} (${found.check})\n${found.what}`)
      say(`  npm run sim:fuzz -- --seed ${seed}\n`)
      if (values.seed === undefined && !values['no-record']) {
        recordSeed({ seed, preset: 'fuzz', nodes: null, note: `${found.kind}: ${found.check}` })
      }
      break
    }
    if (values.seed !== undefined || Date.now() >= endMs) break
  }
  const wallSeconds = (Date.now() - startedMs) / 1000
  const simulatedSeconds = Math.round(sum.simulatedUs / 1e6)
  if (values.json) {
    const findings = found === null ? [] : [{ seed, ...found }]
    console.log(JSON.stringify({ seeds: sum.seeds, findings, wallSeconds, simulatedSeconds }))
  } else {
    const { seeds, requests, restarts } = sum
    console.log(
      `${seeds} seeds, ${requests} requests, ${restarts} restarts of all nodes, ${simulatedSeconds} simulated s in ${wallSeconds.toFixed(1)} s, ` +
        `${found === null ? 0 : 1} findings`,
    )
  }
  return found === null ? 0 : EXIT_CODES[found.kind as keyof typeof EXIT_CODES]
}

process.exitCode = main()
