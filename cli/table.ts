/**
 * All commands of `raft-p2p`: their arguments, flags and help. `--help` is made from this table, and is the reference for the command
 * line. The code of a command is loaded only when it runs, so that `--help` is quick.
 */

import { type FlagSpec, JOIN_FLAGS } from '../node/options/config.ts'
import { KV_OPERATION_TYPES, type KvOperation } from '../protocol/protocol.ts'
import type { Run } from './command.ts'
import { CHEAT_SHEETS } from './help/cheat-sheets.ts'
import { WRITE_COMMANDS } from './keys/commands.ts'

/** What each flag does, by its name and what it takes. D is a duration, BYTES a size, N a whole number. */
export type Flags = Readonly<Record<string, string>>

export interface CommandSpec {
  /** As commander writes it: `put <key> <value...>`. */
  readonly usage: string
  readonly alias?: string
  readonly help: string
  /** The forms of the command, each with what it does. */
  readonly forms?: Readonly<Record<string, string>>
  /** Lines below the flags. */
  readonly notes?: readonly string[]
  readonly flags: Flags
  readonly load: () => Promise<Run>
}

const COMMON: Flags = {
  json: 'print one JSON value',
  'log-level LEVEL': 'debug shows the stack trace of a failure (default: info)',
}
const TOPIC: Flags = {
  'topic T': 'topic of the cluster (or RAFT_P2P_TOPIC)',
  'topic-file FILE': 'read the topic from this file',
}
const DATA: Flags = {
  'data DIR': 'data directory of a node on this machine (or RAFT_P2P_DATA)',
}
const TIMEOUT: Flags = { 'timeout D': 'give up after this time (default: 10s)' }
/** What a context keeps. */
const CLUSTER: Flags = {
  'connect URL,...': 'ws:// or wss:// addresses of nodes (or RAFT_P2P_CONNECT)',
  ...TOPIC,
  ...DATA,
  'token TOKEN': 'client token, for --connect without a topic (or RAFT_P2P_TOKEN)',
  'tls-ca FILE': "certificates to trust, PEM: an authority's or a node's own (or RAFT_P2P_TLS_CA)",
}
const CLIENT: Flags = {
  ...CLUSTER,
  'context NAME': 'a cluster that `context add` has saved (or RAFT_P2P_CONTEXT)',
  ...TIMEOUT,
  ...COMMON,
}
const CHANGE: Flags = {
  'dry-run': 'print what would be done, and change nothing',
  'if-config N': 'change nothing unless the present configuration has the log index N',
}
const REPEATING: Flags = {
  'interval D': 'time between two screens (default: 1s)',
  'limit N': 'print N screens one below the other, and end (default: no end)',
}
const YES: Flags = { yes: 'do not ask for confirmation' }
const STALE: Flags = { stale: 'read the state of the connected node, which may be behind' }

function flagsOf(specs: readonly FlagSpec[]): Flags {
  return Object.fromEntries(
    specs.map(({ flag, takes, help, default: usual }) => [
      takes === null ? flag : `${flag} ${takes}`,
      usual === undefined ? help : `${help} (default: ${usual})`,
    ]),
  )
}

const MACHINE = flagsOf(JOIN_FLAGS.filter(({ flag }) => flag.startsWith('machine')))

const HOLDING: Flags = {
  'ttl D': 'others wait this long after the holder has vanished (default: 10s)',
  'wait D': 'give up when it is not free by then',
}

/** Each operation is a command: `put <key> <value...>`. */
function writeCommand(type: KvOperation['type']): CommandSpec {
  const { command, argument, help, flag } = WRITE_COMMANDS[type]
  const flags = { ...flagsOf(flag === null ? [] : [flag]), ...CLIENT }
  const load = async () => (await import('./keys/arguments.ts')).write(type)
  if (argument !== '<value...>')
    return { usage: `${command} <key> ${argument ?? ''}`.trim(), help, flags, load }
  return {
    usage: `${command} <key> [value...]`,
    help,
    forms: {
      [`${command} <key> <value...>`]: 'several words are joined by a space',
      [`${command} <key> -`]: 'the bytes of stdin, a last newline included',
      [`${command} <key> --file FILE`]: 'the bytes of a file',
    },
    flags: { 'file FILE': 'read the value from this file', ...flags },
    load,
  }
}

/** The same as the body of `POST /v1/txn`. */
const TRANSACTION_FORM = [
  '',
  'The file is JSON. `then` runs if all of `compare` hold, `else` if not; each may be left out:',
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

export const COMMANDS: readonly CommandSpec[] = [
  {
    usage: 'join [topic]',
    help: "run a node: join the topic's cluster, or help to found it",
    flags: {
      ...flagsOf(JOIN_FLAGS),
      'config FILE': 'read options from JSON with flag names as keys',
      'print-config': 'print the resulting options and end',
      json: 'the same as --log json',
    },
    notes: [
      'Each flag is also an environment variable: --max-voters is RAFT_P2P_MAX_VOTERS.',
      'A flag wins over the environment, and the environment over --config.',
    ],
    load: async () => (await import('./node/join.ts')).join,
  },
  {
    usage: 'demo',
    help: 'three real nodes on this machine with the shell; leaves nothing behind',
    flags: COMMON,
    load: async () => (await import('./demo/demo.ts')).demo,
  },
  {
    usage: 'simulate [link]',
    help: 'a simulated cluster to break, in a web page; with a link, replay that run here',
    forms: {
      simulate: 'print the address of the page',
      "simulate 'seed=4&cut=leader@2s'": 'the leader loses power after two seconds',
      "simulate 'story=figure-8'": 'tell a figure of the Raft paper',
    },
    notes: [
      'Exit code 1: a check of the run failed. docs/guide/simulator.md lists all parts of a link.',
    ],
    flags: COMMON,
    load: async () => (await import('./demo/simulate.ts')).simulate,
  },
  {
    usage: 'repl [topic]',
    alias: 'client',
    help: 'the interactive shell; without a terminal it runs the commands on stdin',
    flags: CLIENT,
    load: async () => (await import('./shell/repl.ts')).repl,
  },
  ...KV_OPERATION_TYPES.map(writeCommand),
  {
    usage: 'get <key>',
    help: 'print a value',
    flags: { ...STALE, ...CLIENT },
    load: async () => (await import('./keys/arguments.ts')).get,
  },
  {
    usage: 'list [prefix]',
    help: 'print keys and values, in the order of the keys',
    flags: {
      'limit N': 'print at most N keys (default: all)',
      'keys-only': 'print no values',
      all: 'without a prefix: also the keys of locks, elections, once, schedules and functions',
      ...STALE,
      ...CLIENT,
    },
    load: async () => (await import('./keys/arguments.ts')).list,
  },
  {
    usage: 'call <function> [arguments...]',
    help: 'run a command of your own state machine (join --machine); each argument is JSON or text',
    flags: CLIENT,
    load: async () => (await import('./keys/arguments.ts')).call,
  },
  {
    usage: 'ask <function> [arguments...]',
    help: 'ask a query of your own state machine',
    flags: CLIENT,
    load: async () => (await import('./keys/arguments.ts')).ask,
  },
  {
    usage: 'watch [prefix]',
    help: 'print each change of the keys, in order and without a gap; --json prints a JSON value for each',
    flags: {
      'from REVISION': 'begin with the changes of this revision (default: the next change)',
      'limit N': 'end after N changes (default: no end)',
      ...CLIENT,
    },
    load: async () => (await import('./keys/arguments.ts')).watch,
  },
  {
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
      ...CLIENT,
    },
    load: async () => (await import('./keys/arguments.ts')).cas,
  },
  {
    usage: 'txn',
    help: 'change several keys together or not at all, as the file on stdin says: txn < FILE',
    flags: CLIENT,
    notes: TRANSACTION_FORM,
    load: async () => (await import('./keys/arguments.ts')).txn,
  },
  {
    usage: 'lease <action> [value]',
    help: 'leases: keys that are put with one are deleted when it ends',
    forms: {
      'lease grant <duration>': 'begin a lease, and print its number for `put --lease`',
      'lease keepalive <lease>': 'its time begins anew',
      'lease revoke <lease>': 'it ends now',
      'lease list': 'all leases, with the time that is left',
    },
    flags: CLIENT,
    load: async () => (await import('./keys/arguments.ts')).lease,
  },
  {
    usage: 'lock <name> [command...]',
    help: 'run a command while no other process holds the lock, and end it when the lock is lost',
    forms: {
      'lock <name> -- <command> <args...>': 'the command finds its token in RAFT_P2P_LOCK_TOKEN',
      'lock <name>': 'print the token, and hold the lock until this process ends',
    },
    flags: { ...HOLDING, ...CLIENT },
    load: async () => (await import('./locks/lock.ts')).lock,
  },
  {
    usage: 'elect <name> [value] [command...]',
    help: 'show the leader of an election, or have this process elected',
    forms: {
      'elect <name>': 'print the value of the leader; exit code 3: there is none',
      'elect <name> --watch': 'print it now and after each change',
      'elect <name> <value>': 'wait to be elected, and lead until this process ends',
      'elect <name> <value> -- <command> <args...>':
        'run a command while leading; it finds its token in RAFT_P2P_ELECT_TOKEN',
    },
    flags: { watch: 'print each change of the leader', ...HOLDING, ...CLIENT },
    load: async () => (await import('./locks/lock.ts')).elect,
  },
  {
    usage: 'deploy <name> [file]',
    help: 'run a JavaScript module on the machines of the cluster; a new version takes the place of the old one',
    flags: {
      'cron EXPR': 'run `scheduled` at these times, on one machine',
      'watch PREFIX': 'run `changed` for each change of these keys',
      rollback: 'without a file: deploy the code before the present one again',
      ...CLIENT,
    },
    load: async () => (await import('./functions/functions.ts')).deploy,
  },
  {
    usage: 'functions [action] [args...]',
    help: 'list the deployed functions, or change one',
    forms: {
      functions: 'list the functions',
      'functions rollback <name>': 'deploy the version before again',
      'functions remove <name>': 'remove a function with all its versions',
      'functions logs <name> [-f]': 'what it has printed, on all machines',
      'functions set <name> <KEY> <value>': 'give it a setting, as env.KEY',
      'functions secret <name> <KEY> < FILE': 'the same for a secret, which is never shown again',
      'functions unset <name> <KEY>': 'remove a setting or a secret',
    },
    flags: { follow: 'with logs: print new lines until Ctrl-C', ...CLIENT },
    load: async () => (await import('./functions/functions.ts')).functions,
  },
  {
    usage: 'serve',
    help: 'run the deployed functions beside a node of this machine, as `join --functions` does',
    flags: {
      'listen HOST:PORT': 'where to serve them (default: 127.0.0.1, and 7790 or a free port)',
      ...CLIENT,
    },
    load: async () => (await import('./functions/functions.ts')).serve,
  },
  {
    usage: 'status',
    help: 'the cluster on one screen: what is wrong, what to run, what the next failure does',
    flags: { watch: 'show it again and again; q ends', ...REPEATING, ...CLIENT },
    load: async () => (await import('./cluster/cluster.ts')).status,
  },
  {
    usage: 'top',
    help: 'writes, reads and latencies of each member, live; q ends',
    flags: { ...REPEATING, ...CLIENT },
    load: async () => (await import('./cluster/live-screen.ts')).top,
  },
  {
    usage: 'doctor',
    help: 'check this machine and its cluster: runtime, network, disk, clocks, founders',
    flags: CLIENT,
    notes: ['Exit code 1: a check failed. A warning (!) is no failure.'],
    load: async () => (await import('./cluster/doctor.ts')).doctor,
  },
  {
    usage: 'members [action] [ids...]',
    help: 'list the members, or add, remove, promote or replace one',
    forms: {
      members: 'list the members',
      'members add <id>': 'admit a waiting node as a stand-by; only its whole key is safe',
      'members promote <id>': 'a stand-by that has caught up becomes a voter',
      'members replace <id> [<id>]': 'the second, or the best stand-by, votes instead',
      'members remove <id>': 'the member leaves for good, and its node stops',
    },
    flags: {
      'with ID': 'replace: the stand-by that votes instead',
      revoke:
        'remove: renew the secret of the cluster too, so that the removed machine cannot use it',
      ...CHANGE,
      ...YES,
      ...CLIENT,
    },
    load: async () => (await import('./cluster/cluster.ts')).members,
  },
  {
    usage: 'leader [action] [id]',
    help: 'show the leader, or hand leadership over',
    forms: {
      leader: 'show the leader',
      'leader transfer [<id>]': 'hand leadership to this voter, or to the one with the longest log',
    },
    flags: CLIENT,
    load: async () => (await import('./cluster/cluster.ts')).leader,
  },
  {
    usage: 'config [action] [words...]',
    help: 'show or change the settings that all nodes share',
    forms: {
      'config get [name]': 'print all settings, or one',
      'config set name=value...': 'change settings; `join --help` describes them',
    },
    flags: { ...CHANGE, ...CLIENT },
    load: async () => (await import('./cluster/cluster.ts')).config,
  },
  {
    usage: 'topic',
    help: 'print a new random topic',
    flags: COMMON,
    load: async () => (await import('./cluster/secrets.ts')).topic,
  },
  {
    usage: 'invite',
    help: 'print a topic for new machines that joins this cluster and never founds another',
    flags: {
      once: 'admit one machine only',
      'valid D': 'the invitation expires after this time (default: 24h)',
      ...CLIENT,
    },
    load: async () => (await import('./cluster/secrets.ts')).invite,
  },
  {
    usage: 'key [name]',
    help: "print the public key of this machine's node; made if there is none",
    flags: { ...DATA, ...TOPIC, ...COMMON },
    load: async () => (await import('./cluster/secrets.ts')).key,
  },
  {
    usage: 'dashboard',
    help: 'print a link that opens the dashboard in a browser; the link holds a token',
    flags: { 'role read|write|admin': 'what the page may do (default: write)', ...CLIENT },
    load: async () => (await import('./cluster/dashboard.ts')).dashboard,
  },
  {
    usage: 'token [action]',
    help: 'print a client token, or renew all tokens',
    forms: {
      token: 'print the token of a role',
      'token rotate': 'renew the secret of the cluster, and with it all tokens',
    },
    flags: {
      'role read|write|admin': 'what the token allows (default: write)',
      'grace D': 'rotate: the old tokens stay valid for this time (default: 10m, with --revoke 0)',
      revoke: 'rotate: shut out every client with an old token; no client is told the new secret',
      ...CLIENT,
    },
    load: async () => (await import('./cluster/secrets.ts')).token,
  },
  {
    usage: 'wal dump <dir>',
    help: 'print the log in a data directory, record by record',
    flags: COMMON,
    load: async () => (await import('./data/wal.ts')).dump,
  },
  {
    usage: 'rejoin [name]',
    help: "archive the data of this machine's stopped node; its next start enters as a new member",
    flags: { ...DATA, ...YES, ...TOPIC, ...COMMON },
    load: async () => (await import('./node/own-node.ts')).rejoin,
  },
  {
    usage: 'recover [name]',
    help: 'after a lost quorum, on one stopped node: begin a new cluster with its data',
    flags: {
      ...DATA,
      'confirm DIGITS': 'confirm with the first 8 digits of the old clusterId',
      ...MACHINE,
      ...TOPIC,
      ...COMMON,
    },
    load: async () => (await import('./data/recover.ts')).recover,
  },
  {
    usage: 'founding abandon [name]',
    help: 'on a stopped node that waits for a founder that is lost for good: start over',
    flags: {
      ...DATA,
      'confirm DIGITS': 'confirm with the first 8 digits of the promised clusterId',
      ...TOPIC,
      ...COMMON,
    },
    load: async () => (await import('./data/founding-abandon.ts')).abandon,
  },
  {
    usage: 'snapshot save <file>',
    help: 'back up the whole state into a file, while writes go on',
    flags: CLIENT,
    load: async () => (await import('./data/snapshot-save.ts')).save,
  },
  {
    usage: 'snapshot restore <file>',
    help: 'make a data directory that begins a new cluster from a backup',
    flags: {
      ...DATA,
      'name NAME': "name of the node; without it one from the host's name",
      ...MACHINE,
      ...YES,
      ...TOPIC,
      ...COMMON,
    },
    load: async () => (await import('./data/snapshot-restore.ts')).restore,
  },
  {
    usage: 'leave [name]',
    help: "this machine's node leaves its cluster for good and stops; its data is archived",
    flags: { ...DATA, ...YES, ...TIMEOUT, ...TOPIC, ...COMMON },
    load: async () => (await import('./node/own-node.ts')).leave,
  },
  {
    usage: 'stop [name]',
    help: "stop this machine's node; it stays a member",
    flags: { ...DATA, all: 'stop every node of this user, or of the topic', ...TOPIC, ...COMMON },
    load: async () => (await import('./node/own-node.ts')).stop,
  },
  {
    usage: 'bench',
    help: 'measure the rate and the latency of your cluster; removes its keys afterwards',
    flags: {
      'op put|get|stale-get': 'what each client repeats (default: put)',
      'clients N': 'requests under way at a time, up to 1000 (default: 64)',
      'value-size BYTES': 'size of each value (default: 256)',
      'duration D': 'up to 10m; Ctrl-C ends it early (default: 5s)',
      ...CLIENT,
    },
    notes: ['Other clients feel the load, and the puts push older changes out of the history.'],
    load: async () => (await import('./cluster/bench.ts')).bench,
  },
  {
    usage: 'context [action] [name]',
    help: 'give clusters names, and choose the one that commands go to',
    forms: {
      'context list': 'all contexts; * marks the one in use',
      'context add <name>': 'save the given flags under this name',
      'context use <name>': 'commands go there from now on; `local` is this machine',
      'context remove <name>': 'forget a context',
    },
    // Only flags are saved, so the help names no variable of the environment.
    flags: {
      ...Object.fromEntries(
        Object.entries(CLUSTER).map(([flag, help]) => [flag, help.replace(/ \(or .*/, '')]),
      ),
      ...COMMON,
    },
    load: async () => (await import('./connect/context.ts')).context,
  },
  {
    usage: 'cheat [subject]',
    help: 'print worked examples',
    forms: Object.fromEntries(
      Object.entries(CHEAT_SHEETS).map(([subject, { help }]) => [`cheat ${subject}`, help]),
    ),
    flags: COMMON,
    load: async () => (await import('./help/cheat.ts')).cheat,
  },
  {
    usage: 'completion <shell> [words...]',
    help: 'print a script that lets Tab complete commands and flags',
    forms: {
      'completion bash': 'in ~/.bashrc: eval "$(raft-p2p completion bash)"',
      'completion zsh': 'in ~/.zshrc: eval "$(raft-p2p completion zsh)"',
      'completion fish': 'in config.fish: raft-p2p completion fish | source',
      'completion <shell> -- <words...>': 'for these scripts: complete the last word',
    },
    flags: COMMON,
    load: async () => (await import('./help/completion.ts')).completion,
  },
]

/** Describes the first word of the commands of two words. */
export const GROUPS: Readonly<Record<string, string>> = {
  founding: 'give up a founding that cannot end',
  snapshot: 'save the whole state in a file, or begin a new cluster from one',
  wal: 'print a log directory',
}

const UNITS: Readonly<Record<string, string>> = {
  D: 'D is a duration such as 250ms, 2s, 10m or 1h; a bare number is milliseconds.',
  BYTES: 'BYTES is a size such as 1048576, 512KiB, 64MiB or 1GiB.',
}

/** What `--help` of a command says below its flags. */
export function helpBelow({ forms = {}, flags, notes: more = [] }: CommandSpec): string {
  const names = Object.keys(forms)
  const width = Math.max(0, ...names.map((form) => form.length))
  const lines = Object.entries(forms).map(([form, help]) => `  ${form.padEnd(width)}  ${help}`)
  const taken = new Set(Object.keys(flags).map((flag) => flag.split(' ')[1] ?? ''))
  const notes = [...taken].flatMap((takes) => UNITS[takes] ?? [])
  if (names.some((form) => form.includes('<id>'))) {
    notes.push("<id> is a member's number, its name, or the first digits of its key.")
  }
  notes.push(...more)
  return [
    ...(lines.length === 0 ? [] : ['', 'Forms:', ...lines]),
    ...(notes.length === 0 ? [] : ['', ...notes]),
  ].join('\n')
}
