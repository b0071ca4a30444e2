/**
 * Recognises a server for Node, Deno or Bun. A module that works as a Worker must stay one, so a
 * program with a default export counts only if it clearly is none.
 */
import { realpathSync, statSync } from 'node:fs'
import { relative, resolve } from 'node:path'
import { INPUT_BYTES_MAX } from '../../../base/text/read.ts'
import type { Runtime } from '../../../functions/workerd/server-program.ts'
import { UsageError } from '../../command.ts'
import type { Job } from '../project/compile.ts'
import type { Translation } from '../project/translation.ts'
import type { Touch } from '../project/wrangler-file.ts'
import { isFile, rootOf, runtimeIn, startsIn, upwardsFrom } from './manifests.ts'
import { type Outline, outlineOf } from './outline.ts'
import type { Server } from './server.ts'

type Recognised = Required<Pick<Translation, 'recognised' | 'server'>>

const FRAMEWORKS: Readonly<Record<string, string>> = {
  express: 'an Express server',
  koa: 'a Koa server',
  fastify: 'a Fastify server',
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

export async function serverInFolder(path: string, touch: Touch): Promise<Translation | null> {
  const root = realpathSync(path)
  const starts = startsIn(root, touch)
  for (const main of new Set(starts.map((one) => one.path).filter(isReadable))) {
    const outline = await outlineOf(main, root, touch)
    const scripted = starts.find((one) => one.path === main && one.runtime !== null)?.runtime
    const runtime = runtimeOf(outline, scripted ?? runtimeIn(root, touch))
    // A site's script may call a `listen()` too.
    const isProgram =
      scripted ||
      runtimeOf(outline, null) !== 'Node' ||
      imports(outline, SERVER_PACKAGES) ||
      imports(outline, STARTS_ITSELF)
    const exportsHandler =
      runtime !== 'Node' &&
      outline.exports.includes('default') &&
      (scripted || isWorker(outline) || isBunObject(outline))
    if (!(isProgram && startsServer(outline)) && !exportsHandler) continue
    const server = { runtime, cwd: root, ownsFolder: true, isAlsoModule: false }
    return { root, keys: { main }, ...described(outline, server, main) }
  }
  const [first] = starts
  if (first === undefined || isFile(first.path) || isFile(resolve(root, 'index.html'))) return null
  touch(first.path)
  throw new UsageError(
    `a script of ${path} starts ${relative(root, first.path)}, but there is no such file`,
    'Build the project first',
  )
}

export async function serverInModule(path: string, touch: Touch): Promise<Translation | null> {
  if (/^\/(dev\/(stdin|fd)|proc)\b/.test(path) || !isReadable(path)) return null
  const main = realpathSync(path)
  const root = rootOf(main)
  const outline = await outlineOf(main, root, touch)
  if (!isServer(outline)) return null
  const start = startsIn(root, touch).find((one) => one.path === main)
  const isAround = upwardsFrom(resolve()).includes(root) && upwardsFrom(main).includes(resolve())
  const server = {
    runtime: runtimeOf(outline, start?.runtime ?? runtimeIn(root, touch)),
    cwd: isAround && !start?.runtime ? resolve() : root,
    ownsFolder: Boolean(start?.runtime),
    isAlsoModule:
      outline.exports.includes('default') && isWorker(outline) && !SERVES.test(outline.code),
  }
  return { root, keys: { main }, ...described(outline, server, main) }
}

/** Recognises the `main` of a wrangler file, which gives a server bindings. */
export async function serverInProject({ main, options, touch }: Job): Promise<Recognised | null> {
  if (options.noBundle || /^\s*export\b|\bas default\b/m.test(main.text)) return null
  if (!isReadable(main.path)) return null
  const [path, cwd] = [realpathSync(main.path), realpathSync(options.root)]
  const outline = await outlineOf(path, cwd, touch)
  if (outline.exports.length > 0 || !isServer(outline)) return null
  const runtime = runtimeOf(outline, runtimeIn(cwd, touch))
  return described(outline, { runtime, cwd, ownsFolder: true, isAlsoModule: false }, path)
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

/** Whether a handler for `deno serve` or Bun uses its runtime without asking if that is there. */
function needsRuntime({ code, imports: all }: Outline): boolean {
  if (all.some((one) => /^(npm|jsr):|^hono\/(bun|deno)$/.test(one))) return true
  const isPortable =
    /typeof (Deno|Bun)|(Deno|Bun)" in |globalThis\.(Deno|Bun)|meta\.main|, env\b|\bc\.env\b|\b(scheduled|changed)\(/
  return /^([^"'\n]|"[^"\n]*")*\b(Deno|Bun)\.(env|file)\b/m.test(code) && !isPortable.test(code)
}

function isWorker(outline: Outline): boolean {
  const { code } = outline
  const [, name] = /(\w+) as default\b/.exec(code) ?? /\bmodule\.exports = (\w+);/.exec(code) ?? []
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

/** A Worker may have properties of these names too, but then it reads them itself. */
function isBunObject(outline: Outline): boolean {
  const [{ code }, object] = [outline, defaultObjectOf(outline)]
  const has = (key: string): boolean =>
    new RegExp(`${object.includes('\n') ? '^  ' : '[{,] '}${key}(:|,|$| })`, 'm').test(object)
  if (/^ {2}(async )?(scheduled|changed)\b|[{,] (async )?(scheduled|changed)\(/m.test(object))
    return false
  if (has('websocket') && (/\.upgrade\(/.test(code) || imports(outline, /\bbun$/))) return true
  return has('routes') && !/\.routes\b|\broutes[.[)]|\bfetch\b.*, env\b/.test(code)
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

function described(outline: Outline, server: Server, main: string): Recognised {
  const framework = packagesOf(outline).find((one) => Object.hasOwn(FRAMEWORKS, one))
  const kind = FRAMEWORKS[framework ?? ''] ?? `a ${server.runtime} server`
  return { server, recognised: `${kind} in ${relative(server.cwd, main)}` }
}
