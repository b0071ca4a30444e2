/** The results of a run as lines of text and as a chart. */
import { describeCase } from './cases.ts'
import type { ContenderName } from './contenders.ts'
import type { Figures } from './figures.ts'
import type { describeMachine } from './machine.ts'

export interface CaseResult {
  /** `put:64/8`: 64 clients on 8 connections. */
  readonly case: string
  readonly contender: ContenderName
  readonly figures: Figures
}

export interface Setup {
  readonly machine: ReturnType<typeof describeMachine>
  readonly versions: Readonly<Partial<Record<ContenderName | 'wrk', string>>>
  readonly nodes: number
}

export interface Run extends Setup {
  readonly rounds: number
  readonly seconds: number
  /** What disturbed the run. */
  readonly notes: readonly string[]
  readonly results: readonly CaseResult[]
}

export function describeSetup({ machine, versions, nodes }: Setup): string {
  const { processors, processor, memoryGb, flushMs, kernel, node } = machine
  const hardware = `${processors} cores of ${processor}, ${memoryGb} GB, fdatasync ${flushMs} ms`
  const programs = {
    etcd: versions.etcd,
    Bun: versions.bun,
    Deno: versions.deno,
    wrk: versions.wrk,
  }
  const others = Object.entries(programs).map(
    ([name, version]) => version && `, ${name} ${version}`,
  )
  return `${nodes} nodes and the load on one machine (${hardware}), ${kernel}, Node ${node.slice(1)}${others.join('')}`
}

const COLUMNS: readonly (readonly [title: string, text: (figures: Figures) => string])[] = [
  ['per s', ({ perSecond }) => perSecond.toFixed(0)],
  ['p50 ms', ({ p50Ms }) => p50Ms.toFixed(2)],
  ['p99 ms', ({ p99Ms }) => p99Ms.toFixed(2)],
  ['server us', ({ serverCpuUs }) => serverCpuUs.toFixed(1)],
  ['client us', ({ clientCpuUs }) => clientCpuUs.toFixed(1)],
  ['flushes', ({ flushesPerOperation }) => flushesPerOperation.toFixed(3)],
  ['bytes', ({ bytesPerOperation }) => bytesPerOperation.toFixed(0)],
  ['RSS MB', ({ rssMb }) => rssMb.toFixed(0)],
  ['others', ({ othersShare }) => `${(othersShare * 100).toFixed(0)} %`],
  ['failed', ({ failures }) => failures.toFixed(0)],
]

function line(first: string, second: string, cells: readonly string[]): string {
  return `${first.padEnd(24)}${second.padEnd(9)}${cells.map((cell) => cell.padStart(10)).join('')}`
}

export const TITLES = line(
  '',
  '',
  COLUMNS.map(([title]) => title),
)

export function lineOf({ case: name, contender, figures }: CaseResult): string {
  return line(
    name,
    contender,
    COLUMNS.map(([, text]) => text(figures)),
  )
}

export function byCase(results: readonly CaseResult[]): Map<string, Map<ContenderName, Figures>> {
  const cases = new Map<string, Map<ContenderName, Figures>>()
  for (const { case: name, contender, figures } of results) {
    cases.set(name, (cases.get(name) ?? new Map()).set(contender, figures))
  }
  return cases
}

const COLOURS: Readonly<Record<ContenderName, string>> = {
  'raft-p2p': '#2f6f9f',
  base: '#7fb2d6',
  grpc: '#3f8f7f',
  etcd: '#c98a2b',
  baseline: '#9aa5ad',
  bare: '#9aa5ad',
  bun: '#a86f9f',
  deno: '#6f6fb0',
}
const WIDTH = 820
const BAR_X = 230
const BAR_WIDTH_MAX = 400
const BAR_HEIGHT = 16
const GAP = 14

export interface BarGroup {
  readonly title: string
  readonly bars: readonly {
    readonly label: string
    readonly contender: ContenderName
    readonly perSecond: number
  }[]
}

/** Bars of the rates. In each case the fastest contender has the full width. */
export function chart(results: readonly CaseResult[], caption: string): string {
  const groups = [...byCase(results)].map(([name, of]) => ({
    title: describeCase(name),
    bars: [...of].map(([contender, { perSecond }]) => ({ label: contender, contender, perSecond })),
  }))
  return barChart(groups, caption)
}

/** The longest bar of each group has the full width. */
export function barChart(groups: readonly BarGroup[], caption: string): string {
  const parts: string[] = []
  const text = (x: number, y: number, content: string) =>
    parts.push(`<text x="${x}" y="${y}">${content}</text>`)
  text(10, 22, caption)
  let y = 40
  for (const { title, bars } of groups) {
    const most = Math.max(...bars.map(({ perSecond }) => perSecond))
    text(10, y + 12, title)
    for (const { label, contender, perSecond } of bars) {
      const width = Math.max(1, Math.round((perSecond / most) * BAR_WIDTH_MAX))
      const size = `width="${width}" height="${BAR_HEIGHT - 2}"`
      parts.push(`<rect x="${BAR_X}" y="${y}" ${size} fill="${COLOURS[contender]}"/>`)
      text(BAR_X + width + 6, y + 12, `${label} ${Math.round(perSecond)}/s`)
      y += BAR_HEIGHT
    }
    y += GAP
  }
  const style = 'font-family="sans-serif" font-size="12" fill="#333"'
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${y}" ${style}>`,
    '<title>Operations a second</title>',
    `<rect width="${WIDTH}" height="${y}" fill="#fff"/>`,
    ...parts,
    '</svg>',
    '',
  ].join('\n')
}
