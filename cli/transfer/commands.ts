/** The commands that move keys between a cluster and a file of JSON Lines. */

import { AT, KEY } from '../backup/flags.ts'
import type { CommandSpec } from '../declaration.ts'
import { CLIENT, DESTRUCTIVE } from '../flags.ts'

export const TRANSFER_COMMANDS: readonly CommandSpec[] = [
  {
    usage: 'export [file]',
    help: 'write keys as JSON Lines to a file or stdout, or with --all everything to a folder',
    flags: {
      'prefix PREFIX': 'only keys that begin with this',
      inconsistent: 'read each batch of keys at its own revision; needs no watch history',
      all: 'write keys, files, databases and apps to a folder; repeat it to resume',
      secrets: "with --all: also write the apps' secrets, unencrypted",
      'from TARGET': 'with --all: read a backup on this target, and need no cluster',
      ...KEY,
      ...AT,
      ...CLIENT,
    },
    isOffline: ({ flags }) => flags.from !== undefined,
    notes: [
      'An export is of one instant. Keys of a lease, such as those of locks, are left out. A key with a time to live is exported with the time that is left.',
    ],
    load: async () => (await import('./export.ts')).exportData,
  },
  {
    usage: 'import [file]',
    help: 'put the keys of a JSON Lines file or stdin; existing ones are overwritten',
    flags: {
      'namespace ID':
        "the file is wrangler's KV bulk file: load it into the KV namespace of this id",
      'binding NAME':
        'like --namespace, for the namespace that deployed functions bind under this name',
      ...DESTRUCTIVE,
      ...CLIENT,
    },
    notes: [
      'A line is {"key":"a","value":"1"}. Binary data goes into keyBase64 and valueBase64; mediaType and ttlMs are optional.',
      'A JSON array of such objects works too. Lines that begin with # or // are comments.',
      'The whole input is checked before the first key is written.',
    ],
    load: async () => (await import('./import.ts')).importKeys,
  },
]
