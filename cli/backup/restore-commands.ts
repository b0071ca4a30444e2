/** The actions of `backup` that restore from a target. */
import { RESTORE_FLAGS } from '../data/commands.ts'
import type { CommandSpec } from '../declaration.ts'
import { CLIENT } from '../flags.ts'
import { AT, KEY } from './flags.ts'

export const RESTORE_ACTIONS: readonly CommandSpec[] = [
  {
    usage: 'backup restore <target>',
    help: 'make a data directory that begins a new cluster with all that a backup holds',
    flags: {
      ...KEY,
      ...AT,
      'take-over':
        'replace the old cluster: continue its backups, and write an invitation for the other machines',
      drill:
        'make a copy with a topic of its own, and without alerts, certificate orders, triggers or backups',
      'objects-dir DIR': "write the data of files here, for join's --objects-dir",
      'state-only': 'leave the data of files to `backup refill`, if it does not fit on one machine',
      salvage: 'if the keys and metadata are damaged, restore what is intact, and list the rest',
      ...RESTORE_FLAGS,
    },
    load: async () => (await import('./restore.ts')).restore,
  },
  {
    usage: 'backup refill [target]',
    help: 'give a running cluster the chunks of files that it has lost, or has not got yet',
    flags: { ...KEY, ...CLIENT },
    load: async () => (await import('./restore.ts')).refill,
  },
]
