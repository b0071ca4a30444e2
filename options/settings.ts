/**
 * Reads the replicated settings that an operator changes while the cluster runs, by the same rules
 * as the flags of `join` (config.ts).
 */
import {
  DEFAULT_MAX_STATE,
  flagOf,
  gatherOptions,
  REPLICATED_SETTINGS,
  resolveOptions,
  type SettingName,
  UsageError,
} from './config.ts'

export type Settings = Readonly<Record<string, number | string | boolean>>

/** What `config set` takes, for help and completion: flag names. */
export const SETTING_FLAGS: readonly string[] = REPLICATED_SETTINGS.map(flagOf)

/**
 * Parses the settings in `given`, keyed by name (`maxVoters`) or flag (`max-voters`), as numbers or
 * as text such as `10m`. Validates them together with `present`, the cluster's current settings.
 * Returns only the given ones, in milliseconds and bytes. Throws UsageError.
 */
export function readSettings(given: unknown, present: Settings): Settings {
  if (typeof given !== 'object' || given === null || Array.isArray(given)) {
    throw new UsageError('settings must be an object of names and values')
  }
  const wanted = new Map<SettingName, unknown>()
  for (const [word, value] of Object.entries(given)) {
    // A program may pass back all that `getConfig` has returned, which includes this read-only
    // field.
    if (word === 'isMaxStateChosen' && typeof value === 'boolean') continue
    const { name } = settingOf(word)
    if (wanted.has(name)) throw new UsageError(`${word} is given twice`)
    if (typeof value !== 'string' && typeof value !== 'number') {
      throw new UsageError(`${word} must be a string or a number`)
    }
    wanted.set(name, value)
  }
  if (wanted.size === 0) throw new UsageError(`name a setting: ${SETTING_FLAGS.join(', ')}`)
  const size = wanted.get('maxStateBytes')
  const isAuto =
    size === 'auto' || (size === DEFAULT_MAX_STATE && !isChoice(given as Settings, present))
  if (isAuto) wanted.set('maxStateBytes', DEFAULT_MAX_STATE)
  const flags: Record<string, unknown> = {}
  for (const name of REPLICATED_SETTINGS) flags[flagOf(name)] = wanted.get(name) ?? present[name]
  // `resolveOptions` refuses `maxVoters` < `expect`, but a running cluster may have that. Passing 1
  // for `expect` disables the check.
  if (!wanted.has('expect')) flags.expect = 1
  const options = resolveOptions(gatherOptions({ flags, env: {} }), {
    topic: '',
    isPhrase: true,
    isTty: false,
  })
  const settings = Object.fromEntries(
    [...wanted.keys()].map((name) => [name, options[name] as number | string]),
  )
  const replacesAuto = size !== undefined && present.isMaxStateChosen === false
  return replacesAuto || settings.maxStateBytes === DEFAULT_MAX_STATE
    ? { ...settings, isMaxStateChosen: !isAuto }
    : settings
}

/**
 * Whether the operator has really chosen the default value of `max-state`. A program that merely
 * passes all settings back, with that value unchanged, has not.
 */
function isChoice(given: Settings, present: Settings): boolean {
  if (typeof given.isMaxStateChosen === 'boolean') return given.isMaxStateChosen
  const isWhole = Object.keys(present).every((name) => name in given)
  return !isWhole || present.maxStateBytes !== DEFAULT_MAX_STATE
}

/**
 * Looks up a setting by its own name (`maxVoters`) or its flag (`max-voters`). Throws UsageError.
 */
export function settingOf(word: string): { readonly name: SettingName; readonly flag: string } {
  const name = REPLICATED_SETTINGS.find((one) => one === word || flagOf(one) === word)
  if (name !== undefined) return { name, flag: flagOf(name) }
  throw new UsageError(
    `${JSON.stringify(word.slice(0, 40))} is not a setting; use one of ${SETTING_FLAGS.join(', ')}`,
  )
}
