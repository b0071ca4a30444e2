/**
 * Tab completion in the shell, for command names, actions and keys. Keys are fetched from the
 * cluster with a short timeout.
 */

import { wordOf } from '../declaration.ts'
import { offersFor } from '../help/completion.ts'
import type { DotCommand, ShellClient } from '../output/types.ts'
import { decodeIfUtf8, unquote, wordFor } from '../output/words.ts'
import { shellActions } from './actions.ts'
import { commandOf, nameOf, SHELL_COMMANDS } from './dispatch.ts'
import { PASSED_COMMANDS } from './table.ts'

/** The timeout for fetching keys. With a longer one the terminal would seem to hang. */
const TIMEOUT_MS = 500
const KEYS_MAX = 20

export interface Completion {
  /** The candidates. Each begins with `partial`. */
  readonly hits: readonly string[]
  /** The text before the cursor that the chosen candidate replaces. */
  readonly partial: string
}

const NOTHING: Completion = { hits: [], partial: '' }

/** Returns the completions for `line`, which is the text before the cursor. Never rejects. */
export async function complete(
  line: string,
  {
    client,
    dotCommands,
  }: {
    readonly client: Pick<ShellClient, 'listBytes'>
    readonly dotCommands: ReadonlyMap<string, DotCommand>
  },
): Promise<Completion> {
  try {
    const split = /^[ \t]*(\S+)[ \t]+(.*)$/s.exec(line)
    if (split === null) return commandNames(line.trimStart(), dotCommands)
    const [, first = '', rest = ''] = split
    const dot = dotCommands.get(first.toLowerCase())
    if (dot !== undefined) return await dotArguments(dot, rest)
    if (commandOf(first)?.takesKey === true) return await keys(client, rest)
    if (first.toLowerCase() === 'help') return commandNames(rest, dotCommands)
    return laterWords([first, ...rest.split(/[ \t]+/)])
  } catch {
    // No leader, no answer in time, or a malformed line: nothing is offered.
    return NOTHING
  }
}

/** Completes a command name, in the letter case that the user began with. */
function commandNames(partial: string, dotCommands: ReadonlyMap<string, DotCommand>): Completion {
  const isDotted = partial.startsWith('.')
  const isLower = partial !== '' && partial === partial.toLowerCase()
  const names = SHELL_COMMANDS.map(nameOf).map((name) => {
    const cased = isLower ? name.toLowerCase() : name
    return isDotted ? `.${cased}` : cased
  })
  const all = [...names, ...dotCommands.keys()]
  const hits = all.filter((name) => name.toLowerCase().startsWith(partial.toLowerCase()))
  return { hits: hits.map((name) => `${partial}${name.slice(partial.length)} `), partial }
}

/** Completes an action, or a flag of a command that runs as a child process (passed.ts). */
function laterWords(words: readonly string[]): Completion {
  const partial = words.at(-1) ?? ''
  const [first = '', ...more] = words.map((one) => one.toLowerCase())
  const entry = commandOf(first)?.entry
  if (entry === undefined) return NOTHING
  const offered = PASSED_COMMANDS.includes(entry)
    ? offersFor([entry], [wordOf(entry), ...more], () => []).map(([word]) => word)
    : shellActions(entry)
        .map(wordOf)
        .filter((word) => more.length === 1 && word.startsWith(more[0] ?? ''))
  return { hits: offered.map((word) => `${partial}${word.slice(partial.length)} `), partial }
}

async function dotArguments(command: DotCommand, rest: string): Promise<Completion> {
  const words = rest.split(/[ \t]+/)
  const partial = words.at(-1) ?? ''
  const offered = (await command.complete?.(words)) ?? []
  return { hits: offered.filter((word) => word.startsWith(partial)), partial }
}

async function keys(client: Pick<ShellClient, 'listBytes'>, rest: string): Promise<Completion> {
  const isQuoted = rest.startsWith('"')
  const word = isQuoted ? unquote(rest, 0) : null
  // Only the first argument is a key.
  if (word?.closed === true || (!isQuoted && /[ \t]/.test(rest))) return NOTHING
  const prefix = word?.bytes ?? new TextEncoder().encode(rest)
  const options = { limit: KEYS_MAX, keysOnly: true, timeoutMs: TIMEOUT_MS }
  const page = await client.listBytes(prefix, options)
  const hits = page.items
    .map(({ key }) => wordFor(key, isQuoted && decodeIfUtf8(key) !== null ? 'always' : 'if needed'))
    // Completion cannot change what was typed, so a key that needs quotes is dropped if the user
    // began typing it without a quote.
    .filter((hit) => hit.startsWith(rest))
  return { hits, partial: rest }
}
