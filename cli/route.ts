/**
 * Finds the declaration that a command line means. Flags may stand before the action, as in
 * `members --json remove 3`, so the action is the first word that is no flag and no flag's value.
 */
import { type CommandSpec, commandsOf, type Entry, wordOf } from './declaration.ts'
import { placeholderOf } from './flags.ts'
import { actionNamed, declaredAs, entryNamed } from './spelling.ts'

/** As in commander, `-` and a negative number are arguments. */
const FLAG = /^-(?!$|(\d+|\d*\.\d+)(e[+-]?\d+)?$)/

export interface Route {
  readonly entry: Entry
  /** The command to run. It is undefined if `entry` needs an action, and the line names none. */
  readonly spec: CommandSpec | undefined
  /** The flags and arguments, without the words that name the command. */
  readonly words: readonly string[]
  /** The word in the place of the action, if there is one. */
  readonly action: string | undefined
  /** Whether `--help` is among the flags. */
  readonly asksHelp: boolean
}

/** Returns undefined if the line does not begin with a command. */
export function routeOf(argv: readonly string[], table: readonly Entry[]): Route | undefined {
  const [first = '', ...words] = argv
  const [second, ...more] = words
  if (first === '--' && second !== undefined && !FLAG.test(second))
    return routeOf([second, '--', ...more], table)
  if (first === 'help') return routeOf(asHelp(words), table)
  const entry = entryNamed(first, table)
  if (entry === undefined) return undefined
  const { flags, at } = scan(words, commandsOf(entry))
  const action = at === undefined ? undefined : words[at]
  const route = { entry, words, action, asksHelp: flags.includes('--help') || flags.includes('-h') }
  const { actions = [] } = entry
  const withAction = (spec: CommandSpec): Route => ({
    ...route,
    spec,
    words: words.filter((_, index) => index !== at),
  })
  if ('load' in entry && (actions.length === 0 || first === wordOf(entry))) {
    // `lock` has actions, but its first argument may also be a lock's name. The word counts as an
    // action only if it matches exactly, and the line has neither `--` nor a flag such as `--ttl`.
    const named = declaredAs(action ?? '', actions)
    const isOwn = (flag: string): boolean =>
      placeholderOf(flag, [entry]) !== undefined && placeholderOf(flag, actions) === undefined
    return named === undefined || words.includes('--') || flags.some(isOwn)
      ? { ...route, spec: entry }
      : withAction(named)
  }
  if (action === undefined) {
    const usual = route.asksHelp ? undefined : actions.find(({ isDefault }) => isDefault)
    return { ...route, spec: usual }
  }
  if (action.toLowerCase() === 'help')
    return routeOf([first, ...asHelp(words.slice((at ?? 0) + 1))], table)
  const named = actionNamed(action, actions)
  return named === undefined ? { ...route, spec: undefined } : withAction(named)
}

/** Turns the words after `help` into a line with `--help`. */
function asHelp(words: readonly string[]): string[] {
  return [...words.filter((word) => !FLAG.test(word)), '--help']
}

/** Returns the flags without their values, and the position of the first argument. */
function scan(
  words: readonly string[],
  specs: readonly CommandSpec[],
): { readonly flags: readonly string[]; readonly at: number | undefined } {
  const flags: string[] = []
  let at: number | undefined
  for (let index = 0; index < words.length; index++) {
    const word = words[index] ?? ''
    if (word === '--')
      return { flags, at: at ?? (index + 1 < words.length ? index + 1 : undefined) }
    if (FLAG.test(word)) {
      flags.push(word.replace(/=.*/s, ''))
      if (/^[^[]/.test(placeholderOf(word, specs) ?? '')) index++
    } else at ??= index
  }
  return { flags, at }
}
