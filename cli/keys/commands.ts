/**
 * The commands for keys, transactions, leases and custom state machines. A new command needs only
 * an entry in KEY_COMMANDS. A short `run` can be written inline; a longer one is imported when it
 * runs.
 */

import type { FlagSpec } from '../../options/config.ts'
import { FUNCTIONS_PREFIX } from '../../protocol/app-storage.ts'
import { KV_OPERATION_TYPES, parsePosition } from '../../protocol/protocol.ts'
import { switchFlag, textFlag, UsageError } from '../command.ts'
import { type ClientCommand, type CommandSpec, clientCommand, type Entry } from '../declaration.ts'
import { type Flags, flagsOf } from '../flags.ts'
import { textOfWord, wholeNumber } from '../output/words.ts'
import {
  comparisonFrom,
  endAfterKey,
  flagsAndKeyFrom,
  onlyKeyFrom,
  rangeFrom,
  takeSwitch,
  textsOf,
} from '../shell/arguments.ts'
import {
  comparisonOf,
  consistencyOf,
  leaseTtlFrom,
  numberOf,
  transactionText,
  ttlFrom,
  ttlOf,
} from './arguments.ts'
import type { CallArguments } from './calls.ts'
import { givenValue } from './given-value.ts'
import type { CasValues, GetArguments, WatchArguments, WriteArguments } from './keys.ts'
import type { ListArguments } from './list.ts'

const STALE: Flags = { stale: 'read the state of the connected node, which may be behind' }

const REVISION: Flags = { 'revision N': 'read the keys as they were at this revision' }

const TTL: FlagSpec = {
  flag: 'ttl',
  takes: 'DURATION',
  help: 'the key is deleted after this time, such as 30s or 365d',
}

/**
 * The help text for the input of `txn`, which has the same format as the body of `POST /v1/txn`.
 */
const TRANSACTION_FORM = [
  '',
  'The file is JSON, and may have comments. `then` runs if all of `compare` hold, `else` if not; each may be left out:',
  '',
  '  {',
  '    "compare": [{ "key": "stock", "target": "value", "op": "=", "value": "1" }],',
  '    "then": [{ "op": "put", "key": "stock", "value": "0" }, { "op": "increment", "key": "orders" }],',
  '    "else": [{ "op": "get", "key": "stock" }]',
  '  }',
  '',
  'target: value, revision, createRevision, version, lease, or exists with true or false.',
  `op of a comparison: = != < >. op of a step: ${KV_OPERATION_TYPES.join(' ')} deleteRange get list.`,
  'Exit code 3: a comparison failed. --json prints the result of each step.',
]

export const KEY_COMMANDS: readonly Entry[] = [
  writeCommand({
    name: 'put',
    argument: '<value...>',
    help: 'write a value',
    flags: [
      { flag: 'lease', takes: 'LEASE', help: 'the key is deleted when this lease ends' },
      TTL,
    ],
    shellAliases: ['SET'],
    operations: ['put'],
    run: async (...given) => (await import('./keys.ts')).put(...given),
  }),
  writeCommand({
    name: 'del',
    help: 'delete a key, if it exists',
    flags: [
      { flag: 'prefix', takes: null, help: 'delete all keys that begin with <key>' },
      { flag: 'without-point', takes: null, help: 'take no restore point before --prefix deletes' },
    ],
    shellAliases: ['DELETE'],
    operations: ['delete', 'deleteRange'],
    plan: async (...given) => (await import('./keys.ts')).planDeletion(...given),
    run: async (...given) => (await import('./keys.ts')).del(...given),
  }),
  writeCommand({
    name: 'append',
    argument: '<value...>',
    help: 'add to the end of a value; a missing key is created',
    operations: ['append'],
    run: async (...given) => (await import('./keys.ts')).append(...given),
  }),
  writeCommand({
    name: 'increment',
    argument: '[by]',
    help: 'add a whole number to a counter; an absent key counts as 0',
    operations: ['increment'],
    run: async (...given) => (await import('./keys.ts')).increment(...given),
  }),
  clientCommand<GetArguments>({
    usage: 'get <key>',
    help: 'print a value',
    flags: { ...REVISION, ...STALE },
    operations: ['get'],
    role: 'read',
    read: (invocation) => ({
      key: invocation.args[0] ?? '',
      atRevision: numberOf(invocation, 'revision') ?? undefined,
      ...consistencyOf(invocation),
    }),
    shell: {
      usage: 'GET key',
      help: 'print the value of a key',
      takesKey: true,
      read: (line) => ({ key: onlyKeyFrom(line) }),
    },
    run: async (...given) => (await import('./keys.ts')).get(...given),
  }),
  clientCommand<GetArguments>({
    usage: 'ttl <key>',
    help: 'print the milliseconds until a key expires, or "never"',
    flags: STALE,
    operations: ['ttl'],
    role: 'read',
    read: (invocation) => ({ key: invocation.args[0] ?? '', ...consistencyOf(invocation) }),
    shell: {
      usage: 'TTL key',
      help: 'print the milliseconds until a key expires',
      takesKey: true,
      read: (line) => ({ key: onlyKeyFrom(line) }),
    },
    run: async (...given) => (await import('./keys.ts')).ttl(...given),
  }),
  clientCommand<ListArguments>({
    usage: 'list [prefix]',
    help: 'print keys and values, in the order of the keys',
    flags: {
      'limit N': 'print at most N keys (default: all)',
      'from KEY': 'only keys from this one on',
      'to KEY': 'only keys below this one',
      ...REVISION,
      'keys-only': 'print no values',
      all: 'without a prefix: also the keys of locks, elections, once, schedules and functions',
      ...STALE,
    },
    operations: ['list', 'range'],
    role: 'read',
    read: (invocation) => ({
      prefix: Buffer.from(invocation.args[0] ?? ''),
      keysOnly: switchFlag(invocation, 'keys-only'),
      all: switchFlag(invocation, 'all'),
      limit: numberOf(invocation, 'limit'),
      from: textFlag(invocation, 'from') ?? undefined,
      to: textFlag(invocation, 'to') ?? undefined,
      atRevision: numberOf(invocation, 'revision') ?? undefined,
      ...consistencyOf(invocation),
    }),
    shell: {
      usage: 'LIST [prefix] [LIMIT n] [--keys-only] [--all]',
      help: 'keys and values, in order; --all: those of locks and functions too',
      aliases: ['LS'],
      takesKey: true,
      read(line) {
        const words = line.words()
        const keysOnly = takeSwitch(words, '--keys-only')
        const all = takeSwitch(words, '--all')
        const { prefix, named } = rangeFrom(words, 'LIST', ['LIMIT'])
        const limit = named.LIMIT === undefined ? null : wholeNumber(named.LIMIT, 'LIMIT')
        return { prefix, limit, keysOnly, all }
      },
    },
    run: async (...given) => (await import('./list.ts')).list(...given),
  }),
  functionCommand('call', {
    help: 'run a command of your own state machine (join --machine); each argument is JSON or text',
    shellHelp: 'run a command of your own state machine; each argument is JSON or text',
  }),
  functionCommand('ask', { help: 'run a query of your own state machine' }),
  clientCommand<WatchArguments>({
    usage: 'watch [prefix]',
    help: 'print each change of the keys, in order and without a gap; --json prints a JSON value for each',
    flags: {
      'from REVISION': 'begin with this revision, or after a cursor (default: the next change)',
      cursors: 'print a cursor with each change; --from CURSOR resumes after that change',
      'limit N': 'end after N changes (default: no end)',
    },
    role: 'read',
    read: (invocation) => ({
      prefix: invocation.args[0] ?? '',
      from: watchStart(textFlag(invocation, 'from'), '--from'),
      hasCursors: switchFlag(invocation, 'cursors'),
      limit: numberOf(invocation, 'limit'),
    }),
    shell: {
      usage: 'WATCH [prefix] [FROM revision] [LIMIT n] [--cursors]',
      help: 'print each change of the keys, until Ctrl-C',
      takesKey: true,
      read(line) {
        const words = line.words()
        const hasCursors = takeSwitch(words, '--cursors')
        const { prefix, named } = rangeFrom(words, 'WATCH', ['FROM', 'LIMIT'])
        const limit = named.LIMIT === undefined ? null : wholeNumber(named.LIMIT, 'LIMIT')
        return { prefix, from: watchStart(named.FROM ?? null, 'FROM'), limit, hasCursors }
      },
    },
    run: async (...given) => (await import('./keys.ts')).watch(...given),
  }),
  clientCommand<CasValues>({
    usage: 'cas <key> <values...>',
    help: 'compare and set: write a value only if the comparison holds',
    forms: {
      'cas <key> <expected> <new>': 'if the key holds the expected value',
      'cas --revision N <key> <new>': 'if the key is at revision N',
      'cas --absent <key> <new>': 'if the key does not exist',
    },
    flags: {
      'revision N': 'write only if the key is at this revision',
      absent: 'write only if the key does not exist',
    },
    role: 'write',
    read: comparisonOf,
    shell: {
      usage: 'CAS key expected value...',
      help: 'set a key if it holds the expected value; also CAS --absent key value, CAS --revision N key value',
      takesKey: true,
      read(line) {
        const { key, expected } = comparisonFrom(line)
        if (line.atEnd) throw new UsageError('CAS needs a key, the expected value and a new one')
        return { key, expected, value: line.rest() }
      },
    },
    run: async (...given) => (await import('./keys.ts')).cas(...given),
  }),
  clientCommand<string>({
    usage: 'txn',
    help: 'change several keys together or not at all, as the file on stdin says: txn < FILE',
    notes: TRANSACTION_FORM,
    operations: ['transaction'],
    role: 'write',
    read: transactionText,
    shell: {
      usage: 'TXN json',
      help: 'change several keys together or not at all; raft-p2p txn --help shows the form',
      read: (line) => line.rest(),
    },
    run: async (...given) => (await import('./transaction.ts')).txn(...given),
  }),
  {
    usage: 'lease',
    help: 'leases: keys that are put with one are deleted when it ends',
    actions: [
      leaseAction('grant', 'duration', {
        help: 'begin a lease, and print its number for `put --lease`',
        operations: ['grantLease'],
        parse: leaseTtlFrom,
      }),
      leaseAction('keepalive', 'lease', {
        help: "restart a lease's time to live",
        operations: ['keepLease'],
        parse: (text) => wholeNumber(text, 'lease keepalive'),
      }),
      leaseAction('revoke', 'lease', {
        help: 'end a lease now, and delete its keys',
        operations: ['revokeLease'],
        plan: async (client, given) => (await import('./leases.ts')).planRevocation(client, given),
        parse: (text) => wholeNumber(text, 'lease revoke'),
      }),
      clientCommand<unknown>({
        usage: 'lease list',
        help: 'list the leases, with the time that is left',
        operations: ['leases'],
        role: 'read',
        read: () => null,
        shell: { usage: 'LEASE LIST', read: (line) => textsOf(line.words(), { min: 0, max: 0 }) },
        run: async (client, _, view) => (await import('./leases.ts')).list(client, view),
      }),
    ],
  },
]

interface LeaseAction extends Pick<ClientCommand<number>, 'help' | 'operations' | 'plan'> {
  readonly parse: (text: string | undefined) => number
}

/** Declares an action of `lease` that takes one number. */
function leaseAction(
  word: 'grant' | 'keepalive' | 'revoke',
  argument: string,
  { parse, ...described }: LeaseAction,
): CommandSpec {
  return clientCommand<number>({
    ...described,
    usage: `lease ${word} <${argument}>`,
    role: 'write',
    read: ({ args }) => parse(args[0]),
    shell: {
      usage: `LEASE ${word.toUpperCase()} ${argument}`,
      read: (line) => parse(textsOf(line.words(), { min: 1, max: 1 })[0]),
    },
    run: async (...given) => (await import('./leases.ts'))[word](...given),
  })
}

interface WriteCommand
  extends Pick<ClientCommand<WriteArguments>, 'help' | 'operations' | 'run' | 'plan'> {
  readonly name: string
  /** The argument after the key, as the usage line shows it. */
  readonly argument?: '<value...>' | '[by]'
  /** Extra flags. In the shell they are written before the key. */
  readonly flags?: readonly FlagSpec[]
  readonly shellAliases?: readonly string[]
}

/** Declares a write command whose first argument is a key, such as `put <key> <value...>`. */
function writeCommand(command: WriteCommand): CommandSpec {
  const { name, argument, flags: specs = [], shellAliases = [], ...shared } = command
  const takesBytes = argument === '<value...>'
  const shellName = name.toUpperCase()
  const flags = flagsOf(specs)
  const dryRun = { flag: 'dry-run', takes: null, help: 'only show what would go' }
  const shellSpecs = shared.plan ? [...specs, dryRun] : specs
  const forms = {
    [`${name} <key> <value...>`]: 'several words are joined by a space',
    [`${name} <key> -`]: 'the bytes of stdin, a last newline included',
    [`${name} <key> --file FILE`]: 'the bytes of a file',
  }
  return clientCommand<WriteArguments>({
    ...shared,
    usage: `${name} <key> ${takesBytes ? '[value...]' : (argument ?? '')}`.trim(),
    ...(takesBytes && { forms }),
    flags: takesBytes ? { 'file FILE': 'read the value from this file', ...flags } : flags,
    role: 'write',
    prefersAdmin: ({ key }) => `${key}`.startsWith(FUNCTIONS_PREFIX),
    async read(invocation) {
      const [key = '', ...words] = invocation.args
      const lease = numberOf(invocation, 'lease') ?? undefined
      const ttlMs = ttlOf(invocation)
      const value = takesBytes ? await givenValue(invocation) : words.join(' ')
      const isWithoutPoint = switchFlag(invocation, 'without-point')
      return {
        key,
        value,
        lease,
        ttlMs,
        isPrefix: switchFlag(invocation, 'prefix'),
        isWithoutPoint,
      }
    },
    shell: {
      usage: `${shellName} key ${takesBytes ? 'value...' : (argument ?? '')}`.trim(),
      aliases: shellAliases,
      help: [
        shared.help,
        takesBytes && 'the value is the rest of the line',
        ...shellSpecs.map(
          ({ flag, takes, help }) =>
            `with --${flag}${takes === null ? '' : ` ${takes.toLowerCase()}`}: ${help}`,
        ),
      ]
        .filter(Boolean)
        .join('; '),
      takesKey: true,
      read(line) {
        const { key, given } = flagsAndKeyFrom(line, shellSpecs)
        const isDryRun = shared.plan && (line.takesLast('--dry-run') || given.has('dry-run'))
        const lease = given.has('lease') ? wholeNumber(given.get('lease'), '--lease') : undefined
        const ttlMs = given.has('ttl') ? ttlFrom(given.get('ttl')) : undefined
        if (takesBytes && line.atEnd) throw new UsageError(`${shellName} needs a key and a value`)
        if (argument === undefined) endAfterKey(line)
        return {
          key,
          value: line.rest(),
          lease,
          ttlMs,
          isPrefix: given.has('prefix'),
          isWithoutPoint: given.has('without-point'),
          ...(isDryRun && { isDryRun }),
        }
      },
    },
  })
}

function functionCommand(
  how: 'call' | 'ask',
  { help, shellHelp = help }: { readonly help: string; readonly shellHelp?: string },
): CommandSpec {
  const shellName = how.toUpperCase()
  return clientCommand<CallArguments>({
    usage: `${how} <function> [arguments...]`,
    help,
    role: how === 'call' ? 'write' : 'read',
    read: ({ args: [name = '', ...args] }) => ({ name, args }),
    shell: {
      usage: `${shellName} function [argument...]`,
      help: shellHelp,
      listedBefore: 'LEASE',
      read(line) {
        const [name, ...args] = line.words().map(textOfWord)
        if (name === undefined) throw new UsageError(`${shellName} needs the name of a function`)
        return { name, args }
      },
    },
    run: async (client, given, view) =>
      (await import('./calls.ts')).callFunction(client, how, given, view),
  })
}

function watchStart(text: string | null, what: string): WatchArguments['from'] {
  return text === null || parsePosition(text) !== null ? text : wholeNumber(text, what)
}
