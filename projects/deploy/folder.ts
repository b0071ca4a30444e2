/** Reads a project's folder with `docker compose config`. */
import { existsSync, readFileSync, realpathSync } from 'node:fs'
import { basename, join, relative } from 'node:path'
import { UsageError } from '../../base/command-error.ts'
import { nameOfFolder } from '../../functions/build/project/translation.ts'
import {
  type Description,
  escaped,
  type Model,
  mayBeTemplate,
  type Service,
  setAt,
  type Template,
  unescaped,
  variablesIn,
} from '../description.ts'
import { docker } from '../docker.ts'
import { isWithin, mountsOf } from '../places.ts'
import type { Refusal } from '../policy.ts'

/** Compose reads the first of these, and an override file beside it. */
const COMPOSE_FILES = ['compose.yaml', 'compose.yml', 'docker-compose.yml', 'docker-compose.yaml']
/** These keys have done their work when `deploy` has read the project and made its images. */
const SPENT_KEYS = ['build', 'develop', 'profiles', 'pull_policy', 'env_file', 'label_file']
/** A setting of the cluster must not steer the programs of the deploying machine. */
const OF_PROGRAMS = /^((DOCKER|COMPOSE|BUILDX|BUILDKIT|LD|DYLD|XDG)_.*|PATH|HOME|.*_PROXY)$/i
export const ONLY_SERVICE = 'app'

export type Reading = Pick<Description, 'model' | 'templates' | 'variables' | 'withEnvFile'> & {
  /** The model as Compose has printed it, with absolute paths and the builds. */
  readonly local: Model
}

export const composeFileIn = (path: string): string | undefined =>
  COMPOSE_FILES.map((name) => join(path, name)).find((one) => existsSync(one))

export const hasProject = (path: string): boolean =>
  composeFileIn(path) !== undefined || existsSync(join(path, 'Dockerfile'))

export class ProjectFolder {
  readonly path: string
  /** It is undefined for a folder with only a Dockerfile. */
  readonly file: string | undefined
  #name: string | undefined
  #raw: Promise<Model> | undefined

  constructor(given: string) {
    this.path = realpathSync(given)
    this.file = composeFileIn(given)
  }

  /** The name that Compose gives the project. The file may need variables of the cluster. */
  async name(): Promise<string> {
    if (this.file === undefined) return nameOfFolder(this.path, () => {}) ?? basename(this.path)
    this.#name ??= (await this.#config([]).catch(() => this.#uninterpolated())).name
    return this.#name.replaceAll('_', '-')
  }

  /** `given` has the settings and secrets of the cluster, which count before `.env`. */
  async read(
    given: Readonly<Record<string, string>>,
    warn: (text: string) => void,
  ): Promise<Reading> {
    const raw = await this.#uninterpolated()
    const used = variablesIn(raw).filter(
      (name) => Object.hasOwn(given, name) && !OF_PROGRAMS.test(name),
    )
    const env = { ...process.env, ...Object.fromEntries(used.map((name) => [name, given[name]])) }
    const progress = (text: string): void => {
      for (const [, name] of text.matchAll(/The \\?"(\w+)\\?" variable is not set/g))
        warn(`the variable ${name} is not set, and counts as empty`)
    }
    const local = await this.#config([], { env, progress })
    if (local.name !== (this.#name ?? local.name))
      throw new UsageError(
        `the name of a project must be known without its settings, but that of ${this.file} is not`,
        'Give a name before the folder',
      )
    const model = this.#portable(local)
    const templates = [...templatesIn(raw, model)]
    // A secret of the cluster must not stay in the version, where `functions unset` would miss it.
    for (const { at } of templates) setAt(model, at, undefined)
    const fromEnv = [model.secrets, model.configs].flatMap((all) =>
      Object.values(all ?? {}).flatMap((one) => one.environment ?? []),
    )
    const variables = await this.#valuesOf([...variablesIn(templates), ...fromEnv.map(String)])
    const withEnvFile = Object.keys(model.services).filter((name) => raw.services[name]?.env_file)
    return { local, model, templates, variables, withEnvFile }
  }

  /** Returns the file and line of a refusal, as far as its keys can be found in that order. */
  placeOf({ at }: Refusal): string {
    if (this.file === undefined) return 'Dockerfile'
    const lines = readFileSync(this.file, 'utf8').split('\n')
    let found = -1
    for (const [depth, word] of at.entries()) {
      const key = new RegExp(
        `^\\s${depth === 0 ? '{0}' : '*'}["']?${RegExp.escape(word)}\\w*["']?\\s*:`,
      )
      const next = lines.findIndex(
        (line, index) =>
          index >= found &&
          (depth < 3 ? key.test(line) : !/^\s*#/.test(line) && line.includes(word)),
      )
      if (next === -1) break
      found = next
    }
    return found === -1 ? this.file : `${this.file}:${found + 1}`
  }

  /** Runs Compose on this model, in place of the folder's files. */
  compose(
    model: object,
    args: readonly string[],
    options: Parameters<typeof docker>[1] = {},
  ): Promise<string> {
    const input = [JSON.stringify({ name: 'project', ...model })]
    return docker(['compose', '--project-directory', this.path, '-f', '-', ...args], {
      ...options,
      input,
      cwd: this.path,
    })
  }

  #uninterpolated(): Promise<Model> {
    this.#raw ??= this.#config(['--no-interpolate'])
    return this.#raw
  }

  async #config(
    flags: readonly string[],
    options: Parameters<typeof docker>[1] = {},
  ): Promise<Model> {
    const args = ['config', '--format', 'json', ...flags]
    const only = {
      name: `raft-p2p-${nameOfFolder(this.path, () => {})}`,
      services: { [ONLY_SERVICE]: { build: '.', restart: 'always' } },
    }
    const printed = this.file
      ? docker(['compose', ...args], { ...options, cwd: this.path })
      : this.compose(only, args, options)
    return JSON.parse(
      await printed.catch(({ message }: Error) => {
        throw new UsageError(`Docker Compose cannot read ${this.file ?? this.path}: ${message}`)
      }),
    )
  }

  /** Compose resolves a variable without a value from the environment and from `.env`. */
  async #valuesOf(environment: readonly string[]): Promise<Record<string, string>> {
    if (environment.length === 0) return {}
    const services = { one: { image: 'none', environment: [...new Set(environment)] } }
    const model: Model = JSON.parse(
      await this.compose({ services }, ['config', '--format', 'json']),
    )
    const values = Object.entries(model.services.one?.environment ?? {})
    return Object.fromEntries(
      values.flatMap(([name, value]) => (value === null ? [] : [[name, unescaped(value)]])),
    )
  }

  /** Returns the model without what only this machine has. */
  #portable(local: Model): Model {
    const model = withoutExtensions(structuredClone(local))
    for (const service of Object.values(model.services))
      for (const key of SPENT_KEYS) Reflect.deleteProperty(withoutExtensions(service), key)
    const within = (source: string): string =>
      isWithin(unescaped(source), this.path)
        ? escaped(`./${relative(this.path, unescaped(source))}`)
        : source
    for (const [, mount] of mountsOf(model))
      if (mount.type === 'bind') Object.assign(mount, { source: within(`${mount.source}`) })
    for (const all of [model.volumes, model.networks, model.secrets, model.configs])
      for (const one of Object.values(all ?? {}))
        if (withoutExtensions(one).file !== undefined)
          Object.assign(one, { file: within(`${one.file}`) })
    return model
  }
}

function withoutExtensions<T extends object>(fields: T): T {
  for (const key of Object.keys(fields))
    if (key.startsWith('x-')) Reflect.deleteProperty(fields, key)
  return fields
}

function* templatesIn(raw: Model, model: Model): Generator<Template> {
  function* walk(value: unknown, at: readonly string[]): Generator<Template> {
    if (variablesIn(value).length === 0) return
    if (mayBeTemplate(at)) return yield { at, value }
    if (typeof value !== 'object' || Array.isArray(value)) return
    for (const [key, inner] of Object.entries(value as object)) yield* walk(inner, [...at, key])
  }
  // The uninterpolated model also has the services of other profiles, and unused configs.
  for (const name of Object.keys(model.services)) {
    const service = raw.services[name] ?? {}
    yield* walk({ ...service, environment: environmentOf(service) }, ['services', name])
  }
  for (const name of Object.keys(model.configs ?? {}))
    yield* walk(raw.configs?.[name], ['configs', name])
}

function environmentOf({ environment = {} }: Service): object {
  if (!Array.isArray(environment)) return environment
  return Object.fromEntries(environment.map((one: string) => one.split(/=(.*)/s, 2)))
}
