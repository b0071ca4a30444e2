/**
 * Puts a second while one thing grows: keys, log, nodes, idle clients, open requests, values. Runs
 * throughput.ts for each, and writes a chart to docs/benchmarks/.
 * `npm run bench:growth -- [names]`; all of them take about a quarter of an hour.
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from '../test/support/process/harness.ts'
import { type Case, readCase, SETS } from './cases.ts'
import { barChart, lineOf, type Run, TITLES } from './report.ts'

interface Axis {
  readonly title: string
  /** One cluster for each of these sizes runs all cases, one after the other. */
  readonly nodes?: readonly number[]
  readonly cases: readonly string[]
  readonly seconds?: number
  readonly label: (point: Case & { readonly nodes: number; readonly at: number }) => string
}

/** About every second round holds a snapshot of the standard state. */
const SECONDS = 8
const STANDARD = 'put:1000/100'
const count = (number: number) => number.toLocaleString('en-US')

const AXES: Readonly<Record<string, Axis>> = {
  keys: {
    // Five million values of the standard size pass the default of max-state.
    title: 'keys, with values of 16 B',
    cases: [1e5, 1e6, 5e6].map((keys) => `${STANDARD}@16#${keys}`),
    label: ({ keys }) => `${count(keys)} keys`,
  },
  log: {
    title: 'time under full load',
    cases: Array.from({ length: 5 }, () => STANDARD),
    label: ({ at }) => `seconds ${at * SECONDS} to ${(at + 1) * SECONDS}`,
  },
  nodes: {
    title: 'nodes, all on this machine',
    nodes: [3, 5, 7],
    cases: [STANDARD],
    label: ({ nodes }) => `${nodes} nodes`,
  },
  idle: {
    title: 'idle clients beside 64 busy ones',
    cases: ['put:64/64', 'put:64/564', 'put:64/2064'],
    label: ({ clients, connections }) => `${count(connections - clients)} idle`,
  },
  overload: {
    title: 'open requests',
    cases: SETS.overload ?? [],
    // Each round holds snapshots, and is longer than the time-out of a call.
    seconds: 30,
    label: ({ clients }) => `${count(clients)} open`,
  },
  values: {
    title: 'size of the values',
    cases: SETS.values ?? [],
    label: ({ valueBytes }) => `${count(valueBytes)} B`,
  },
}

function measure(nodes: number, { cases, seconds = SECONDS }: Axis): Run {
  const flags = { with: 'raft-p2p', rounds: 1, seconds, nodes, cases }
  const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`)
  const script = [...process.execArgv, join(ROOT, 'bench/throughput.ts'), '--json']
  const run = JSON.parse(String(execFileSync(process.execPath, [...script, ...args]))) as Run
  console.log([...run.results.map(lineOf), ...run.notes].join('\n'))
  return run
}

function draw(name: string, axis: Axis): void {
  const { title, nodes: sizes = [3], label } = axis
  console.log(`\n${title}\n${TITLES}`)
  let caption = ''
  const bars = sizes.flatMap((nodes) => {
    const { machine, results } = measure(nodes, axis)
    caption = `Puts a second; nodes and load share ${machine.processors} x ${machine.processor}, Node ${process.versions.node}`
    return results.map(({ case: text, contender, figures: { perSecond } }, at) => {
      return { label: `${label({ nodes, at, ...readCase(text) })}:`, contender, perSecond }
    })
  })
  mkdirSync(join(ROOT, 'docs/benchmarks'), { recursive: true })
  writeFileSync(join(ROOT, `docs/benchmarks/${name}.svg`), barChart([{ title, bars }], caption))
}

const wanted = process.argv.slice(2)
for (const name of wanted.length === 0 ? Object.keys(AXES) : wanted) {
  const axis = AXES[name]
  if (axis === undefined) throw new Error(`${name} is none of ${Object.keys(AXES).join(', ')}`)
  draw(name, axis)
}
