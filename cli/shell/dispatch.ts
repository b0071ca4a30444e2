/**
 * Finds the command that a line of the shell names. There are three kinds: commands shared with the
 * command line (GET), built-ins (HELP), and dot commands, which are added by the program that opens
 * the shell (the demo's `.kill`).
 */
import pc from 'picocolors'
import { EXIT, UsageError } from '../../base/command-error.ts'
import { nearestName } from '../../base/options/nearest.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { wrapped } from '../cluster/status-screen.ts'
import { commandsOf, type Entry, type ReadLine, type ShellSpec } from '../declaration.ts'
import { jsonLine } from '../keys/keys.ts'
import type { DotCommand, DotCommands, View, Work } from '../output/types.ts'
import { LineReader } from '../output/words.ts'
import { actionNamed, entryNamed } from '../spelling.ts'
import { groupCommand, shellActions } from './actions.ts'
import { alone } from './arguments.ts'
import { passedCommand, runPassed } from './passed.ts'
import { CLIENT_COMMANDS, PASSED_COMMANDS } from './table.ts'

/** The column at which HELP prints descriptions. A longer usage gets its own line. */
const HELP_COLUMN = 27

const PADDED = 'the white space at the end of the line is part of the value'

type ShellCommand = ShellSpec & { readonly help: string; readonly entry?: Entry }
export type LineReaders = ReadonlyMap<ShellCommand, ReadLine>

const OWN_COMMANDS: readonly ShellCommand[] = [
  {
    usage: 'HELP [command]',
    aliases: ['?'],
    help: 'this list, or the help of one command',
    load: async () => (line, dotCommands) => {
      const words = line.words().map(({ text }) => text.toLowerCase())
      return (_, view) => showHelp(words, view, dotCommands)
    },
  },
  {
    usage: 'CLEAR',
    help: 'clear the screen',
    load: async () => alone((_, view) => clear(view)),
  },
  {
    usage: 'EXIT',
    aliases: ['QUIT'],
    help: 'leave; also QUIT or Ctrl-D',
    load: async () => () => async () => EXIT.ok,
  },
]

const PASSED_SPECS: readonly ShellCommand[] = PASSED_COMMANDS.map((entry) => ({
  entry,
  help: entry.help,
  ...passedCommand(entry),
}))

/** All shell commands, in the order in which HELP lists them. */
export const SHELL_COMMANDS: readonly ShellCommand[] = [
  ...CLIENT_COMMANDS.flatMap((entry): ShellCommand[] => {
    const shell = entry.shell ?? groupCommand(entry)
    return shell === undefined ? [] : [{ entry, help: entry.help, ...shell }]
  }),
  ...PASSED_SPECS,
  ...OWN_COMMANDS,
].flatMap((command, _, all) =>
  command.listedBefore === undefined
    ? [...all.filter(({ listedBefore }) => listedBefore === nameOf(command)), command]
    : [],
)

/** Loads the parsers of all commands. The shell calls this once, at its start. */
export async function loadLineReaders(): Promise<LineReaders> {
  const readers = new Map<ShellCommand, ReadLine>()
  for (const command of SHELL_COMMANDS) readers.set(command, await command.load())
  return readers
}

export type Found =
  | { readonly type: 'nothing'; readonly remark?: never }
  | { readonly type: 'leave'; readonly remark?: string }
  | {
      readonly type: 'run'
      readonly run: Work
      readonly remark?: string
      /** The rest of the line, if the command takes that as it stands. */
      readonly value?: string
    }

/**
 * Parses one line without running it. Throws UsageError for an unknown command or invalid
 * arguments.
 */
export function findCommand(typed: string, readers: LineReaders, dotCommands: DotCommands): Found {
  // Pasted text may be indented with no-break spaces, or begin with an invisible character.
  const text = typed.replace(/^[\s\p{Cf}]+/u, '')
  const line = new LineReader(text)
  const [first = ''] = text.trim().split(/[ \t]/, 1)
  if (first === '' || first.startsWith('#')) return { type: 'nothing' }
  line.word()
  const dot = dotCommands.get(first.toLowerCase())
  if (dot !== undefined) {
    const words = line.words().map((word) => word.text)
    return { type: 'run', run: (_, view) => runDot(dot, words, view) }
  }
  if (
    first === 'raft-p2p' &&
    PASSED_SPECS.some((one) => one === commandOf(text.split(/\s+/, 2)[1] ?? ''))
  )
    return findCommand(line.rest(), readers, dotCommands)
  const command = commandOf(first)
  const read = command && readers.get(command)
  if (command === undefined || read === undefined) throw unknown(first, dotCommands)
  if (nameOf(command) === 'EXIT') {
    return { type: 'leave', ...(!line.atEnd && { remark: 'EXIT takes no arguments' }) }
  }
  if (command.entry?.actions && text.slice(first.length).trim() === '--help')
    return { type: 'run', run: (_, view) => showHelp([first], view, dotCommands) }
  if (command.takesKey) checkFirstWord(command, text.slice(first.length).trimStart())
  try {
    const run = read(line, dotCommands)
    const remark = command.usage.includes(' value...') ? remarkOnValue(command, text) : null
    const value = command.entry?.actions ? '' : line.takenRest
    return { type: 'run', run, value, ...(remark && { remark }) }
  } catch (error) {
    if (!(error instanceof UsageError) || error.hint !== null) throw error
    throw new UsageError(error.message, `Usage: ${command.usage}`)
  }
}

/**
 * Returns the error for an unknown command. DEL is never suggested, because users run suggestions
 * without checking.
 */
function unknown(word: string, dotCommands: DotCommands): UsageError {
  const meant = nearestName(word, [...dotCommands.keys(), ...SHELL_COMMANDS.map(nameOf)])
  const suggestion = meant === undefined || meant === 'DEL' ? '' : `. Did you mean ${meant}?`
  return new UsageError(
    `there is no command ${escapeControls(word)}${suggestion}`,
    'HELP lists the commands.',
  )
}

/**
 * Returns a warning if the value contains `--ttl` or `--lease`, or ends with white space. The value
 * is the rest of the line, so these are stored, but they are probably mistakes.
 */
function remarkOnValue(command: ShellCommand, text: string): string | null {
  const [, rest = ''] = /^\S+\s+(?:--(?:ttl|lease)\s+\S+\s+)*(.*)/s.exec(text) ?? []
  const [, flag, given = '...'] = /\s--(ttl|lease)(?:[ =](\S+)|\s|$)/.exec(rest) ?? []
  if (flag === undefined) return /[ \t]$/.test(text) ? PADDED : null
  const form = command.help.includes(`--${flag}`)
    ? `. As a flag it comes before the key: ${nameOf(command)} --${flag} ${escapeControls(given)} key value`
    : ''
  return `--${flag} is stored as a part of the value, and sets no expiry${form}`
}

/**
 * Refuses command-line syntax that the shell would silently take for a key, such as `'a key'` or
 * `--stale`.
 */
function checkFirstWord({ usage, help }: ShellCommand, rest: string): void {
  const hint = 'Write such a key in double quotes: "a key"'
  if (/^('[^'\s]*\s[^']*'|\u201c[^\u201d\s]*\s[^\u201d]*\u201d)(\s|$)/.test(rest)) {
    throw new UsageError(
      'only straight double quotes join words, but this has single or curly quotes',
      hint,
    )
  }
  const flag = /^--([a-z-]+)/.exec(rest)?.[1]
  // A single word after a command such as GET or DEL can only be the key, even if it looks like a
  // flag.
  if (usage.includes(' key') && !/\s\S/.test(rest)) return
  if (flag === undefined || new RegExp(`(--|\\[)${flag}\\b`, 'i').test(`${usage} ${help}`)) return
  const isKnown = CLIENT_COMMANDS.flatMap(commandsOf).some(({ flags }) =>
    Object.keys(flags).some((one) => one.split(' ')[0] === flag),
  )
  if (isKnown)
    throw new UsageError(`${usage.split(' ', 1)[0]} takes no --${flag} in the shell`, hint)
}

/** Returns the command that a word names, ignoring case and a leading dot. */
export function commandOf(word: string): ShellCommand | undefined {
  const name = word.replace(/^\./, '').toUpperCase()
  const exact = SHELL_COMMANDS.find((one) => nameOf(one) === name || one.aliases?.includes(name))
  if (exact !== undefined) return exact
  const entry = entryNamed(
    name.toLowerCase(),
    SHELL_COMMANDS.flatMap((one) => one.entry ?? []),
  )
  return entry && SHELL_COMMANDS.find((one) => one.entry === entry)
}

/** Returns the lines of `HELP command`: one for each action, or for the one that `word` names. */
export function helpRows(command: ShellCommand, word = ''): { usage: string; help: string }[] {
  const actions = command.entry === undefined ? [] : shellActions(command.entry)
  if (actions.length === 0) return [{ usage: command.usage, help: command.help }]
  const named = actionNamed(word, actions)
  return actions
    .filter((action) => named === undefined || action === named)
    .map(({ shell, help }) => ({ usage: shell.usage, help: shell.help ?? help }))
}

export function nameOf({ usage }: ShellSpec): string {
  return usage.split(' ', 1)[0] ?? ''
}

async function runDot(command: DotCommand, words: readonly string[], view: View): Promise<number> {
  const result = await command.run(words)
  const lines = typeof result === 'string' ? [result] : (result ?? [])
  if (view.json) await view.print(jsonLine(lines))
  else for (const one of lines) await view.print(`${escapeControls(one, 'layout')}\n`)
  return EXIT.ok
}

async function showHelp(
  [word, ...more]: readonly string[],
  view: View,
  dotCommands: DotCommands,
): Promise<number> {
  const meant = commandOf(word ?? '')
  if (meant && PASSED_SPECS.includes(meant))
    return runPassed([nameOf(meant).toLowerCase(), ...more, '--help'], view)
  const rows = [
    ...(word ? [] : SHELL_COMMANDS.map(({ usage, help }) => ({ usage, help }))),
    ...(meant ? helpRows(meant, more[0]) : []),
    ...[...dotCommands]
      .filter(([name]) => !word || name === word || name === `.${word}`)
      .map(([name, { usage, help }]) => ({ usage: usage ?? name, help })),
  ]
  if (rows.length === 0) throw unknown(word ?? '', dotCommands)
  if (view.json) await view.print(jsonLine(rows))
  else {
    const { bold, dim } = pc.createColors(view.color)
    for (const { usage, help } of rows) {
      const text = wrapped(' '.repeat(HELP_COLUMN), help, view).join('\n')
      const fitsBefore = usage.length + 2 <= HELP_COLUMN
      await view.print(`${bold(usage)}${fitsBefore ? text.slice(usage.length) : `\n${text}`}\n`)
    }
    const note = 'Upper and lower case are the same. Quote a key with spaces: PUT "a key" value'
    if (!word) await view.print(`${dim(note)}\n`)
  }
  return EXIT.ok
}

async function clear(view: View): Promise<number> {
  if (view.isTerminal) await view.print('\u001b[2J\u001b[3J\u001b[H')
  return EXIT.ok
}
