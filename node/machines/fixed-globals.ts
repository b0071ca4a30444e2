/**
 * Hides the host from a function of `defineMachine`. While it runs, the default locale is en-US and
 * the time zone is UTC, and a command that asks for a random number is refused. Functions are
 * synchronous, so no other code sees the replaced globals.
 *
 * This catches mistakes and is not a sandbox. The replacements affect the results of commands, so
 * any change to them needs a new feature level.
 */
import type { Isolate } from '../state/defined/defined-machine.ts'
import { draftOf } from '../state/defined/draft.ts'
import { isPlain } from '../state/defined/json-state.ts'
import { parseDate, UTC_METHODS, UtcDate } from './utc-date.ts'

type Owner = Record<string, unknown>
type Method = (this: unknown, ...args: unknown[]) => unknown

interface Replacement {
  readonly owner: Owner
  readonly name: string
  readonly value: unknown
}

const LOCALE = 'en-US'

/**
 * The replacements are built at the first call, because reading some of these globals loads
 * modules.
 */
let replacements: Readonly<Record<'command' | 'query', readonly Replacement[]>> | null = null

export const withFixedGlobals: Isolate = (kind, run) => {
  replacements ??= {
    command: [...commonReplacements(), ...randomnessGuards()],
    query: commonReplacements(),
  }
  const replaced = replacements[kind]
  const before = replaced.map(({ owner, name }) => owner[name])
  try {
    for (const { owner, name, value } of replaced) owner[name] = value
    return run()
  } finally {
    for (const [at, { owner, name }] of replaced.entries()) owner[name] = before[at]
  }
}

function commonReplacements(): Replacement[] {
  const sourceOf = Function.prototype.toString
  return [
    ...forDrafts(),
    ...replacing(globalThis, { Date: UtcDate, Intl: fixedIntl() }),
    ...replacing(Date, { parse: parseDate }),
    ...replacing(Date.prototype, UTC_METHODS),
    ...['toLocaleString', 'toLocaleDateString', 'toLocaleTimeString'].flatMap((name) =>
      localized(Date.prototype, name, (args) => inUtc(inLocale(args, 0))),
    ),
    ...localized(String.prototype, 'localeCompare', (args) => inLocale(args, 1)),
    ...localized(String.prototype, 'toLocaleLowerCase'),
    ...localized(String.prototype, 'toLocaleUpperCase'),
    ...localized(Number.prototype, 'toLocaleString'),
    ...localized(BigInt.prototype, 'toLocaleString'),
    // Runtimes print built-in functions with different whitespace, and that text can reach the
    // state: `counts["constructor"] + 1` contains it.
    ...replacing(Function.prototype, {
      toString(this: unknown): string {
        return sourceOf.call(this).replace(/\{\s+\[native code\]\s+\}$/, '{ [native code] }')
      },
    }),
  ]
}

/**
 * Functions see the state through proxies. The built-in `structuredClone` refuses those, and
 * `Object.keys`, `values` and `entries` are several times slower on them, so these four are
 * replaced.
 */
function forDrafts(): Replacement[] {
  const clone = structuredClone
  const { keys, values, entries } = Object
  const keysOf = (value: unknown): string[] | undefined =>
    Array.isArray(value) ? undefined : draftOf(value)?.ownKeys()
  return [
    ...replacing(globalThis, {
      structuredClone: (value: unknown) => clone(withoutProxies(value, new Map())),
    }),
    ...replacing(Object, {
      keys: (value: Owner) => keysOf(value) ?? keys(value),
      values: (value: Owner) => keysOf(value)?.map((key) => value[key]) ?? values(value),
      entries: (value: Owner) => keysOf(value)?.map((key) => [key, value[key]]) ?? entries(value),
    }),
  ]
}

/**
 * Makes the global sources of randomness throw. The clock is left alone, because a correct command
 * may read it for logging.
 */
function randomnessGuards(): Replacement[] {
  const refuse = (): never => {
    throw new Error('a command must get random numbers as an argument: members would differ')
  }
  return [
    ...replacing(Math, { random: refuse }),
    ...replacing(crypto, { randomUUID: refuse, getRandomValues: refuse }),
  ]
}

/**
 * Lists the replacements for properties of `owner`. A frozen owner, as with `--frozen-intrinsics`,
 * gets none.
 */
function replacing(owner: object, values: Readonly<Owner>): Replacement[] {
  if (Object.isFrozen(owner)) return []
  return Object.entries(values).map(([name, value]) => ({ owner: owner as Owner, name, value }))
}

function localized(
  owner: object,
  name: string,
  fix = (args: unknown[]): unknown[] => inLocale(args, 0),
): Replacement[] {
  const real = (owner as Owner)[name] as Method
  function method(this: unknown, ...args: unknown[]): unknown {
    return real.apply(this, fix(args))
  }
  return replacing(owner, { [name]: method })
}

function fixedIntl(): object {
  const intl: Owner = Object.create(Intl)
  for (const name of Object.getOwnPropertyNames(Intl)) {
    const real = intl[name] as Method
    // Only the classes that use the default locale have this method.
    if (!('supportedLocalesOf' in real)) continue
    const fix = (args: unknown[]): unknown[] =>
      name === 'DateTimeFormat' ? inUtc(inLocale(args, 0)) : inLocale(args, 0)
    const value = new Proxy(real, {
      apply: (_, self, args) => Reflect.apply(real, self, fix(args)),
      construct: (_, args, newTarget) => Reflect.construct(real, fix(args), newTarget),
    })
    Object.defineProperty(intl, name, { value })
  }
  return intl
}

/**
 * Adds LOCALE as the last choice. Otherwise a locale that the runtime does not know would fall back
 * to that of the host.
 */
function inLocale(args: unknown[], at: number): unknown[] {
  args[at] = args[at] === undefined ? LOCALE : [args[at], LOCALE].flat()
  return args
}

function inUtc([locales, options]: unknown[]): unknown[] {
  const { timeZone = 'UTC', ...others } = (options ?? {}) as Intl.DateTimeFormatOptions
  return [locales, { ...others, timeZone }]
}

/**
 * Deep-copies Maps, Sets, arrays and plain objects, which removes the proxies. `copies` preserves
 * shared references and cycles.
 */
function withoutProxies(value: unknown, copies: Map<unknown, unknown>): unknown {
  if (copies.has(value)) return copies.get(value)
  const inner = (item: unknown): unknown => withoutProxies(item, copies)
  const kept = <T>(copy: T): T => {
    copies.set(value, copy)
    return copy
  }
  if (value instanceof Map) {
    const copy = kept(new Map())
    for (const [key, item] of value) copy.set(inner(key), inner(item))
  } else if (value instanceof Set) {
    const copy = kept(new Set())
    for (const item of value) copy.add(inner(item))
  } else if (isPlain(value)) {
    const copy = kept(Array.isArray(value) ? new Array(value.length) : Object.create(null))
    for (const [key, item] of Object.entries(value)) copy[key] = inner(item)
  }
  return copies.get(value) ?? value
}
