/** The commands for restore points. */

import type { UndoKind } from '../../backup/undo/wanted.ts'
import { KEY } from '../backup/flags.ts'
import type { CommandGroup, CommandSpec } from '../declaration.ts'
import { CLIENT, DESTRUCTIVE, type Flags } from '../flags.ts'

const MISSING_ONLY: Flags = {
  'missing-only': 'only add what is missing, and change or remove nothing',
}

export const UNDO_COMMANDS: readonly CommandGroup[] = [
  {
    usage: 'points',
    help: 'list the restore points, or take or remove one',
    actions: [
      {
        usage: 'points list',
        help: 'list the restore points, and the holds of backups',
        isDefault: true,
        flags: CLIENT,
        load: async () => (await import('./points.ts')).list,
      },
      {
        usage: 'points take [note...]',
        help: 'take a restore point now',
        flags: CLIENT,
        load: async () => (await import('./points.ts')).take,
      },
      {
        usage: 'points remove <numbers...>',
        help: 'remove these restore points or holds, or with `all` every one, for good',
        flags: { ...DESTRUCTIVE, ...CLIENT },
        load: async () => (await import('./points.ts')).remove,
      },
      {
        usage: 'points acknowledge',
        help: 'end the warning that a point was removed early',
        flags: CLIENT,
        load: async () => (await import('./points.ts')).acknowledge,
      },
    ],
  },
  {
    usage: 'undo',
    help: 'bring keys, files, an app or a volume back as they were at a restore point or a backup',
    actions: [
      {
        usage: 'undo keys <prefix>',
        help: 'bring back the keys that begin with this prefix',
        ...undoOf('keys', {
          'to PREFIX': 'restore under this prefix, and leave the original',
          exact: 'take only the key of this name, and none that begins with it',
          ...MISSING_ONLY,
        }),
      },
      {
        usage: 'undo files <path>',
        help: 'bring back the objects at BUCKET or BUCKET/PREFIX',
        ...undoOf('files', {
          'to PATH': 'restore under this path, and leave the original',
          exact: 'take only the object of this name, and none that begins with it',
          ...MISSING_ONLY,
        }),
      },
      {
        usage: 'undo app <name>',
        help: "bring back a function's code and all its data",
        ...undoOf('app', { 'to NAME': 'restore under this name, and leave the original' }),
      },
      {
        usage: 'undo volume <name>',
        help: 'stop the program of `run`, bring back all of its files, and start it again',
        ...undoOf('volume', { 'to NAME': 'restore under this name, and leave the original' }),
      },
    ],
  },
]

function undoOf(kind: UndoKind, flags: Flags): Pick<CommandSpec, 'notes' | 'flags' | 'load'> {
  return {
    notes: [
      "WHEN is a point's number, a time such as 2027-01-31T14:00, or a duration before now such as 2h.",
      'Without --at, if the default point is a scheduled one and the undo would only remove data, nothing is changed. The points are listed instead.',
    ],
    flags: {
      'at WHEN': 'use the last point or backup up to then (default: the newest)',
      ...flags,
      'from TARGET':
        'restore from a backup in this folder or at this URL; `backup` is the scheduled target',
      ...KEY,
      'without-point': 'take no point first, as on full disks. The undo cannot be undone then',
      ...DESTRUCTIVE,
      ...CLIENT,
    },
    load: async () => (await import('./undo.ts')).undo(kind),
  }
}
