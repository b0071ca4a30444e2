/**
 * Checks the options that a program passes to the library. A call that changes something refuses
 * an unknown name, which may be meant as its condition. Any other warns once. So does a value of
 * the wrong type that the library can still interpret. Any other wrong value is a TypeError.
 */
import { nearestName } from './nearest.ts'
import { warn } from './warn.ts'

export interface Kind {
  /**
   * Describes the expected value for a message, as in
   * `"ttlMs" of put takes a number of milliseconds`.
   */
  readonly wanted: string
  fits(value: unknown): boolean
  /** Whether a value that does not fit gets only a warning instead of a TypeError. */
  tolerates?(value: unknown): boolean
}

/**
 * Maps each option to its Kind, the check of its value. Optional options need an entry too, so that
 * the type checker reports a forgotten one.
 */
export type Rules<Options> = { readonly [Name in keyof Options]-?: Kind }

type AnyRules = Readonly<Record<string, Kind>>

const isNumber = (value: unknown): boolean => typeof value === 'number' && !Number.isNaN(value)
const always = (): boolean => true

/** Accepts any value. It is for options that are validated where they are used. */
export const ANY: Kind = { wanted: 'anything', fits: always }
export const NUMBER: Kind = { wanted: 'a number', fits: isNumber }
export const MS: Kind = { wanted: 'a number of milliseconds', fits: isNumber }
export const FLAG: Kind = {
  wanted: 'true or false',
  fits: (value) => typeof value === 'boolean',
  tolerates: always,
}
export const TEXT: Kind = {
  wanted: 'a string',
  fits: (value) => typeof value === 'string',
  tolerates: (value) => typeof value !== 'object' || String(value) !== '[object Object]',
}
export const FUNCTION: Kind = { wanted: 'a function', fits: (value) => typeof value === 'function' }
export const SIGNAL: Kind = {
  wanted: 'an AbortSignal',
  fits: (value) => typeof (value as { addEventListener?: unknown }).addEventListener === 'function',
}

/**
 * Returns a lenient check for a number that is only used in arithmetic. A numeric string such as
 * `'5000'` from an environment variable, or a negative number, gets only a warning.
 */
export function lenient({ wanted }: Kind): Kind {
  return {
    wanted: `${wanted} (0 or more)`,
    fits: (value) => typeof value === 'number' && value >= 0,
    tolerates: (value) => typeof value !== 'object' && value !== '' && isNumber(Number(value)),
  }
}

export function oneOf(...words: readonly string[]): Kind {
  const wanted = words.map((word) => `"${word}"`).join(' or ')
  return { wanted, fits: (value) => words.includes(value as string), tolerates: always }
}

/**
 * Programs pass an object that the library returned back to it as options, for its lease or its
 * signal. Each row lists the fields of one: a lease, a held lock, a leadership, a tick of a
 * schedule, an item or an event. An object that has all fields of a row may have them anywhere.
 */
const HANDED_OUT: readonly (readonly string[])[] = [
  ['lease', 'ttlMs', 'remainingMs', 'keys'],
  ['token', 'signal', 'proof', 'lease'],
  ['token', 'signal', 'proof', 'lease', 'resign'],
  ['at', 'previous', 'token'],
  ['key', 'value', 'revision', 'createRevision', 'version', 'lease', 'mediaType'],
  ['revision', 'type', 'previous', 'isInitial', 'cursor'],
]

/**
 * Caps the warnings that are remembered and printed, because a program may pass records with any
 * number of field names as options.
 */
const WARNED_MAX = 1000
const warned = new Set<string>()

/**
 * Checks options against their rules. `where` names the function in messages. Options that are
 * undefined or null count as absent.
 */
export function checkOptions(where: string, options: unknown, rules: AnyRules): void {
  if (typeof options === 'object') inspect(where, options ?? {}, rules, false)
  else if (options !== undefined) {
    warnOnce(where, `ignores ${shown(options)} as its options, which must be an object`)
  }
}

/**
 * Warns about a mistake in a call, such as a surplus argument. `where` names the called function,
 * and each function gets only one such warning.
 */
export function warnOnce(where: string, mistake: string): void {
  if (isNew(where, '')) warn(`${where} ${mistake}`)
}

/** As `checkOptions`, but throws TypeError for a non-object, and for an unknown name. */
export function checkFields(where: string, fields: unknown, rules: AnyRules): void {
  if (typeof fields === 'object') inspect(where, fields ?? {}, rules, true)
  else if (fields !== undefined)
    throw new TypeError(`${where} takes an object, not ${shown(fields)}`)
}

function inspect(where: string, options: object, rules: AnyRules, isStrict: boolean): void {
  if ('lease' in options && 'lease' in rules && 'ttlMs' in rules) refuseTwoLifetimes(where, options)
  for (const name in options) {
    const value = (options as Record<string, unknown>)[name]
    if (value === undefined) continue
    const kind = Object.hasOwn(rules, name) ? rules[name] : undefined
    if (kind !== undefined && (value === null || kind.fits(value))) continue
    // Unknown inherited properties are skipped, such as `abort` when an AbortController is passed
    // as options.
    if (kind === undefined && !Object.hasOwn(options, name)) continue
    const isTolerated = kind === undefined ? !isStrict : kind.tolerates?.(value) === true
    if ((kind === undefined || isTolerated) && isHandedOut(options, name)) continue
    if (isTolerated && !isNew(where, name)) continue
    const mistake =
      kind === undefined
        ? `${where} has no option "${name}"${hint(name, rules)}`
        : `"${name}" of ${where} takes ${kind.wanted}, not ${shown(value)}`
    if (!isTolerated) throw new TypeError(mistake)
    warn(mistake)
  }
}

function refuseTwoLifetimes(where: string, options: { lease?: unknown; ttlMs?: unknown }): void {
  if (!options.lease || options.ttlMs === undefined || isHandedOut(options, 'ttlMs')) return
  throw new TypeError(`${where} takes "lease" or "ttlMs", but got both`)
}

function isHandedOut(options: object, name: string): boolean {
  return HANDED_OUT.some((row) => row.includes(name) && row.every((field) => field in options))
}

function isNew(where: string, name: string): boolean {
  const { size } = warned
  return size < WARNED_MAX && warned.add(`${where} ${name}`).size > size
}

function hint(name: string, rules: AnyRules): string {
  const known = Object.keys(rules)
  const nearest = nearestName(name, known)
  return nearest === undefined ? `; it has ${known.join(', ')}` : `; did you mean "${nearest}"?`
}

/** Describes a value for a message. An object shows only its type, because it may hold secrets. */
function shown(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value.slice(0, 40))
  if (typeof value === 'function') return 'a function'
  if (typeof value !== 'object') return String(value)
  return `an object (${value?.constructor?.name ?? 'Object'})`
}
