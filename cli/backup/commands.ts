/** The commands for backups that hold everything. */
import type { CommandGroup, CommandSpec } from '../declaration.ts'
import { CLIENT, COMMON } from '../flags.ts'
import { DEFAULTS } from './defaults.ts'
import { AT, KEY, TAKE_OVER } from './flags.ts'
import { RESTORE_ACTIONS } from './restore-commands.ts'

const TARGET =
  '<target> is a folder, or https://HOST/BUCKET/PREFIX with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and perhaps AWS_REGION in the environment.'
const RATE = { 'rate BYTES': 'send at most this much a second' }
const KEEP = {
  'keep EVERY:FOR,...': `which backups stay (default: as scheduled for this target, or ${DEFAULTS.keep})`,
}

const ACTIONS: readonly CommandSpec[] = [
  {
    usage: 'backup init <target>',
    help: "prepare a target for this cluster's backups, and make the key file if there is none",
    flags: {
      ...KEY,
      ...TAKE_OVER,
      ...CLIENT,
    },
    load: async () => (await import('./writing.ts')).init,
  },
  {
    usage: 'backup run <target>',
    help: 'back up keys, users, settings, files and apps; only new files are sent',
    flags: { ...KEY, ...RATE, ...CLIENT },
    load: async () => (await import('./writing.ts')).run,
  },
  {
    usage: 'backup schedule <target>',
    help: 'let the cluster back up now and then regularly, or with the target `off` no longer',
    flags: {
      ...KEY,
      'cron EXPR': `when, in UTC (default: as before, or ${DEFAULTS.cron})`,
      ...KEEP,
      'rate BYTES': 'send at most this much a second, or none (default: as before, or none)',
      ...TAKE_OVER,
      ...CLIENT,
    },
    load: async () => (await import('./writing.ts')).schedule,
  },
  {
    usage: 'backup prune <target>',
    help: 'remove old backups, and the data that only they need',
    flags: { ...KEY, ...KEEP, ...CLIENT },
    load: async () => (await import('./writing.ts')).prune,
  },
  {
    usage: 'backup list <target>',
    help: 'list the backups',
    flags: { ...KEY, ...COMMON },
    load: async () => (await import('./reading.ts')).list,
  },
  {
    usage: 'backup verify <target>',
    help: 'read all backups, and name what is damaged; exit code 1 if anything is',
    flags: { ...KEY, ...COMMON },
    load: async () => (await import('./verify.ts')).verify,
  },
  {
    usage: 'backup files <target> [path]',
    alias: 'ls',
    help: "list a backup's files, or those at BUCKET or BUCKET/PREFIX, without a cluster",
    flags: { ...KEY, ...AT, ...COMMON },
    load: async () => (await import('./reading.ts')).ls,
  },
  {
    usage: 'backup get <target> <path> <file>',
    help: 'extract the object BUCKET/KEY without a cluster; the file - is stdout',
    flags: { ...KEY, ...AT, ...COMMON },
    load: async () => (await import('./reading.ts')).get,
  },
  ...RESTORE_ACTIONS,
]

export const BACKUP: CommandGroup = {
  usage: 'backup',
  help: 'back up everything to a folder or to S3, and restore it',
  actions: ACTIONS.map((one) => ({ ...one, notes: [TARGET] })),
}
