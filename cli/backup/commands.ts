/** The declarations of the `backup` commands. A backup holds keys, users, files and apps. */

import { DEFAULTS } from '../../backup/calls/defaults.ts'
import { TARGET_KINDS } from '../../backup/targets/kinds.ts'
import type { CommandGroup, CommandSpec } from '../declaration.ts'
import { CLIENT, DESTRUCTIVE, flagName } from '../flags.ts'
import { AT, KEY, TAKE_OVER } from './flags.ts'
import { RESTORE_ACTIONS } from './restore-commands.ts'

const KINDS = Object.values(TARGET_KINDS).map(({ help }) => help)
const TARGET = `<target> is ${KINDS.join(', or ')}.`
const SCHEDULED =
  'Without <target>, the scheduled one is used, with its stored key and credentials.'
const PREPARING = {
  ...TAKE_OVER,
  new: 'begin anew where the cluster had backups before, as on a replaced disk',
  ...DESTRUCTIVE,
}
const RATE = {
  'rate BYTES': 'send at most this much a second, or none (default: as scheduled, or none)',
}
const KEEP = {
  'keep EVERY:FOR,...': `which backups stay (default: as stored on the target, or ${DEFAULTS.keep})`,
}

const ACTIONS: readonly CommandSpec[] = [
  {
    usage: 'backup init <target>',
    help: "prepare a target for this cluster's backups, and make the key file if there is none",
    flags: {
      ...KEY,
      ...PREPARING,
      ...CLIENT,
    },
    load: async () => (await import('./init.ts')).init,
  },
  {
    usage: 'backup run [target]',
    help: 'back up keys, users, settings, files and apps; only new files are sent',
    flags: { ...KEY, ...RATE, ...CLIENT },
    load: async () => (await import('./run.ts')).run,
  },
  {
    usage: 'backup schedule [target]',
    help: 'let the cluster back up at once, and on a schedule from then on; the target `off` ends the schedule',
    flags: {
      ...KEY,
      'cron EXPR': `when, in UTC (default: as before, or ${DEFAULTS.cron})`,
      ...KEEP,
      ...RATE,
      'prune MODE':
        'whether to remove old backups: on, or off for S3 keys that may not delete (default: as before, or on)',
      ...PREPARING,
      ...CLIENT,
    },
    load: async () => (await import('./schedule.ts')).schedule,
  },
  {
    usage: 'backup prune [target]',
    help: 'remove old backups, and the data that only they need',
    flags: { ...KEY, ...KEEP, ...DESTRUCTIVE, ...CLIENT },
    load: async () => (await import('./prune.ts')).prune,
  },
  {
    usage: 'backup list [target]',
    help: 'list the backups',
    flags: { ...KEY, ...CLIENT },
    isOffline: ({ args }) => args.length > 0,
    load: async () => (await import('./reading.ts')).list,
  },
  {
    usage: 'backup verify [target]',
    help: 'read all backups, and name what is damaged; exit code 1 if anything is',
    flags: {
      ...KEY,
      repair:
        'replace damaged keys and metadata from their second copy, and chunks from the cluster',
      ...CLIENT,
    },
    isOffline: ({ args, flags }) => args.length > 0 && !flags.repair,
    load: async () => (await import('./verify.ts')).verify,
  },
  {
    usage: 'backup files [target] [path]',
    alias: 'ls',
    warnings: { ls: 'this lists the files in one backup. The backups are listed by `backup list`' },
    help: "list a backup's files, or those at BUCKET or BUCKET/PREFIX, without a cluster",
    flags: { ...KEY, ...AT, ...CLIENT },
    isOffline: ({ args, flags }) =>
      args.length > 0 && Object.keys(KEY).some((one) => flags[flagName(one)]),
    load: async () => (await import('./reading.ts')).ls,
  },
  {
    usage: 'backup get [target] [path] [file]',
    help: 'extract BUCKET/KEY to a file or to - for stdout, or BUCKET/PREFIX to a folder',
    flags: { ...KEY, ...AT, ...CLIENT },
    isOffline: ({ args }) => args.length > 2,
    load: async () => (await import('./get.ts')).get,
  },
  ...RESTORE_ACTIONS,
]

export const BACKUP: CommandGroup = {
  usage: 'backup',
  help: 'back up everything to a folder or to S3, and restore it',
  actions: ACTIONS.map((one) => ({
    ...one,
    notes: [TARGET, ...(one.usage.includes('[target]') ? [SCHEDULED] : []), ...(one.notes ?? [])],
  })),
}
