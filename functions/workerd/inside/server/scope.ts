/**
 * What a Node, Deno or Bun server expects of its modules and its process, when it runs as a bundle
 * inside workerd.
 */
import fs from 'node:fs'
import paths, { basename, dirname } from 'node:path'
import process from 'node:process'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type { ProgramFacts } from '../../server-program.ts'
import { Exit } from './uncaught.ts'

/** The code that functions/build/servers/sources.ts adds to the program calls this. */
export class Scope {
  /** The default export of the main module. */
  exported: unknown
  /** The modules that can be required by a computed name. */
  readonly modules: Record<string, () => unknown>
  readonly #main: string

  constructor(main: string, modules: Scope['modules']) {
    this.#main = main
    this.modules = modules
    Object.assign(process.getBuiltinModule('node:module'), {
      createRequire: (from: string | URL) => this.#requireFrom(`${from}`),
    })
  }

  #requireFrom(from: string): unknown {
    const base = from.startsWith('/') ? pathToFileURL(from) : from
    const resolve = (name: string): string =>
      name.startsWith('.') ? fileURLToPath(new URL(name, base).href) : name
    return Object.assign((name: string) => this.require(resolve(name)), this.require, { resolve })
  }

  readonly require = Object.assign(
    (name: string): unknown => {
      const found = this.modules[name]?.() ?? process.getBuiltinModule(name)
      if (found !== undefined) return found
      if (/^\/.*\.json$/.test(name)) return JSON.parse(fs.readFileSync(name, 'utf8'))
      const text = `Cannot find module '${name}': only installed modules that are imported by a literal name are deployed, and no native addons`
      throw Object.assign(new Error(text), { code: 'MODULE_NOT_FOUND' })
    },
    { cache: {}, extensions: {}, resolve: (name: string): string => name },
  )

  /** Returns `import.meta` as all three runtimes have it, with the facts of a CommonJS module. */
  metaOf(path: string, module?: object): object {
    const url = pathToFileURL(path).href
    const dir = dirname(path)
    const main = path === this.#main
    const mainModule = Object.assign(module ?? {}, {
      filename: this.#main,
      path: dirname(this.#main),
    })
    return {
      url,
      main,
      path,
      dir,
      file: basename(path),
      filename: path,
      dirname: dir,
      env: process.env,
      mainModule,
      parent: main ? null : mainModule,
      resolve: (specifier: string): string => new URL(specifier, url).href,
    }
  }
}

// workerd resolves a relative path from the root, and not from the working directory.
const { resolve, relative } = paths
for (const owner of [paths, paths.posix]) {
  owner.resolve = (...parts) => resolve(process.cwd(), ...parts)
  owner.relative = (from, to) => relative(owner.resolve(from), owner.resolve(to))
}

export function prepareProcess(facts: ProgramFacts, exited: (error: Error) => void): void {
  // Removes the listeners that an earlier run of the program has left. The one for `newListener` is
  // workerd's own.
  for (const name of process.eventNames()) {
    if (name !== 'newListener') process.removeAllListeners(name)
  }
  const startMs = performance.now()
  process.uptime = () => (performance.now() - startMs) / 1000
  process.env.PORT ??= '8080'
  Object.assign(process.env, { NODE_ENV: facts.mode })
  process.argv[1] = facts.main
  if (fs.existsSync(facts.cwd)) process.chdir(facts.cwd)
  // The settings and secrets are in the environment already.
  process.loadEnvFile = () => {}
  process.exit = (code) => {
    const error = new Exit(`the program has exited with code ${code ?? 0}`)
    exited(error)
    throw error
  }
  // The bundle is in strict mode, where an assignment creates no global.
  for (const name of facts.assigned) {
    if (!(name in globalThis)) Reflect.set(globalThis, name, undefined)
  }
}
