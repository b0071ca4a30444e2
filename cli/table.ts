/** All commands of `raft-p2p`. Each is declared in the `commands.ts` of its subject. */

import { BACKUP } from './backup/commands.ts'
import { ALERTS, BENCH, CLUSTER_COMMANDS } from './cluster/commands.ts'
import { CONTEXT } from './connect/commands.ts'
import { D1 } from './d1/commands.ts'
import { RECOVERY_COMMANDS, WAL } from './data/commands.ts'
import type { Entry } from './declaration.ts'
import { DEMO_COMMANDS } from './demo/commands.ts'
import { DOMAIN } from './domains/commands.ts'
import { FUNCTION_COMMANDS } from './functions/commands.ts'
import { HELP_COMMANDS } from './help/commands.ts'
import { KEY_COMMANDS } from './keys/commands.ts'
import { LOCK_COMMANDS } from './locks/commands.ts'
import { ENDING_COMMANDS, JOIN, REJOIN, START } from './node/commands.ts'
import { BUCKET, FILES, LAYOUT } from './objects/commands.ts'
import { PROJECT_COMMANDS } from './projects/commands.ts'
import { PROXY } from './proxy/commands.ts'
import { RUN } from './run/commands.ts'
import { SERVICE } from './service/commands.ts'
import { REPL } from './shell/commands.ts'
import { TRANSFER_COMMANDS } from './transfer/commands.ts'
import { UNDO_COMMANDS } from './undo/commands.ts'
import { USER } from './users/commands.ts'
import { VOLUMES } from './volumes/commands.ts'

export const TABLE: readonly Entry[] = [
  JOIN,
  START,
  ...DEMO_COMMANDS,
  REPL,
  ...KEY_COMMANDS,
  ...TRANSFER_COMMANDS,
  ...LOCK_COMMANDS,
  BUCKET,
  FILES,
  LAYOUT,
  ...FUNCTION_COMMANDS,
  D1,
  RUN,
  VOLUMES,
  ...PROJECT_COMMANDS,
  ...CLUSTER_COMMANDS,
  USER,
  PROXY,
  DOMAIN,
  ALERTS,
  SERVICE,
  WAL,
  REJOIN,
  ...UNDO_COMMANDS,
  BACKUP,
  ...RECOVERY_COMMANDS,
  ...ENDING_COMMANDS,
  BENCH,
  CONTEXT,
  ...HELP_COMMANDS,
]

/** The first words of the commands that `--help` lists. */
export const USUAL_COMMANDS: readonly string[] = [
  ...['start', 'demo', 'join', 'status', 'repl', 'cheat', 'put', 'get', 'del', 'list', 'lock'],
  ...['bucket', 'files', 'deploy', 'functions', 'members', 'invite', 'service', 'stop'],
  ...['undo', 'backup', 'help'],
]

/** The headings of `--help-all` in their order, each with the first words of its commands. */
export const HELP_SECTIONS: Readonly<Record<string, readonly string[]>> = {
  'First steps:': ['start', 'demo', 'topic', 'join', 'status', 'repl', 'cheat'],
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
  'Programs with a replicated folder:': ['run', 'volumes', 'exec', 'supervise'],
  'Members and access:': [
    'members',
    'leader',
    'config',
    'invite',
    'user',
    'token',
    'key',
    'context',
    'proxy',
  ],
  'Monitoring:': ['alerts', 'top', 'doctor', 'dashboard', 'ready', 'bench'],
  "This machine's node:": ['service', 'stop', 'leave', 'rejoin'],
  'Backup and recovery:': ['points', 'undo', 'backup', 'snapshot', 'recover', 'founding', 'wal'],
  'More:': ['simulate', 'completion', 'help'],
}
