/** Writes the tables of runs into docs/reference/benchmarks.md. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describeCase, isHttp, readCase } from './cases.ts'
import type { ContenderName } from './contenders.ts'
import { type Figures, medianFigures, withRange } from './figures.ts'
import { byCase, describeSetup, type Run } from './report.ts'

const PAGE = 'docs/reference/benchmarks.md'
const MARKED = /(?<=<!-- bench -->\n)[\s\S]*(?=<!-- \/bench -->)/

/** What is wrong with a comparison with this etcd, or null. */
export function warningAbout(etcdVersion: string | undefined): string | null {
  if (etcdVersion === undefined) return null
  const [major = 0, minor = 0] = etcdVersion.split('.').map(Number)
  if (major > 3 || (major === 3 && minor >= 5)) return null
  return `Warning: etcd ${etcdVersion} is older than 3.5. Its gets are much slower, which flatters raft-p2p.`
}

/** Why a run must not be published, or null. */
export function whyNotPublished({ etcd, wrk }: Run['versions']): string | null {
  if (etcd === undefined || warningAbout(etcd) !== null) {
    return `The pages stay as they are: they need etcd 3.5 or newer, and this run has ${etcd ?? 'none'}.`
  }
  return wrk === undefined ? 'The pages stay as they are: they need the HTTP cases.' : null
}

const rounded = (value: number): string => Number(value.toPrecision(2)).toLocaleString('en-US')
const perSecond = (of?: Figures): string => (of ? `${rounded(of.perSecond)}/s` : '')
const latency = (of?: Figures): string => (of ? `${rounded(of.p50Ms)} / ${rounded(of.p99Ms)}` : '')

function table(titles: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`
  return [line(titles), `|---${'|--:'.repeat(titles.length - 1)}|`, ...rows.map(line)].join('\n')
}

/** Whole runs with one version of Node. */
class Series {
  readonly first: Run
  readonly #runs: readonly ReturnType<typeof byCase>[]

  constructor(first: Run, all: readonly Run[]) {
    this.first = first
    const runs = all.filter(({ machine }) => machine.node === first.machine.node)
    this.#runs = runs.map(({ results }) => byCase(results))
  }

  get size(): string {
    return this.#runs.length === 1 ? 'one run' : `medians of ${this.#runs.length} runs`
  }

  casesOf(contender: ContenderName): string[] {
    return this.first.results.filter((one) => one.contender === contender).map((one) => one.case)
  }

  figures(name: string, contender: ContenderName): Figures | undefined {
    const all = this.#runs.flatMap((run) => run.get(name)?.get(contender) ?? [])
    return all.length === 0 ? undefined : medianFigures(all)
  }

  /**
   * The median and range of the runs' own ratios, because the speed of the machine differs between
   * runs.
   */
  ratio(name: string, own: ContenderName, other: ContenderName): string {
    const ratios = this.#runs.flatMap((run) => {
      const above = run.get(name)?.get(own)
      const below = run.get(name)?.get(other)
      return above && below ? above.perSecond / below.perSecond : []
    })
    return ratios.length === 0 ? '' : withRange(ratios)
  }
}

const TITLES: Readonly<Partial<Record<ContenderName, string>>> = {
  grpc: 'raft-p2p',
  bare: 'bare `node:http`',
  bun: 'Bun',
  deno: 'Deno',
}
const titleOf = (name: ContenderName): string => TITLES[name] ?? name
const nodeOf = ({ first }: Series): string => `Node ${first.machine.node.slice(1)}`

type Column = readonly [title: string, cell: (name: string) => string]

function tableOf(cases: readonly string[], columns: readonly Column[]): string {
  const rows = cases.map((name) => [describeCase(name), ...columns.map(([, cell]) => cell(name))])
  return table(['case', ...columns.map(([title]) => title)], rows)
}

function wholeTables(main: Series, others: readonly Series[]): string {
  const rate = (of: ContenderName): Column => [
    titleOf(of),
    (name) => perSecond(main.figures(name, of)),
  ]
  const ratio = (
    title: string,
    own: ContenderName,
    other: ContenderName,
    series = main,
  ): Column => [title, (name) => series.ratio(name, own, other)]
  const compared = (own: ContenderName, other: ContenderName): Column[] => [
    ...[rate(own), rate(other), ratio('ratio', own, other)],
    ...others.map((series) => ratio(`ratio on ${nodeOf(series)}`, own, other, series)),
  ]
  const latencies = (of: ContenderName): Column => [
    `${titleOf(of)} p50 / p99 ms`,
    (name) => latency(main.figures(name, of)),
  ]
  const native = main.casesOf('raft-p2p').filter((name) => !isHttp(readCase(name)))
  const onOthers = others.map((series) => ` On ${nodeOf(series)}: ${series.size}.`)
  return [
    `Measured with \`npm run bench\`, ${main.size}: ${describeSetup(main.first)}.${onOthers.join('')}`,
    tableOf(native, [
      ...compared('raft-p2p', 'etcd'),
      ratio('ratio to baseline', 'raft-p2p', 'baseline'),
      ...[latencies('raft-p2p'), latencies('etcd')],
    ]),
    '### HTTP',
    tableOf(main.casesOf('bare'), [...compared('raft-p2p', 'bare'), latencies('raft-p2p')]),
    '### The etcd API',
    tableOf(main.casesOf('grpc'), [...compared('grpc', 'etcd'), latencies('grpc')]),
    '### Bun and Deno',
    tableOf(
      main.casesOf('bun'),
      (['bun', 'deno'] as const).flatMap((runtime) => [
        rate(runtime),
        ratio('ratio to Node', runtime, 'raft-p2p'),
        ratio('ratio to etcd', runtime, 'etcd'),
      ]),
    ),
  ].join('\n\n')
}

/** What runs must share to be published together. */
function kindOf({ machine, versions, nodes }: Run): string {
  return `${nodes} nodes on ${machine.processors} cores of ${machine.processor}, etcd ${versions.etcd}`
}

/**
 * Replaces what stands between the markers of the page under `root`. The figures are those of the
 * first run's version of Node, and each other version adds a column of ratios.
 */
export function publish(runs: readonly Run[], root: string): void {
  const refusal = runs.map(({ versions }) => whyNotPublished(versions)).find((why) => why !== null)
  if (refusal !== undefined) throw new Error(refusal)
  const kinds = new Set(runs.map(kindOf))
  if (kinds.size > 1) throw new Error(`the runs differ: ${[...kinds].join('; ')}`)
  const [main, ...others] = runs
    .filter((run) => run === runs.find(({ machine }) => machine.node === run.machine.node))
    .map((first) => new Series(first, runs))
  if (main === undefined) throw new Error('there is no run to publish')
  const notes = new Set(runs.flatMap((run) => run.notes))
  const tables = [wholeTables(main, others), ...notes].join('\n\n')
  const path = join(root, PAGE)
  const text = readFileSync(path, 'utf8')
  if (!MARKED.test(text)) throw new Error(`${PAGE} lacks <!-- bench --> and <!-- /bench -->`)
  writeFileSync(
    path,
    text.replace(MARKED, () => `${tables}\n`),
  )
}
