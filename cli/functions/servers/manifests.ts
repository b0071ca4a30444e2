/** What package.json and deno.json say about the start of a program. */
import { existsSync, statSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import type { Runtime } from '../../../functions/workerd/server-program.ts'
import { packageIn } from '../project/translation.ts'
import { Table, TEXT, type Touch, tableOf } from '../project/wrangler-file.ts'

export interface Start {
  readonly path: string
  /** The runtime that a script starts it with, or null if no script does. */
  readonly runtime: Runtime | null
}

const DENO_NAMES = ['deno.json', 'deno.jsonc']
const EXTENSIONS = ['ts', 'js', 'mjs', 'cjs', 'mts', 'tsx', 'jsx']
const USUAL_STEMS = ['', 'src/'].flatMap((folder) =>
  ['server', 'main', 'index', 'app'].map((stem) => folder + stem),
)
const RUNNER = /(?:^|\s)(node|nodemon|tsx|ts-node(?:-dev)?|bun|deno)\s(.*)/
/** The word after one of these is not the main module. */
const WITH_VALUE =
  /(^|\s)(-r|--require|--import|--loader|--preload|--env-file|-c|--config|--import-map)\s+\S+/g

export function isFile(path: string): boolean {
  return existsSync(path) && statSync(path).isFile()
}

/** Returns the folder and those above it. */
export function upwardsFrom(folder: string): string[] {
  return folder === dirname(folder) ? [folder] : [folder, ...upwardsFrom(dirname(folder))]
}

export function rootOf(main: string): string {
  const isRoot = (folder: string): boolean =>
    ['package.json', ...DENO_NAMES].some((name) => isFile(join(folder, name)))
  return upwardsFrom(dirname(main)).find(isRoot) ?? dirname(main)
}

export function denoFileIn(root: string, touch: Touch): string | undefined {
  const paths = DENO_NAMES.map((name) => join(root, name))
  for (const path of paths) touch(path)
  return paths.find(isFile)
}

/** Throws UsageError for a broken file. */
export function denoConfigIn(root: string, touch: Touch): Table {
  const file = denoFileIn(root, touch)
  return file === undefined ? new Table('deno.json', '', {}) : tableOf(file)
}

/** Returns the runtime that has left its files in the project. */
export function runtimeIn(root: string, touch: Touch): Runtime | null {
  if (denoFileIn(root, touch) !== undefined) return 'Deno'
  const isBun = ['bun.lock', 'bun.lockb', 'bunfig.toml'].some((name) => isFile(join(root, name)))
  return isBun ? 'Bun' : null
}

/** Lists the possible main modules, the likeliest first. One that a script names may be missing. */
export function startsIn(root: string, touch: Touch): Start[] {
  const { scripts, main, module } = packageIn(root, touch).values
  const { tasks, exports } = denoConfigIn(root, touch).values
  const all = { ...Object(scripts), ...Object(tasks) }
  const named = (names: readonly unknown[]): Start[] =>
    names
      .filter(TEXT.has)
      .flatMap((name) => moduleAt(resolve(root, name)) ?? [])
      .map((path) => ({ path, runtime: null }))
  touch(root)
  return [
    ...startsOfScript(root, all, 'start'),
    ...named([main, module, exports]),
    ...['serve', 'dev'].flatMap((name) => startsOfScript(root, all, name)),
    ...named(USUAL_STEMS),
  ]
}

function startsOfScript(root: string, scripts: Record<string, unknown>, name: string): Start[] {
  const { [name]: script = '', ...others } = scripts
  const commands = `${Object(script).command ?? script}`.split(/[&|;]+/)
  return commands.reverse().flatMap((command) => {
    const [, called = ''] = /\b(?:npm|pnpm|yarn|bun|deno) (?:run |task )?(\S+)/.exec(command) ?? []
    if (Object.hasOwn(others, called)) return startsOfScript(root, others, called)
    const [, runner, rest = ''] = RUNNER.exec(command) ?? []
    const words = rest.replace(WITH_VALUE, '').split(/[\s"']+/)
    const paths = words
      .filter((one) => /^(?!-|\.$)[^:]+$/.test(one))
      .map((one) => resolve(root, one))
    const path =
      paths.find((one) => /\.[cm]?[jt]sx?$/.test(one)) ?? paths.map(moduleAt).find(Boolean)
    const runtime = runner === 'deno' ? 'Deno' : runner === 'bun' ? 'Bun' : 'Node'
    return path === undefined || path.startsWith(join(root, 'node_modules'))
      ? []
      : { path, runtime }
  })
}

function moduleAt(path: string): string | undefined {
  const stems = [path, join(path, 'index')]
  return [path, ...stems.flatMap((stem) => EXTENSIONS.map((one) => `${stem}.${one}`))].find(isFile)
}
