/** Where the processor time of a process went, from a profile that `profiler.mjs` wrote. */
import { readFileSync } from 'node:fs'
import { SourceMap } from 'node:module'

interface Frame {
  readonly functionName: string
  readonly url: string
  readonly lineNumber: number
  readonly columnNumber?: number
}

interface Profile {
  readonly nodes: readonly {
    readonly id: number
    readonly callFrame: Frame
    readonly children?: readonly number[]
  }[]
  readonly samples: readonly number[]
  /** Microseconds before each sample. */
  readonly timeDeltas: readonly number[]
}

const FUNCTIONS_SHOWN = 30
const FILES_SHOWN = 20
const EVENT_LOOP = '(event loop, and waiting for a processor)'

function fileOf(url: string): string {
  return url.replace(/^.*\/(dist|node_modules)\//, '')
}

function nameOf({ functionName, url, lineNumber }: Frame): string {
  // The profile begins inside this function of the profiler, which then stands for what no function
  // does.
  if (functionName === 'dispatch' && url === '') return EVENT_LOOP
  const place = url === '' ? '' : ` ${fileOf(url)}:${lineNumber + 1}`
  return `${functionName || 'anonymous'}${place}`
}

/**
 * For each node of the profile the product's file that it works for: its own, or that of the
 * nearest caller.
 */
function filesOf(nodes: Profile['nodes']): Map<number, string> {
  const files = new Map<number, string>()
  // A caller stands before what it calls.
  for (const { id, callFrame, children = [] } of nodes) {
    const own = callFrame.url.includes('/dist/') ? fileOf(callFrame.url) : undefined
    const file = own ?? files.get(id) ?? nameOf(callFrame)
    files.set(id, file)
    for (const child of own === undefined && !/\.[jt]s/.test(file) ? [] : children) {
      files.set(child, file)
    }
  }
  return files
}

/**
 * As shares of the time in which the main thread worked: first the functions with the most time of
 * their own, without what they call; then the product's files, with the time in libraries and
 * system calls that they use.
 */
export function summarise({ nodes, samples, timeDeltas }: Profile): {
  readonly functions: string[]
  readonly files: string[]
} {
  const frames = new Map(nodes.map(({ id, callFrame }) => [id, nameOf(callFrame)]))
  const times = new Map<number, number>()
  for (const [at, node] of samples.entries()) {
    if (frames.get(node) === '(idle)') continue
    times.set(node, (times.get(node) ?? 0) + (timeDeltas[at] ?? 0))
  }
  return {
    functions: largest(times, frames, FUNCTIONS_SHOWN),
    files: largest(times, filesOf(nodes), FILES_SHOWN),
  }
}

function largest(times: Map<number, number>, names: Map<number, string>, shown: number): string[] {
  const sums = new Map<string, number>()
  let total = 0
  for (const [node, us] of times) {
    const name = names.get(node) ?? ''
    sums.set(name, (sums.get(name) ?? 0) + us)
    total += us
  }
  return [...sums]
    .sort(([, a], [, b]) => b - a)
    .slice(0, shown)
    .map(([name, us]) => `${((us / total) * 100).toFixed(1).padStart(5)} %  ${name}`)
}

/** The executable is one bundle. Its source map tells the file and the line of each function. */
function unbundled(profile: Profile): Profile {
  const bundle = profile.nodes.find((node) => /\/cli(-host)?\.cjs$/.test(node.callFrame.url))
    ?.callFrame.url
  if (bundle === undefined) return profile
  const map = new SourceMap(JSON.parse(readFileSync(new URL(`${bundle}.map`), 'utf8')))
  const nodes = profile.nodes.map((node) => {
    const { url, functionName, lineNumber, columnNumber = 0 } = node.callFrame
    if (url !== bundle) return node
    const entry = map.findEntry(lineNumber, columnNumber)
    if (!('originalSource' in entry)) return node
    const file = entry.originalSource.replace('../../', '/dist/')
    return { ...node, callFrame: { functionName, url: file, lineNumber: entry.originalLine } }
  })
  return { ...profile, nodes }
}

export function summariseFile(path: string): string {
  const { functions, files } = summarise(unbundled(JSON.parse(readFileSync(path, 'utf8'))))
  return [...functions, '', 'by file, with the libraries and system calls it uses', ...files].join(
    '\n',
  )
}
