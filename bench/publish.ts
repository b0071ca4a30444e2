/** Writes a run into the pages: the whole table into docs/reference/benchmarks.md, and its headline figures into README.md. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describeCase } from './cases.ts'
import type { Figures } from './figures.ts'
import { byCase, describeSetup, type Run } from './report.ts'

const PAGE = 'docs/reference/benchmarks.md'
const MARKED = /(?<=<!-- bench -->\n)[\s\S]*(?=<!-- \/bench -->)/
/** Beside the peaks, the two cases in which etcd does best. */
const HEADLINES = ['put:1000/100', 'get:1000/100', 'put:1/1', 'watch:1000/100']

/** Why a run beside this etcd must not be published, or null. Gets of 3.4 are much slower, which would flatter raft-p2p. */
export function whyNotPublished(etcdVersion: string | undefined): string | null {
  const [major = 0, minor = 0] = etcdVersion?.split('.').map(Number) ?? []
  if (major > 3 || (major === 3 && minor >= 5)) return null
  return `The pages stay as they are: they need etcd 3.5 or newer, and this run has ${etcdVersion ?? 'none'}.`
}

const rounded = (value: number): string => Number(value.toPrecision(2)).toLocaleString('en-US')
const perSecond = (of?: Figures): string => (of ? `${rounded(of.perSecond)}/s` : '')
const latency = (of?: Figures): string => (of ? `${rounded(of.p50Ms)} / ${rounded(of.p99Ms)}` : '')
const ratio = (own?: Figures, other?: Figures): string =>
  own && other ? (own.perSecond / other.perSecond).toFixed(2) : ''

function table(titles: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`
  return [line(titles), `|---${'|--:'.repeat(titles.length - 1)}|`, ...rows.map(line)].join('\n')
}

function wholeTable(run: Run): string {
  const titles = ['case', 'raft-p2p', 'etcd', 'ratio to etcd', 'ratio to baseline']
  const rows = [...byCase(run.results)].map(([name, of]) => {
    const [own, etcd] = [of.get('raft-p2p'), of.get('etcd')]
    const ratios = [ratio(own, etcd), ratio(own, of.get('baseline'))]
    const latencies = [latency(own), latency(etcd)]
    return [describeCase(name), perSecond(own), perSecond(etcd), ...ratios, ...latencies]
  })
  return [
    `Measured with \`npm run bench\`: ${describeSetup(run)}.`,
    table([...titles, 'raft-p2p p50 / p99 ms', 'etcd p50 / p99 ms'], rows),
    ...run.notes,
  ].join('\n\n')
}

function headlines(run: Run): string {
  const rows = [...byCase(run.results)]
    .filter(([name]) => HEADLINES.includes(name))
    .map(([name, of]) => [
      describeCase(name),
      ...[of.get('raft-p2p'), of.get('etcd')].map(perSecond),
    ])
  return [
    table(['operations', 'raft-p2p', `etcd ${run.versions.etcd}`], rows),
    `Measured with ${describeSetup(run)}. [All cases and the method](${PAGE}).`,
  ].join('\n\n')
}

/** Replaces what stands between the markers of both pages under `root`. Throws, and changes neither, if it cannot do both. */
export function publish(run: Run, root: string): void {
  const refusal = whyNotPublished(run.versions.etcd)
  if (refusal !== null) throw new Error(refusal)
  const parts = { [PAGE]: wholeTable(run), 'README.md': headlines(run) }
  const pages = Object.entries(parts).map(([page, part]) => {
    const path = join(root, page)
    const text = readFileSync(path, 'utf8')
    if (!MARKED.test(text)) throw new Error(`${page} lacks <!-- bench --> and <!-- /bench -->`)
    return { path, text: text.replace(MARKED, () => `${part}\n`) }
  })
  for (const { path, text } of pages) writeFileSync(path, text)
}
