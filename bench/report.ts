/** The results of a run as lines of text. */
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
