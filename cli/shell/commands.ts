/** The commands of the shell: how each line is read. What a command does stands in the other files of this folder. */
import pc from 'picocolors'
import type { Expected } from '../../client/client.ts'
import { EXIT, UsageError } from '../../protocol/command-error.ts'
import { KV_OPERATION_TYPES, type KvOperation } from '../../protocol/protocol.ts'
import {
  changeMembers,
  changeSettings,
  memberChangeOf,
  showSettings,
  transferLeader,
} from '../cluster/changes.ts'
import { showLeader, showMembers, showStatus } from '../cluster/status.ts'
import { wrapped } from '../cluster/status-screen.ts'
import { callFunction } from '../keys/calls.ts'
import { WRITE_COMMANDS } from '../keys/commands.ts'
import { cas, get, jsonLine, WRITES, watch } from '../keys/keys.ts'
import { leaseCommand } from '../keys/leases.ts'
import { list } from '../keys/list.ts'
import { txn } from '../keys/transaction.ts'
import { showElected, standForElection, watchElected } from '../locks/election.ts'
import type { DotCommand, ShellClient, View } from '../output/types.ts'
import { harmless, LineReader, type Word, wholeNumber } from '../output/words.ts'

const TRANSFER_MS_MAX = 10_000
/** Where the help of a command begins. A longer usage has a line of its own. */
const HELP_COLUMN = 27

/** Resolves with the exit code; throws what failed. */
type Run = (client: ShellClient, view: View) => Promise<number>
type DotCommands = ReadonlyMap<string, DotCommand>

interface ShellCommand {
  readonly usage: string
  readonly help: string
  /** Tab completes its first argument with keys. */
  readonly takesKey?: boolean
  /** Reads what follows the name. Throws UsageError. */
  read(line: LineReader, dotCommands: DotCommands): Run
}

/** Each operation on a single key is a command, such as PUT. */
function writeCommand(type: KvOperation['type']): [name: string, command: ShellCommand] {
  const { command, argument, help, flag } = WRITE_COMMANDS[type]
  const takesText = argument === '<value...>'
  const name = command.toUpperCase()
  return [
    name,
    {
      usage: [name, 'key', takesText ? 'value...' : argument].filter(Boolean).join(' '),
      help: [
        takesText ? `${help}; the value is the rest of the line` : help,
        ...(flag === null
          ? []
          : [`with --${flag.flag}${flag.takes === null ? '' : ' n'}: ${flag.help}`]),
      ].join('; '),
      takesKey: true,
      read(line) {
        const first = keyFrom(line)
        const isFlag = !first.quoted && flag !== null && first.text === `--${flag.flag}`
        const lease =
          isFlag && type === 'put' ? wholeNumber(line.word()?.text, '--lease') : undefined
        const key = (isFlag ? keyFrom(line) : first).bytes
        if (takesText && line.atEnd) throw new UsageError(`${name} needs a key and a value`)
        if (argument === null) endAfterKey(line)
        const args = { key, value: line.rest(), lease, isPrefix: isFlag && type === 'delete' }
        return (client, view) => WRITES[type](client, args, view)
      },
    },
  ]
}

function functionCommand(name: 'CALL' | 'ASK', help: string): ShellCommand {
  return {
    usage: `${name} function [argument...]`,
    help,
    read(line) {
      const [wanted, ...args] = line.words().map(({ text }) => text)
      if (wanted === undefined) throw new UsageError(`${name} needs the name of a function`)
      const how = name === 'CALL' ? 'call' : 'ask'
      return (client, view) => callFunction(client, how, { name: wanted, args }, view)
    },
  }
}

export const COMMANDS: Readonly<Record<string, ShellCommand>> = {
  ...Object.fromEntries(KV_OPERATION_TYPES.map(writeCommand)),
  GET: {
    usage: 'GET key',
    help: 'print the value of a key',
    takesKey: true,
    read(line) {
      const key = onlyKeyFrom(line)
      return (client, view) => get(client, { key }, view)
    },
  },
  LIST: {
    usage: 'LIST [prefix] [LIMIT n] [--keys-only] [--all]',
    help: 'keys and values, in order; --all: those of locks and functions too',
    takesKey: true,
    read(line) {
      const words = line.words()
      const [keysOnly, all] = [takeSwitch(words, '--keys-only'), takeSwitch(words, '--all')]
      const { prefix, numbers } = rangeFrom(words, 'LIST', ['LIMIT'])
      const { LIMIT: limit = null } = numbers
      return (client, view) => list(client, { prefix, limit, keysOnly, all }, view)
    },
  },
  WATCH: {
    usage: 'WATCH [prefix] [FROM revision] [LIMIT n]',
    help: 'print each change of the keys, until Ctrl-C',
    takesKey: true,
    read(line) {
      const { prefix, numbers } = rangeFrom(line.words(), 'WATCH', ['FROM', 'LIMIT'])
      const { FROM: from = null, LIMIT: limit = null } = numbers
      return (client, view) => watch(client, { prefix, from, limit }, view)
    },
  },
  CAS: {
    usage: 'CAS key expected value...',
    help: 'set a key if it holds the expected value; also CAS --absent key value, CAS --revision N key value',
    takesKey: true,
    read(line) {
      const { key, expected } = comparisonFrom(line)
      if (line.atEnd) throw new UsageError('CAS needs a key, the expected value and a new one')
      const value = line.rest()
      return (client, view) => cas(client, { key, expected, value }, view)
    },
  },
  TXN: {
    usage: 'TXN json',
    help: 'change several keys together or not at all; raft-p2p txn --help shows the form',
    read(line) {
      const text = new TextEncoder().encode(line.rest())
      return (client, view) => txn(client, text, view)
    },
  },
  CALL: functionCommand(
    'CALL',
    'run a command of your own state machine; each argument is JSON or text',
  ),
  ASK: functionCommand('ASK', 'ask a query of your own state machine'),
  LEASE: {
    usage: 'LEASE GRANT duration | KEEPALIVE lease | REVOKE lease | LIST',
    help: 'keys that are put with a lease are deleted when it ends',
    read: (line) => leaseCommand(line.words().map(({ text }) => text)),
  },
  ELECT: {
    usage: 'ELECT name [value...] | ELECT --watch name',
    help: 'show the leader of an election, or lead it until Ctrl-C',
    read(line) {
      const first = line.word()
      const isWatched = first?.quoted === false && first.text === '--watch'
      const name = (isWatched ? line.word() : first)?.text ?? ''
      if (name === '') throw new UsageError('the name of an election is missing')
      if (line.atEnd) {
        return (client, view) => (isWatched ? watchElected : showElected)(client, name, view)
      }
      if (isWatched) throw new UsageError('ELECT --watch takes one name')
      const value = line.rest()
      return (client, view) => standForElection(client, { name, value }, view)
    },
  },
  STATUS: {
    usage: 'STATUS',
    help: 'the cluster on one screen',
    read: alone(showStatus),
  },
  MEMBERS: {
    usage: 'MEMBERS [ADD|REMOVE|PROMOTE|REPLACE id] [--dry-run]',
    help: 'list the members, or change one',
    read(line) {
      const { words, dryRun } = wordsOf(line)
      if (words.length === 0) return showMembers
      const change = memberChangeOf(words)
      return (client, view) => changeMembers(client, { change, options: { dryRun } }, view)
    },
  },
  LEADER: {
    usage: 'LEADER [TRANSFER [id]]',
    help: 'show the leader, or hand leadership over',
    read(line) {
      const [action, to = null, ...more] = line.words().map(({ text }) => text)
      if (action === undefined) return showLeader
      if (action.toUpperCase() !== 'TRANSFER' || more.length > 0) {
        throw new UsageError('LEADER takes TRANSFER and, if you choose, a member')
      }
      return (client, view) => transferLeader(client, { to, timeoutMs: TRANSFER_MS_MAX }, view)
    },
  },
  CONFIG: {
    usage: 'CONFIG [name value]',
    help: 'show the settings that all nodes share, or change one',
    read(line) {
      const { words, dryRun } = wordsOf(line)
      const [name, value, ...more] = words
      if (name === undefined) return (client, view) => showSettings(client, null, view)
      if (value === undefined || more.length > 0) {
        throw new UsageError('CONFIG takes a name and a value')
      }
      const change = { settings: { [name]: value }, options: { dryRun } }
      return (client, view) => changeSettings(client, change, view)
    },
  },
  HELP: {
    usage: 'HELP',
    help: 'this list',
    read: (line, dotCommands) => alone((_, view) => showHelp(view, dotCommands))(line),
  },
  CLEAR: {
    usage: 'CLEAR',
    help: 'clear the screen',
    read: alone(async (_, view) => {
      if (view.isTerminal) await view.print('\u001b[2J\u001b[3J\u001b[H')
      return EXIT.ok
    }),
  },
  EXIT: {
    usage: 'EXIT',
    help: 'leave; also QUIT or Ctrl-D',
    read: () => async () => EXIT.ok,
  },
}

const ALIASES: Readonly<Record<string, string>> = {
  SET: 'PUT',
  DELETE: 'DEL',
  LS: 'LIST',
  QUIT: 'EXIT',
  '?': 'HELP',
}

export type Found =
  | { readonly type: 'nothing' }
  | { readonly type: 'leave' }
  | { readonly type: 'run'; readonly run: Run }

/** Reads one line. Throws UsageError. */
export function findCommand(text: string, dotCommands: DotCommands): Found {
  const line = new LineReader(text)
  const [first = ''] = text.trim().split(/[ \t]/, 1)
  if (first === '' || first.startsWith('#')) return { type: 'nothing' }
  line.word()
  const dot = dotCommands.get(first.toLowerCase())
  if (dot !== undefined) {
    const words = line.words().map((word) => word.text)
    return { type: 'run', run: (_, view) => runDot(dot, words, view) }
  }
  const name = nameOf(first)
  const hint = 'HELP lists the commands.'
  const command = commandOf(first)
  if (command === undefined) throw new UsageError(`there is no command ${harmless(first)}`, hint)
  if (name === 'EXIT') return { type: 'leave' }
  try {
    return { type: 'run', run: command.read(line, dotCommands) }
  } catch (error) {
    if (!(error instanceof UsageError) || error.hint !== null) throw error
    throw new UsageError(error.message, `Usage: ${command.usage}`)
  }
}

/** The command that a word names, in any case, also with a dot before it. */
export function commandOf(word: string): ShellCommand | undefined {
  const name = nameOf(word)
  return Object.hasOwn(COMMANDS, name) ? COMMANDS[name] : undefined
}

function nameOf(word: string): string {
  const upper = word.replace(/^\./, '').toUpperCase()
  return Object.hasOwn(ALIASES, upper) ? (ALIASES[upper] as string) : upper
}

async function runDot(command: DotCommand, words: readonly string[], view: View): Promise<number> {
  const result = await command.run(words)
  const lines = typeof result === 'string' ? [result] : (result ?? [])
  if (view.json) await view.print(jsonLine(lines))
  else for (const one of lines) await view.print(`${harmless(one, 'layout')}\n`)
  return EXIT.ok
}

async function showHelp(view: View, dotCommands: DotCommands): Promise<number> {
  const rows = [
    ...Object.values(COMMANDS).map(({ usage, help }) => ({ usage, help })),
    ...[...dotCommands].map(([name, { usage, help }]) => ({ usage: usage ?? name, help })),
  ]
  if (view.json) await view.print(jsonLine(rows))
  else {
    const { bold, dim } = pc.createColors(view.color)
    for (const { usage, help } of rows) {
      const text = wrapped(' '.repeat(HELP_COLUMN), help, view).join('\n')
      const fitsBefore = usage.length + 2 <= HELP_COLUMN
      await view.print(`${bold(usage)}${fitsBefore ? text.slice(usage.length) : `\n${text}`}\n`)
    }
    const note = 'Upper and lower case are the same. Quote a key with spaces: PUT "a key" value'
    await view.print(`${dim(note)}\n`)
  }
  return EXIT.ok
}

// --- arguments ------------------------------------------------------------------------------------------------

/** A command without arguments. */
function alone(run: Run): (line: LineReader) => Run {
  return (line) => {
    if (!line.atEnd) throw new UsageError('this command takes no arguments')
    return run
  }
}

function keyFrom(line: LineReader): Word {
  const key = line.word()
  if (key === null || key.bytes.length === 0) throw new UsageError('a key is missing')
  return key
}

function onlyKeyFrom(line: LineReader): Uint8Array {
  const key = keyFrom(line)
  endAfterKey(line)
  return key.bytes
}

function endAfterKey(line: LineReader): void {
  if (line.atEnd) return
  throw new UsageError('this command takes one key', 'Write a key with spaces in quotes: "a key"')
}

/** `key expected`, or `--absent key`, or `--revision N key`, as the command `cas` has it. */
function comparisonFrom(line: LineReader): { key: Uint8Array; expected: Expected } {
  const first = keyFrom(line)
  if (!first.quoted && first.text === '--absent') {
    return { key: keyFrom(line).bytes, expected: null }
  }
  if (!first.quoted && first.text === '--revision') {
    const revision = wholeNumber(line.word()?.text, '--revision')
    return { key: keyFrom(line).bytes, expected: { revision } }
  }
  const expected = line.word()
  if (expected === null) throw new UsageError('CAS needs the expected value and a new one')
  return { key: first.bytes, expected: expected.bytes }
}

/** A prefix, and numbers that stand behind their names. */
function rangeFrom<Name extends string>(
  words: readonly Word[],
  command: string,
  names: readonly Name[],
): { prefix: Uint8Array; numbers: { [name in Name]?: number } } {
  const nameAt = (at: number): Name | undefined => {
    const { quoted = true, text = '' } = words[at] ?? {}
    return names.find((name) => !quoted && text.replace(/^--/, '').toUpperCase() === name)
  }
  const numbers: { [name in Name]?: number } = {}
  let at = nameAt(0) === undefined ? 1 : 0
  const prefix = at === 0 ? undefined : words[0]
  for (; at < words.length; at += 2) {
    const name = nameAt(at)
    if (name === undefined || numbers[name] !== undefined) {
      const wanted = ['a prefix', ...names.map((one) => `${one} n`)]
      throw new UsageError(
        `${command} takes ${wanted.slice(0, -1).join(', ')} and ${wanted.at(-1)}`,
        'Quote a prefix that has spaces',
      )
    }
    numbers[name] = wholeNumber(words[at + 1]?.text, name)
  }
  return { prefix: prefix?.bytes ?? new Uint8Array(0), numbers }
}

function wordsOf(line: LineReader): { words: string[]; dryRun: boolean } {
  const words = line.words()
  const dryRun = takeSwitch(words, '--dry-run')
  return { words: words.map(({ text }) => text), dryRun }
}

/** Removes the switch from `words`, and returns whether it was there. */
function takeSwitch(words: Word[], name: string): boolean {
  const at = words.findIndex(({ quoted, text }) => !quoted && text.toLowerCase() === name)
  if (at !== -1) words.splice(at, 1)
  return at !== -1
}
