/**
 * Recognises a server for Node, Deno or Bun. A module that works as a Worker must stay one, so a
 * program with a default export counts as a server only if it clearly is no Worker.
 */
import { realpathSync, statSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { relative, resolve } from 'node:path'
import { UsageError } from '../../../base/command-error.ts'
import { INPUT_BYTES_MAX } from '../../../base/text/read.ts'
import { pastable } from '../../../options/data-flag.ts'
import type { Runtime } from '../../workerd/server-program.ts'
import type { Job } from '../project/compile.ts'
import { packageIn, type Translation } from '../project/translation.ts'
import type { Touch } from '../project/wrangler-file.ts'
import { buildCommandIn, builtFrom, frameworkOutputIn, staleWarning } from './builds.ts'
import { needsMetadata } from './decorators.ts'
import {
  dependenciesOf,
  isFile,
  MODULE,
  packageAt,
  rootOf,
  runtimeIn,
  upwardsFrom,
} from './manifests.ts'
import { type Outline, outlineOf } from './outline.ts'
import type { Server } from './server.ts'
import { isOwn, packageOf } from './sources.ts'
import { otherProcessesIn, type Start, startsIn } from './starts.ts'

type Recognised = Required<Pick<Translation, 'recognised' | 'server'>>

interface Place {
  readonly root: string
  readonly main: string
  readonly touch: Touch
}

const FRAMEWORKS: Readonly<Record<string, string>> = {
  express: 'an Express server',
  koa: 'a Koa server',
  fastify: 'a Fastify server',
  '@nestjs/core': 'a NestJS server',
}
const SERVER_PACKAGES = /^(node:)?http$|^(express|koa|fastify|polka|connect|elysia|@nestjs\/core)$/
const STARTS_ITSELF = /^(@hono\/node-server|@hapi\/hapi|@apollo\/server\/standalone|ws|socket\.io)$/
/** Such a statement fails in a Worker, whatever it exports. */
const SERVES = /^(var \w+ = )?(await )?(Deno|Bun)\.serve\(/m
const WORKER_PACKAGES = /^(hono|itty-router|cloudflare:node)\b/
/** These add the `fetch` listener of a service worker, some in a function named `listen`. */
const SERVICE_WORKER_PACKAGES = /^(worktop(\/(cache|sw|cfw))?|@cfworker\/web|hono\/service-worker)$/
/** Matches the definition of a handler in esbuild's output, but not a call of `fetch`. */
const HANDLER =
  /(?:^ +|[{,] |async |function )(?:fetch|scheduled|changed|queue)(?:\([^()]*\) \{|:|,|$| \})|\.(?:fetch|scheduled|changed) = |\baddEventListener\(["'](?:fetch|scheduled)/m

/** A module that the folder's project may start. */
export interface Program {
  /** Whether it is a server even without the Procfile and the scripts for production. */
  readonly isUsual: boolean
  /** The paths of its own modules. It is empty if the program is no server. */
  readonly modules: readonly string[]
}

/** Lists the servers in the folder, and the other modules that a script gives to a runtime. */
export async function programsIn(
  path: string,
  touch: Touch,
  mode: Job['mode'],
): Promise<Program[]> {
  const root = realpathSync(path)
  const starts = ownStartsIn(root, touch, mode)
  const programs: Program[] = []
  for (const main of new Set(starts.map((one) => one.path).filter(isReadable))) {
    const outline = await outlineOf(main, root, touch)
    const isServerBy = (same: readonly Start[]): boolean => {
      const scripted = same.find((one) => one.runtime !== null)?.runtime
      const runtime = runtimeOf(outline, scripted ?? runtimeIn(root, touch))
      return same.length > 0 && isMainModule(outline, runtime, scripted !== undefined)
    }
    const same = starts.filter((one) => one.path === main)
    const isUsual = isServerBy(same.filter((one) => !one.isForProduction))
    if (isUsual || isServerBy(same)) programs.push({ isUsual, modules: outline.files })
    else if (same.some((one) => one.isNamed)) programs.push({ isUsual, modules: [] })
  }
  return programs
}

/** Returns the main modules of the Procfile's other processes, and the files that they import. */
export async function otherModulesIn(path: string, touch: Touch): Promise<string[]> {
  const root = realpathSync(path)
  const mains = otherProcessesIn(root, touch).filter(
    (one) => isReadable(one) && packageOf(relative(root, one)) === '',
  )
  const outlines = await Promise.all(mains.map((main) => outlineOf(main, root, touch)))
  return outlines.flatMap(({ files }) => files)
}

function ownStartsIn(root: string, touch: Touch, mode: Job['mode']): Start[] {
  return startsIn(root, touch, mode).filter((one) => packageOf(relative(root, one.path)) === '')
}

export async function serverInFolder(
  path: string,
  touch: Touch,
  mode: Job['mode'] = 'production',
): Promise<Translation | null> {
  const root = realpathSync(path)
  const starts = ownStartsIn(root, touch, mode)
  const output = frameworkOutputIn(root)
  const all: Start[] =
    output === undefined ? starts : [...starts, { path: output, runtime: 'Node' }]
  const warnings: string[] = []
  let passedOver: Translation | null = null
  for (const main of new Set(all.map((one) => one.path))) {
    const same = all.filter((one) => one.path === main)
    const start = same.find((one) => one.runtime !== null)
    const isOptional = same.every((one) => one.isForProduction)
    if (!isReadable(main)) {
      if (main === all[0]?.path) warnings.push(`${relative(root, main)} is not built`)
      continue
    }
    const outline = await outlineOf(main, root, touch)
    const runtime = runtimeOf(outline, start?.runtime ?? runtimeIn(root, touch))
    if (!isMainModule(outline, runtime, start !== undefined)) continue
    const server = {
      runtime,
      cwd: root,
      ownsFolder: true,
      isAlsoModule: false,
      launch: start?.launch,
    }
    const found = { root, keys: { main }, ...described(outline, server, { root, main, touch }) }
    const flaw = isOptional ? flawOf(outline, { root, main, touch }) : null
    if (flaw !== null) {
      passedOver ??= found
      warnings.push(`${relative(root, main)} ${flaw}`)
    } else if (needsMetadata(root, main, outline)) return passedOver ?? found
    else
      return {
        ...found,
        warnings:
          mode === 'production'
            ? warnings.map((one) => `${one}, so ${relative(root, main)} is deployed`)
            : [],
      }
  }
  const first = starts.find((one) => !one.isForProduction)?.path
  if (passedOver !== null || first === undefined || isFile(first) || !MODULE.test(first))
    return passedOver
  throw unbuilt(path, first, touch)
}

/** Recognises a project whose script starts the command of a package, such as `fastify start`. */
export function serverOfPackage(path: string, touch: Touch, mode: Job['mode']): Translation | null {
  const root = realpathSync(path)
  const starts = startsIn(root, touch, mode).filter((one) => one.launch !== undefined)
  const start = starts.find((one) => !isOwn(root, one.path) && isReadable(one.path))
  if (start !== undefined) {
    const { path: main, runtime, launch } = start
    const lacking = launch?.args
      .map((one) => resolve(root, one))
      .find((one) => /^[^=$"']*\.[cm]?js$/.test(one) && !isFile(one))
    if (lacking !== undefined) throw unbuilt(path, lacking, touch)
    const server = {
      runtime: runtime ?? 'Node',
      cwd: root,
      ownsFolder: true,
      isAlsoModule: false,
      launch,
    }
    return {
      root,
      keys: { main },
      server,
      recognised: `a server of the package ${packageOf(main)}`,
    }
  }
  const needed = dependenciesOf(root)
  if (hasStartScript(root) && needed.length > 0 && !needed.some((name) => packageAt(root, name))) {
    throw new UsageError(
      `the start script of ${path} needs its packages, but none is installed`,
      `Install the packages into the project: (cd ${pastable(root)} && npm install)`,
    )
  }
  const main = frameworkOutputIn(root) ?? starts[0]?.path
  if (main === undefined || isFile(main)) return null
  throw unbuilt(path, main, touch)
}

function hasStartScript(root: string): boolean {
  return 'start' in Object(packageIn(root, () => {}).values.scripts)
}

function unbuilt(path: string, main: string, touch: Touch): UsageError {
  const root = realpathSync(path)
  touch(main)
  return new UsageError(
    `the server of ${path} starts with ${relative(root, main)}, but there is no such file`,
    `Build the project first: ${buildCommandIn(root)}`,
  )
}

/** Returns why the project's usual main module is a better choice than this one for production. */
function flawOf(outline: Outline, { root, main, touch }: Place): string | null {
  if (imports(outline, /^((node:)?cluster|throng)$/)) return 'starts other processes'
  const declared = dependenciesOf(root)
  const lacking = outline.imports.find(
    (one) => !isBuiltin(one) && declared.includes(one) && !packageAt(root, one),
  )
  if (lacking !== undefined) return `needs ${lacking}, which is not installed`
  return staleWarning(root, main, touch, true) === undefined ? null : 'is older than its source'
}

function isMainModule(outline: Outline, runtime: Runtime, isScripted: boolean): boolean {
  // A call of `listen()` alone proves nothing, because a site's browser script may have one too.
  const isProgram =
    isScripted ||
    runtimeOf(outline, null) !== 'Node' ||
    imports(outline, SERVER_PACKAGES) ||
    imports(outline, STARTS_ITSELF)
  const exportsHandler =
    runtime !== 'Node' &&
    outline.exports.includes('default') &&
    (isScripted || isWorker(outline) || isBunObject(outline))
  return (isProgram && startsServer(outline)) || exportsHandler
}

export async function serverInModule(
  path: string,
  touch: Touch,
  mode: Job['mode'] = 'production',
): Promise<Translation | null> {
  if (/^\/(dev\/(stdin|fd)|proc)\b/.test(path) || !isReadable(path)) return null
  const main = realpathSync(path)
  const root = rootOf(main)
  const outline = await outlineOf(main, root, touch)
  if (!isServer(outline)) return null
  const starts = startsIn(root, touch, mode).filter((one) => one.path === main)
  const [start] = starts
  // Any read token can read the deployed files. So the whole folder is deployed only if it clearly
  // belongs to this server.
  const isUsual = starts.find((one) => !one.isForProduction)?.isNamed === true
  const isAround = upwardsFrom(resolve()).includes(root) && upwardsFrom(main).includes(resolve())
  const server = {
    runtime: runtimeOf(outline, start?.runtime ?? runtimeIn(root, touch)),
    cwd: isAround && !isUsual ? resolve() : root,
    ownsFolder: isUsual || main === frameworkOutputIn(root),
    launch: start?.launch,
    isAlsoModule:
      outline.exports.includes('default') && isWorker(outline) && !SERVES.test(outline.code),
  }
  return { root, keys: { main }, ...described(outline, server, { root, main, touch }) }
}

/** Recognises the `main` of a wrangler file, which gives a server bindings. */
export async function serverInProject({
  main,
  options,
  touch,
  mode,
}: Job): Promise<Recognised | null> {
  if (options.noBundle || /^[ \t]*export\b|\bas default\b/m.test(main.text)) return null
  if (!isReadable(main.path)) return null
  const path = realpathSync(main.path)
  const cwd = realpathSync(options.root)
  const outline = await outlineOf(path, cwd, touch)
  if (outline.exports.length > 0 || !isServer(outline)) return null
  const runtime = runtimeOf(outline, runtimeIn(cwd, touch))
  const launch = startsIn(cwd, touch, mode).find((one) => one.path === path)?.launch
  const server = { runtime, cwd, ownsFolder: true, isAlsoModule: false, launch }
  return described(outline, server, { root: cwd, main: path, touch })
}

function isReadable(path: string): boolean {
  return isFile(path) && statSync(path).size <= INPUT_BYTES_MAX.module
}

function isServer(outline: Outline): boolean {
  const { code, exports } = outline
  if (SERVES.test(code) || isBunObject(outline)) return true
  if (!exports.includes('default')) {
    if (imports(outline, SERVICE_WORKER_PACKAGES)) return false
    const mayExport = /\bexports\d*\b|\baddEventListener\(["'](fetch|scheduled)/.test(code)
    return startsServer(outline) && !(mayExport && isWorker(outline))
  }
  if (needsRuntime(outline)) return true
  return startsServer(outline) && imports(outline, SERVER_PACKAGES) && !isWorker(outline)
}

/**
 * Whether a handler for `deno serve` or Bun uses that runtime's API without testing that it exists.
 */
function needsRuntime({ code, imports: all }: Outline): boolean {
  if (all.some((one) => /^(npm|jsr):|^hono\/(bun|deno)$/.test(one))) return true
  const isPortable =
    /typeof (Deno|Bun)|(Deno|Bun)" in |globalThis\.(Deno|Bun)|meta\.main|, env\b|\bc\.env\b|\b(scheduled|changed)\(/
  return /^([^"'\n]|"[^"\n]*")*\b(Deno|Bun)\.(env|file)\b/m.test(code) && !isPortable.test(code)
}

function isWorker(outline: Outline): boolean {
  const { code } = outline
  const [, name] =
    /\b(\w+) as default\b/.exec(code) ?? /\bmodule\.exports = (\w+);/.exec(code) ?? []
  // An object that is exported and listens is the server itself.
  const [, app = name] = new RegExp(`^var ${name} = (\\w+);`, 'm').exec(code) ?? []
  if (code.includes(`${app}.listen(`) && packagesOf(outline).some((one) => one in FRAMEWORKS))
    return false
  return HANDLER.test(outline.code) || imports(outline, WORKER_PACKAGES)
}

function startsServer(outline: Outline): boolean {
  return (
    /\.listen\(|\b(Deno|Bun)\.serve\b/.test(outline.code) ||
    imports(outline, STARTS_ITSELF) ||
    (imports(outline, /^bun$|^https:/) && /\bserve\d*\(/.test(outline.code))
  )
}

/**
 * Whether the default export is a server object for Bun, with `routes` or `websocket`. A Worker may
 * have properties of these names too, but then it reads them itself.
 */
function isBunObject(outline: Outline): boolean {
  const { code } = outline
  const object = defaultObjectOf(outline)
  const has = (key: string): boolean =>
    new RegExp(`${object.includes('\n') ? '^  ' : '[{,] '}${key}(:|,|$| })`, 'm').test(object)
  if (/^ {2}(async )?(scheduled|changed)\b|[{,] (async )?(scheduled|changed)\(/m.test(object))
    return false
  if (has('websocket') && (/\.upgrade\(/.test(code) || imports(outline, /\bbun$/))) return true
  return has('routes') && !/\.routes\b|\broutes[.[)]|\bfetch\b.{0,999}, env\b/.test(code)
}

function defaultObjectOf({ code }: Outline): string {
  const name = /^ {2}(\w+) as default,?$/m.exec(code)?.[1]
  return new RegExp(`^var ${name} = (\\{.*\\};$|\\{[^]*?^\\}.*;$)`, 'm').exec(code)?.[1] ?? ''
}

function runtimeOf(outline: Outline, declared: Runtime | null): Runtime {
  const { code } = outline
  if (declared !== null && (declared === 'Node' || code.includes(`${declared}.`))) return declared
  if (/\bDeno\.\w/.test(code) || outline.imports.some((one) => /^(npm|jsr|https):/.test(one)))
    return 'Deno'
  const isBun = /\bBun\.\w/.test(code) || imports(outline, /^(bun|bun:.*|hono\/bun|elysia)$/)
  return isBun || isBunObject(outline) ? 'Bun' : (declared ?? 'Node')
}

function packagesOf(outline: Outline): string[] {
  return outline.imports.map((one) => one.replace(/^(npm|jsr):\/?/, '').replace(/(?!^)@[^/]*/, ''))
}

function imports(outline: Outline, pattern: RegExp): boolean {
  return packagesOf(outline).some((one) => pattern.test(one))
}

/**
 * Returns the build output that is deployed in place of source with decorators. A project that runs
 * with tsx needs none, because tsx emits no decorator metadata either. An outdated build is used
 * only for Nest, which cannot work without that metadata.
 */
function buildFor(
  outline: Outline,
  { launch }: Server,
  { root, main, touch }: Place,
): string | undefined {
  if (!needsMetadata(root, main, outline) || launch?.before.includes('tsx')) return undefined
  const built = builtFrom(root, main, touch)
  const isOld = built !== undefined && staleWarning(root, built, touch) !== undefined
  return isOld && !outline.imports.includes('@nestjs/core') ? undefined : built
}

function described(outline: Outline, server: Server, { root, main, touch }: Place): Recognised {
  const framework = packagesOf(outline).find((one) => Object.hasOwn(FRAMEWORKS, one))
  const kind = FRAMEWORKS[framework ?? ''] ?? `a ${server.runtime} server`
  const built = buildFor(outline, server, { root, main, touch })
  return {
    server: { ...server, built },
    recognised: `${kind} in ${relative(server.cwd, built ?? main)}`,
  }
}
