/** The commands for restore points. */
import type { CommandSpec } from '../declaration.ts'
import { CLIENT, YES } from '../flags.ts'

export const UNDO_COMMANDS: readonly CommandSpec[] = [
  {
    usage: 'points [action] [words...]',
    help: 'list the restore points, or take or remove one',
    forms: {
      points: 'list the restore points',
      'points take [note]': 'take one now',
      'points remove <number>...': 'remove these, or with `all` every one, for good',
    },
    flags: { ...YES, ...CLIENT },
    load: async () => (await import('./points.ts')).points,
  },
  {
    usage: 'undo <kind> <name>',
    help: 'bring keys, files or an app back as they were at a restore point',
    forms: {
      'undo keys <prefix>': 'the keys that begin with this',
      'undo files <path>': 'the objects at BUCKET or BUCKET/PREFIX',
      'undo app <name>': "a function's code and all its data",
    },
    notes: [
      "WHEN is a point's number, a time such as 2027-01-31T14:00, or a duration before now such as 2h.",
    ],
    flags: {
      'at WHEN': 'use the last point up to then (default: the newest)',
      'to NAME': 'restore under this prefix, path or name, and leave the original',
      'missing-only': 'keys, files: only add what is missing, and change or remove nothing',
      'without-point': 'take no point first, as on full disks. The undo cannot be undone then',
      'dry-run': 'print what would change, and change nothing',
      ...YES,
      ...CLIENT,
    },
    load: async () => (await import('./undo.ts')).undo,
  },
]
