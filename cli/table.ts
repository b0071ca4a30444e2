/** All commands of `raft-p2p`. Each is declared in the `commands.ts` of its subject. */

import { BACKUP_COMMANDS } from './backup/commands.ts'
import { ALERTS, BENCH, CLUSTER_COMMANDS } from './cluster/commands.ts'
import { CONTEXT } from './connect/commands.ts'
import { D1_COMMANDS } from './d1/commands.ts'
import { GROUPS, RECOVERY_COMMANDS, WAL_DUMP } from './data/commands.ts'
import type { CommandSpec } from './declaration.ts'
import { DEMO_COMMANDS } from './demo/commands.ts'
import { DOMAIN } from './domains/commands.ts'
import { FUNCTION_COMMANDS } from './functions/commands.ts'
import { HELP_COMMANDS } from './help/commands.ts'
import { KEY_COMMANDS } from './keys/commands.ts'
import { LOCK_COMMANDS } from './locks/commands.ts'
import { ENDING_COMMANDS, JOIN, REJOIN } from './node/commands.ts'
import { BUCKET_COMMANDS, FILE_COMMANDS, LAYOUT } from './objects/commands.ts'
import { SERVICE_COMMANDS } from './service/commands.ts'
import { REPL } from './shell/commands.ts'
import { TRANSFER_COMMANDS } from './transfer/commands.ts'
import { UNDO_COMMANDS } from './undo/commands.ts'
import { USER } from './users/commands.ts'

export { type CommandSpec, GROUPS }

export const COMMANDS: readonly CommandSpec[] = [
  JOIN,
  ...DEMO_COMMANDS,
  REPL,
  ...KEY_COMMANDS,
  ...TRANSFER_COMMANDS,
  ...LOCK_COMMANDS,
  ...BUCKET_COMMANDS,
  ...FILE_COMMANDS,
  LAYOUT,
  ...FUNCTION_COMMANDS,
  ...D1_COMMANDS,
  ...CLUSTER_COMMANDS,
  USER,
  DOMAIN,
  ALERTS,
  ...SERVICE_COMMANDS,
  WAL_DUMP,
  REJOIN,
  ...UNDO_COMMANDS,
  ...BACKUP_COMMANDS,
  ...RECOVERY_COMMANDS,
  ...ENDING_COMMANDS,
  BENCH,
  CONTEXT,
  ...HELP_COMMANDS,
]

/** The headings of `--help` in their order, each with the first words of its commands. */
export const HELP_SECTIONS: Readonly<Record<string, readonly string[]>> = {
  'First steps:': ['demo', 'topic', 'join', 'status', 'repl', 'cheat'],
  'Keys:': [
    ...['put', 'get', 'del', 'list', 'watch', 'append', 'increment', 'cas', 'txn'],
    ...['ttl', 'lease', 'export', 'import'],
  ],
  'Locks and elections:': ['lock', 'elect'],
  'Files and S3:': ['bucket', 'files', 'layout'],
  'Functions and state machines:': [
    'deploy',
    'dev',
    'functions',
    'd1',
    'domain',
    'serve',
    'call',
    'ask',
  ],
  'Members and access:': [
    'members',
    'leader',
    'config',
    'invite',
    'user',
    'token',
    'key',
    'context',
  ],
  'Monitoring:': ['alerts', 'top', 'doctor', 'dashboard', 'ready', 'bench'],
  "This machine's node:": ['service', 'stop', 'leave', 'rejoin'],
  'Backup and recovery:': ['points', 'undo', 'backup', 'snapshot', 'recover', 'founding', 'wal'],
  'More:': ['simulate', 'completion', 'help'],
}

const UNITS: Readonly<Record<string, string>> = {
  D: 'D is a duration such as 250ms, 2s, 10m or 1h; a bare number is milliseconds.',
  BYTES: 'BYTES is a size such as 1048576, 512KiB, 64MiB or 1GiB.',
}

/** Returns the text that `--help` of a command prints below its flags. */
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
