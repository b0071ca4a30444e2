/** Finds the modules that a project's scripts, Procfile and manifests would start. */
import { realpathSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import type { Runtime } from '../../workerd/server-program.ts'
import type { Job } from '../project/compile.ts'
import { sourceText } from '../project/project-text.ts'
import { packageIn } from '../project/translation.ts'
import { TEXT, type Touch } from '../project/wrangler-file.ts'
import { nestSourceIn } from './builds.ts'
import { ASSIGNMENT, commandsOf, unquoted, WRAPPER, wordsOf } from './launch.ts'
import { denoConfigIn, dependenciesOf, isFile, MODULE, moduleAt, packageAt } from './manifests.ts'
import type { Launch } from './server.ts'
import { isOwn } from './sources.ts'

export interface Start {
  readonly path: string
  /** The runtime that a script starts it with, or null if no script does. */
  readonly runtime: Runtime | null
  readonly launch?: Launch
  /** Whether its script is one for production, such as `start:prod`, and not the usual `start`. */
  readonly isForProduction?: boolean
  /** Whether its script passes this very file to a runtime, as `node server.js` does. */
  readonly isNamed?: boolean
}

type Scripts = Readonly<Record<string, unknown>>

const PRODUCTION = ['Procfile', 'start:prod', 'start:production', 'prod']
const USUAL_STEMS = ['', 'src/'].flatMap((folder) =>
  ['server', 'main', 'index', 'app'].map((stem) => folder + stem),
)
const RUNNER =
  /(?:^|\s)(node|nodemon|tsx|ts-node(?:-dev)?|bun|deno|(?:pm2|forever) start|pm2-runtime)\s(.*)/
const CALL = /\b(?:npm|pnpm|yarn|bun|deno) (?:run |task )?(\S+)(?: --(?= ))?(.*)/
/** The word after one of these is not the main module. */
const WITH_VALUE =
  /(^|\s)(-r|--require|--import|--loader|--preload|--env-file|-c|--config|--import-map)\s+\S+/g
/** These commands build, or start other processes. */
const TOOL =
  /^(next|nux[ti]|nitro|astro|vite|ng|gatsby|parcel|webpack.*|react-scripts|wrangler|tsc|turbo|nx|concurrently|run-[ps]|npm-run-all|electron|expo)$/

/**
 * Lists the possible main modules, the likeliest first. One that a script names may be missing, or
 * be the command of a package.
 */
export function startsIn(root: string, touch: Touch, mode: Job['mode']): Start[] {
  const { main, module } = packageIn(root, touch).values
  const { exports } = denoConfigIn(root, touch).values
  const all = scriptsIn(root, touch)
  const named = (names: readonly unknown[]): Start[] =>
    names
      .filter(TEXT.has)
      .flatMap((name) => moduleAt(resolve(root, name)) ?? [])
      .map((path) => ({ path, runtime: null }))
  const scripted = (name: string): Start[] => startsOfScript(root, all, name, mode)
  const production = PRODUCTION.flatMap(scripted).map((one) => ({ ...one, isForProduction: true }))
  touch(root)
  return [
    ...(mode === 'production' ? production : []),
    ...scripted('start'),
    ...named([main, module, exports]),
    ...scripted('serve'),
    ...scripted('dev'),
    ...named(USUAL_STEMS),
    ...(mode === 'production' ? [] : production.map(bare)),
  ]
}

function scriptsIn(root: string, touch: Touch): Scripts {
  const { scripts } = packageIn(root, touch).values
  const { tasks } = denoConfigIn(root, touch).values
  return { ...Object(scripts), ...Object(tasks), Procfile: processesIn(root, touch).web }
}

function commandIn(script: unknown): string {
  return `${Object(script).command ?? script}`.trim()
}

/**
 * Returns a warning for each line of the Procfile that does not run. `followed` is the script that
 * starts the deployed module, as in `Launch`.
 */
export function unrunProcesses(root: string, touch: Touch, followed = ''): string[] {
  return Object.entries(processesIn(root, touch))
    .filter(([name]) => name !== 'web' || followed !== 'Procfile')
    .map(([name, command]) => `the Procfile's line "${name}: ${command.trim()}" does not run`)
    .toReversed()
}

/** Like `unrunProcesses`, with the scripts of `npm start`. */
export function unrunStarts(root: string, touch: Touch, followed = ''): string[] {
  const scripts = scriptsIn(root, touch)
  // `start` needs no warning if a script for production replaces it, or if it only runs wrangler.
  const isReplaced =
    [...PRODUCTION, 'start'].includes(followed) || /^wrangler /.test(commandIn(scripts.start))
  const starts = (isReplaced ? [] : ['prestart', 'start', 'poststart'])
    .filter((name) => name in scripts)
    .map((name) => `the script "${name}: ${commandIn(scripts[name])}" does not run`)
  return [...unrunProcesses(root, touch, followed), ...starts]
}

/**
 * Drops the variables and arguments of a script. Those for production, such as a database's
 * address, must not be used in development.
 */
function bare({ launch: _, ...start }: Start): Start {
  return start
}

/** Returns the commands of the Procfile, by their names. */
function processesIn(root: string, touch: Touch): Readonly<Record<string, string>> {
  const file = join(root, 'Procfile')
  touch(file)
  const lines = isFile(file) ? [...sourceText(file).matchAll(/^[ \t]*([\w.-]+)[ \t]*:(.*)/gm)] : []
  return Object.fromEntries(lines.toReversed().map(([, name, command]) => [name, command]))
}

/**
 * Lists the modules that the Procfile starts beside the server, such as a worker or a migration.
 */
export function otherProcessesIn(root: string, touch: Touch): string[] {
  const { web: _, ...others } = processesIn(root, touch)
  const { scripts } = packageIn(root, touch).values
  return Object.values(others)
    .flatMap((Procfile) =>
      startsOfScript(root, { ...Object(scripts), Procfile }, 'Procfile', 'production'),
    )
    .map(({ path }) => path)
}

function startsOfScript(root: string, scripts: Scripts, name: string, mode: Job['mode']): Start[] {
  const { [name]: script = '', [`pre${name}`]: earlier = '', ...rest } = scripts
  const commands = commandsOf(commandIn(script))
  const later = commandsOf(commandIn(scripts[`post${name}`] ?? ''))
  const exported = commands.filter((one) => /^(export|set) /.test(one)).flatMap(wordsOf)
  return commands.toReversed().flatMap((command) => {
    const others = [
      ...commandsOf(`${earlier}`),
      ...commands.filter((one) => one !== command),
      ...later,
    ]
    const call = CALL.exec(command)
    const [, called = '', passed = ''] = call ?? []
    const isCall = Object.hasOwn(rest, called)
    const before = [...exported, ...(isCall ? wordsOf(command.slice(0, call?.index)) : [])]
    const starts = isCall
      ? startsOfScript(root, rest, called, mode)
      : startsOfCommand(root, command)
    if (name === 'dev' && mode === 'production') return starts.map(bare)
    return starts.map(({ launch, ...start }) => ({
      ...start,
      launch: {
        script: name,
        before: [...before, ...(launch?.before ?? [])],
        args: [...(launch?.args ?? []), ...(isCall ? wordsOf(passed) : [])],
        others: [...others, ...(launch?.others ?? [])],
      },
    }))
  })
}

function startsOfCommand(root: string, command: string): Start[] {
  const words = wordsOf(command)
  const launchAt = (at: number): Launch => ({
    before: words.slice(0, at),
    args: at === -1 ? [] : words.slice(at + 1),
    others: [],
  })
  const [, runner, rest = ''] = RUNNER.exec(command) ?? []
  if (runner === undefined) {
    const at = words.findIndex((word) => !ASSIGNMENT.test(word) && !WRAPPER.test(word))
    const name = basename(words[at] ?? '')
    if (name === 'nest' && words[at + 1] === 'start')
      return [{ path: nestSourceIn(root), runtime: 'Node', launch: { ...launchAt(at), args: [] } }]
    const path = TOOL.test(name) || name === 'nest' ? undefined : commandFileOf(root, name)
    return path === undefined ? [] : [{ path, runtime: 'Node', launch: launchAt(at) }]
  }
  const names = rest
    .replace(WITH_VALUE, '')
    .split(/[\s"']+/)
    .filter((one) => /^(?!-)[^:]+$/.test(one))
  const fileOf = (name: string): string | undefined =>
    moduleAt(
      resolve(root, name === '.' ? `${packageIn(root, () => {}).values.main ?? 'index'}` : name),
    )
  const name =
    names.find((one) => MODULE.test(one)) ??
    names.find((one) => one !== '.' && fileOf(one)) ??
    (runner === 'node' ? names[0] : undefined)
  if (
    name === undefined ||
    (/(^| )-[ep] /.test(rest.slice(0, rest.indexOf(name))) && runner === 'node')
  )
    return []
  const path = fileOf(name) ?? resolve(root, name)
  const launch = launchAt(words.findIndex((word) => unquoted(word) === name))
  return [
    {
      path: !isOwn(root, path) && isFile(path) ? realpathSync(path) : path,
      runtime: runner === 'deno' ? 'Deno' : runner === 'bun' ? 'Bun' : 'Node',
      isNamed: name !== '.' && !/^(pm2|forever)/.test(runner),
      // A process manager keeps the arguments before `--` for itself.
      launch: /^(pm2|nodemon)/.test(runner)
        ? { ...launch, args: afterDashes(launch.args) }
        : launch,
    },
  ]
}

function afterDashes(args: readonly string[]): string[] {
  return args.includes('--') ? args.slice(args.indexOf('--') + 1) : []
}

/**
 * Returns the module behind a package's command. It reads the packages' manifests, because pnpm has
 * shell scripts in node_modules/.bin.
 */
function commandFileOf(root: string, command: string): string | undefined {
  for (const name of dependenciesOf(root)) {
    const folder = packageAt(root, name)
    if (folder === undefined) continue
    const { bin } = packageIn(folder, () => {}).values
    const file = (TEXT.has(bin) ? { [basename(name)]: bin } : Object(bin))[command]
    if (TEXT.has(file) && isFile(join(folder, file))) return realpathSync(join(folder, file))
  }
  return undefined
}
