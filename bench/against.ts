/**
 * Compares this checkout's throughput with another's, finely enough to show a few percent.
 * `npx tsx bench/against.ts DIR`, after both are built. The DHT is private: nothing leaves this
 * machine.
 *
 * A machine's speed drifts within seconds, so the two clusters alternate in short rounds. One
 * process can also stay several percent faster than its twin for its whole life, so the comparison
 * is repeated with new processes. The result is the geometric mean of the starts' medians, with its
 * standard error.
 *
 *   --cases LIST   as for `npm run bench`; by default its standard set, which needs wrk
 *   --grpc         loads both through the etcd API
 *   --starts 4     how often both clusters are started; use an even number
 *   --rounds 12    for each case and start
 */
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { cleanUp } from '../test/support/process/harness.ts'
import { readCase, SETS, STANDARD_SET } from './cases.ts'
import { type Contender, start } from './contenders.ts'
import { median } from './figures.ts'
import type { LoadCase } from './load.ts'

type Times = Pick<LoadCase, 'warmUpMs' | 'measureMs'>

/**
 * The middle round of `npm run bench` also begins after 5 s of load. Until then, V8's compilers
 * take a tenth of the CPU time. The clusters warm up in alternation, so that neither has idled
 * longer than the other.
 */
const WARM_UP: Times = { warmUpMs: 450, measureMs: 50 }
const WARM_UPS = 10
const ROUND: Times = { warmUpMs: 80, measureMs: 250 }

process.env.RAFT_P2P_DHT = 'private'
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    cases: { type: 'string' },
    grpc: { type: 'boolean', default: false },
    starts: { type: 'string', default: '4' },
    rounds: { type: 'string', default: '12' },
  },
})
if (positionals.length !== 1)
  throw new Error(`one folder of another checkout is required, but ${positionals.length} are given`)
const base = resolve(positionals[0] as string)
const cases = values.cases?.split(',') ?? SETS[STANDARD_SET] ?? []

async function started(root: string | undefined): Promise<Contender> {
  const options = { nodes: 3, profiles: null, base: null, root }
  const contender = await start(values.grpc ? 'grpc' : 'raft-p2p', options)
  if (typeof contender === 'string') throw new Error(contender)
  return contender
}

/** Returns the first one's throughput as a ratio to the second's, for each round. */
async function ratiosOf(name: string, first: Contender, second: Contender): Promise<number[]> {
  const one = readCase(name)
  const rate = async (contender: Contender, times: Times): Promise<number> => {
    const { perSecond, errors } = await contender.measure({ ...one, ...times }, () => {})
    if (errors.length > 0) throw new Error(`${name}: clients got ${errors.join(', ')}`)
    return perSecond
  }
  for (let count = 0; count < WARM_UPS; count++)
    for (const contender of [first, second]) await rate(contender, WARM_UP)
  const ratios: number[] = []
  for (let round = 0; round < Number(values.rounds); round++) {
    const rates = new Map<Contender, number>()
    for (const contender of round % 2 === 0 ? [first, second] : [second, first])
      rates.set(contender, await rate(contender, ROUND))
    ratios.push((rates.get(first) as number) / (rates.get(second) as number))
  }
  return ratios
}

function meanOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, one) => sum + one, 0) / numbers.length
}

const ratios = new Map<string, number[][]>(cases.map((name) => [name, []]))
for (let count = 0; count < Number(values.starts); count++) {
  // The cluster that is filled first can be slower for many rounds, so each is first equally often.
  const isOursFirst = count % 2 === 0
  try {
    const first = await started(isOursFirst ? undefined : base)
    const second = await started(isOursFirst ? base : undefined)
    const keys = Math.max(...cases.map((name) => readCase(name).keys))
    const filling = { ...readCase('put:256/32'), keys, warmUpMs: 0, measureMs: 0 }
    for (const contender of [first, second]) await contender.fill(filling, 0)
    for (const [name, all] of ratios)
      all.push((await ratiosOf(name, first, second)).map((one) => (isOursFirst ? one : 1 / one)))
    for (const contender of [first, second]) contender.close()
  } finally {
    await cleanUp()
  }
}
for (const [name, starts] of ratios) {
  // The rounds of one start share its luck, so each start counts as one sample.
  const medians = starts.map(median)
  const logs = medians.map(Math.log)
  const mean = meanOf(logs)
  const error = Math.sqrt(meanOf(logs.map((one) => (one - mean) ** 2)) / (logs.length - 1))
  const result = Math.exp(mean).toFixed(3) + (logs.length > 1 ? ` ± ${error.toFixed(3)}` : '')
  const each = medians.map((one) => one.toFixed(2)).join(', ')
  console.log(
    `${name.padEnd(24)}${result}  median of all rounds ${median(starts.flat()).toFixed(3)}; by start ${each}`,
  )
}
