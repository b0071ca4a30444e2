/**
 * Finds and parses a project's wrangler.jsonc, wrangler.json or wrangler.toml. config.ts gives the
 * keys their meaning.
 */

import { statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parse, TomlError } from 'smol-toml'
import { UsageError } from '../../../base/command-error.ts'
import { advice, onCluster } from '../../../base/pure/advice.ts'
import { parseJsonText } from '../../../base/text/json-text.ts'
import { isPresent, projectText } from './project-text.ts'

/** In wrangler's order of precedence. */
export const WRANGLER_NAMES = ['wrangler.json', 'wrangler.jsonc', 'wrangler.toml']
/**
 * Cloudflare's Vite plugin generates a wrangler file for its output, and stores the path in this
 * file. That wrangler file then takes precedence.
 */
const REDIRECT = '.wrangler/deploy/config.json'

/** Called before a file or folder is read, so that `dev` can watch it. */
export type Touch = (path: string) => void

export function isFolder(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() === true
}

export function hasWranglerFile(folder: string, touch: Touch): boolean {
  const paths = [REDIRECT, ...WRANGLER_NAMES].map((name) => join(folder, name))
  for (const path of paths) touch(path)
  return paths.some(isPresent)
}

export function wranglerFileIn(folder: string, touch: Touch): string {
  const [redirect = '', ...usual] = [REDIRECT, ...WRANGLER_NAMES].map((name) => join(folder, name))
  for (const path of [redirect, ...usual]) touch(path)
  if (isPresent(redirect)) {
    return join(dirname(redirect), tableOf(redirect).required('configPath', TEXT))
  }
  const found = usual.find(isPresent)
  if (found !== undefined) return found
  throw new UsageError(
    `${folder} has no wrangler.jsonc, wrangler.json or wrangler.toml, and no index.html`,
    advice`Add one with "name" and "main", or give a name and the main module: ${onCluster('deploy <name> <file>')}`,
  )
}

export function tableOf(file: string): Table {
  const text = projectText(file)
  try {
    return new Table(file, '', /\.toml$/i.test(file) ? parse(text) : parseJsonText(text, file))
  } catch (error) {
    if (!(error instanceof TomlError)) throw error
    const cause = error.message.replace(/^Invalid TOML document: |\n.*/gs, '')
    throw new UsageError(
      `${file} is not TOML: line ${error.line}, column ${error.column}: ${cause}`,
    )
  }
}

export interface Kind<T> {
  /** Describes the expected value in error messages, such as "a string". */
  readonly name: string
  readonly has: (value: unknown) => value is T
}

export const TEXT: Kind<string> = { name: 'a string', has: (one) => typeof one === 'string' }
export const SWITCH: Kind<boolean> = {
  name: 'true or false',
  has: (one) => typeof one === 'boolean',
}
export const LIST: Kind<unknown[]> = { name: 'a list', has: Array.isArray }
export const TEXTS: Kind<string[]> = {
  name: 'a list of strings',
  has: (one): one is string[] => Array.isArray(one) && one.every(TEXT.has),
}

export function matching(pattern: RegExp, name: string): Kind<string> {
  return { name, has: (one): one is string => TEXT.has(one) && pattern.test(one) }
}

export function integer(min: number, max = Number.POSITIVE_INFINITY): Kind<number> {
  return {
    name: `an integer ${Number.isFinite(max) ? `from ${min} to ${max}` : `of at least ${min}`}`,
    has: (one): one is number =>
      Number.isSafeInteger(one) && Number(one) >= min && Number(one) <= max,
  }
}

export function oneOf<const T extends string | number>(...words: readonly T[]): Kind<T> {
  return { name: `one of ${words.join(', ')}`, has: (one): one is T => words.includes(one as T) }
}

/**
 * An object in a wrangler file. It records which keys were read, so that the caller can refuse the
 * unread ones instead of ignoring them.
 */
export class Table {
  readonly values: Readonly<Record<string, unknown>>
  readonly file: string
  /** The path of this object in the file, with a trailing dot. Empty for the top level. */
  readonly #path: string
  readonly #read = new Set<string>()
  readonly #inner: Table[] = []
  readonly #warnings: string[] = []

  constructor(file: string, path: string, values: unknown) {
    if (typeof values !== 'object' || values === null || Array.isArray(values)) {
      const what = path === '' ? 'the file' : `"${path.slice(0, -1)}"`
      throw new UsageError(`${file}: ${what} must be an object`)
    }
    this.values = values as Record<string, unknown>
    this.file = file
    this.#path = path
  }

  get<T>(key: string, kind: Kind<T>): T | undefined {
    this.#read.add(key)
    const value = this.values[key] ?? undefined
    if (value === undefined || kind.has(value)) return value
    throw this.error(key, `takes ${kind.name}, but is ${JSON.stringify(value).slice(0, 80)}`)
  }

  required<T>(key: string, kind: Kind<T>): T {
    const value = this.get(key, kind)
    if (value !== undefined) return value
    throw this.error(key, 'is missing')
  }

  /** Returns the nested object at `key`, or an empty one if the key is absent. */
  table(key: string, values: unknown = this.values[key] ?? {}): Table {
    this.#read.add(key)
    const inner = new Table(this.file, `${this.#path}${key}.`, values)
    this.#inner.push(inner)
    return inner
  }

  tables(key: string): Table[] {
    return (this.get(key, LIST) ?? []).map((values, at) => this.table(`${key}[${at}]`, values))
  }

  /** Whether `key` has a value that is not empty. */
  has(key: string): boolean {
    this.#read.add(key)
    return !asksNothing(this.values[key] ?? null)
  }

  /** Returns the object at `key` as a list of one, or of none for any empty value. */
  section(key: string): Table[] {
    return this.has(key) ? [this.table(key)] : []
  }

  /** Returns the objects in the list at `key`, or none for any empty value. */
  entries(key: string): Table[] {
    return this.has(key) ? this.tables(key) : []
  }

  /** Accepts these keys, with a warning for each that is not empty. */
  withoutEffect(keys: readonly string[]): this {
    for (const key of keys) if (this.has(key)) this.warn(key, 'has no effect')
    return this
  }

  warn(key: string, problem: string): void {
    this.#warnings.push(this.error(key, problem).message)
  }

  /** Returns the warnings, including those of nested objects. */
  warnings(): string[] {
    return [...this.#warnings, ...this.#inner.flatMap((one) => one.warnings())]
  }

  /** Returns all entries of an object whose keys the user chooses. Each value must be of `kind`. */
  all<T>(kind: Kind<T>): Record<string, T> {
    const entries = Object.keys(this.values).map((key) => [key, this.required(key, kind)])
    return Object.fromEntries(entries)
  }

  ignore(keys: readonly string[]): this {
    for (const key of keys) this.#read.add(key)
    return this
  }

  ignoreAll(): this {
    return this.ignore(Object.keys(this.values))
  }

  /**
   * Returns the unread keys, including nested ones. Empty values are skipped, because generated
   * files list unused features that way.
   */
  unread(): string[] {
    const own = Object.keys(this.values).filter(
      (key) => !this.#read.has(key) && !asksNothing(this.values[key]),
    )
    return [...own.map((key) => this.#path + key), ...this.#inner.flatMap((one) => one.unread())]
  }

  /** Returns the keys that were looked up or ignored, including nested ones. */
  known(): string[] {
    const own = [...this.#read].map((key) => this.#path + key)
    return [...own, ...this.#inner.flatMap((one) => one.known())]
  }

  error(key: string, problem: string): UsageError {
    return new UsageError(`${this.file}: "${this.#path}${key}" ${problem}`)
  }
}

function asksNothing(value: unknown): boolean {
  if (value === null || value === false) return true
  return typeof value === 'object' && Object.values(value).every(asksNothing)
}
