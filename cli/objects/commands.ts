/** The commands for buckets and the files in them. */

import type { CommandGroup } from '../declaration.ts'
import { CLIENT, DESTRUCTIVE, DRY_RUN, YES } from '../flags.ts'

const PATH = '<path> is BUCKET/KEY. The key is taken exactly as it is given.'
const STALL = {
  'timeout D': 'give up after this time (default: 10s, and 60s without progress in a transfer)',
}
const EXCLUDE = {
  'exclude PATTERN': 'in a folder, leave out what matches this pattern of .gitignore; repeatable',
}
const DATES = "A file's date and executable bit are copied too."
export const STALE = {
  stale: 'read what the connected member knows, also without a majority; it may be behind',
}

export const BUCKET: CommandGroup = {
  usage: 'bucket',
  help: 'create and list buckets, and give S3 clients access',
  actions: [
    {
      usage: 'bucket create <name>',
      help: 'create a bucket',
      flags: { public: 'let anybody read its objects without credentials', ...CLIENT },
      load: async () => (await import('./bucket.ts')).create,
    },
    {
      usage: 'bucket access <path>',
      help: 'grant a user a bucket, and print a configuration for an S3 client',
      notes: [
        '<path> is BUCKET or BUCKET/PREFIX. The user is added if it does not exist. A second run prints the same keys.',
        'Example: raft-p2p bucket access films >> ~/.config/rclone/rclone.conf',
      ],
      flags: {
        'format rclone|aws|env': 'for rclone.conf, for ~/.aws/config, or for sh (default: rclone)',
        'user NAME': 'the user (default: one for exactly this access, such as s3_films)',
        'secret-file FILE':
          'reuse the S3 secret in this file, and give its access key as --user; - is stdin',
        'read-only': 'grant only reading and listing',
        'endpoint URL': "print this address, such as a proxy's, in place of a node's",
        ...DESTRUCTIVE,
        ...CLIENT,
      },
      load: async () => (await import('./access.ts')).access,
    },
    {
      usage: 'bucket list',
      help: 'list the buckets with their sizes',
      flags: { ...STALE, ...CLIENT },
      load: async () => (await import('./bucket.ts')).list,
    },
    {
      usage: 'bucket public <path>',
      help: 'let anybody read the objects at BUCKET or BUCKET/PREFIX without credentials',
      notes: ["In a function's bucket, only the R2 objects become public."],
      flags: CLIENT,
      load: async () => (await import('./bucket.ts')).setPublic(true),
    },
    {
      usage: 'bucket private <path>',
      help: 'require credentials for BUCKET or BUCKET/PREFIX again, also for objects with a public ACL',
      flags: {
        acls: 'take the ACL public-read from each object there, which is the default',
        ...DESTRUCTIVE,
        ...CLIENT,
      },
      load: async () => (await import('./bucket.ts')).setPublic(false),
    },
    {
      usage: 'bucket cors <name> [origins...]',
      help: 'let the pages of these origins upload and download; without any, list them',
      notes: ['Example: raft-p2p bucket cors photos https://app.example.org'],
      flags: { remove: 'take these origins away', ...CLIENT },
      load: async () => (await import('./bucket-cors.ts')).cors,
    },
    {
      usage: 'bucket set <name>',
      help: "set a bucket's quotas, require a second zone for uploads, or allow stale reads",
      flags: {
        'max-size BYTES': 'most data in the bucket, unfinished uploads included, or none',
        'max-objects N': 'most objects in the bucket, or none',
        'zones 1|2': 'acknowledge an upload only when it is synced in this many zones',
        'stale-reads on|off':
          'without a majority, answer S3 reads and the dashboard from what the member knows',
        ...CLIENT,
      },
      load: async () => (await import('./bucket-limits.ts')).set,
    },
    {
      usage: 'bucket remove <name>',
      help: 'remove an empty bucket',
      flags: { ...DESTRUCTIVE, ...CLIENT },
      load: async () => (await import('./bucket.ts')).remove,
    },
  ],
}

export const FILES: CommandGroup = {
  usage: 'files',
  help: 'put, get, list and remove the files in buckets, without an S3 client',
  actions: [
    {
      usage: 'files put <file> <path>',
      help: 'store a file or a folder in a bucket, in place of any object with the same key',
      notes: [
        PATH,
        "If <path> is BUCKET or BUCKET/FOLDER/, the file's name is appended. The file - is stdin.",
        "A folder's contents go below the path. Unchanged files are skipped, and nothing is deleted.",
        DATES,
      ],
      flags: {
        'type TYPE': "its media type (default: by the key's extension)",
        ...EXCLUDE,
        'skip-links': 'in a folder, pass over symbolic links without failing',
        ...DRY_RUN,
        ...CLIENT,
        ...STALL,
      },
      load: async () => (await import('./put.ts')).put,
    },
    {
      usage: 'files get <path> [file]',
      help: 'fetch an object or a folder; a file is replaced only when all of it has arrived',
      notes: [
        PATH,
        "If [file] is a folder (default: .), the file is named after the key's last part. The file - is stdout.",
        'The contents of BUCKET or BUCKET/FOLDER/ go into the folder [file], by default one named BUCKET or FOLDER.',
        'Unchanged files of a folder are skipped, and nothing is deleted.',
        DATES,
      ],
      flags: { ...EXCLUDE, ...DRY_RUN, ...STALE, ...CLIENT, ...STALL },
      load: async () => (await import('./get.ts')).get,
    },
    {
      usage: 'files ls [path]',
      help: 'list the objects and folders at BUCKET or BUCKET/PREFIX, or else the buckets',
      flags: { recursive: 'list the objects in all folders below it too', ...STALE, ...CLIENT },
      load: async () => (await import('./files.ts')).ls,
    },
    {
      usage: 'files rm <path>',
      help: 'remove an object',
      notes: [PATH],
      flags: {
        recursive: 'remove all objects in BUCKET or BUCKET/FOLDER/',
        'without-point': 'take no restore point before --recursive removes',
        ...DESTRUCTIVE,
        ...CLIENT,
      },
      load: async () => (await import('./files.ts')).rm,
    },
    {
      usage: 'files unshare <link>',
      help: 'revoke one link that the dashboard has made to share a file',
      flags: { ...DRY_RUN, ...CLIENT },
      load: async () => (await import('./unshare.ts')).unshare,
    },
    {
      usage: 'files where <path>',
      help: 'show which members hold the copies of an object',
      notes: [PATH],
      flags: CLIENT,
      load: async () => (await import('./copies.ts')).where,
    },
    {
      usage: 'files check [bucket]',
      help: 'list the objects with a chunk that no reachable member holds; exit code 1 if there are any',
      flags: {
        'one-copy': 'also list the objects with a chunk that has only one copy',
        ...CLIENT,
      },
      load: async () => (await import('./copies.ts')).check,
    },
    {
      usage: 'files salvage [bucket]',
      help: 'go back to the newest complete version of each file and database that has lost a chunk; exit code 1 if some have none',
      flags: {
        'without-point': 'skip the restore point that is taken first while a member is down',
        ...DESTRUCTIVE,
        ...CLIENT,
      },
      load: async () => (await import('./salvage.ts')).salvage,
    },
    {
      usage: 'files resume-collection',
      help: 'after a restore or recovery: let the nodes delete the chunks that no object uses',
      flags: { ...DESTRUCTIVE, ...CLIENT },
      load: async () => (await import('./resume-collection.ts')).resumeCollection,
    },
  ],
}

const MOVING = { 'dry-run': 'print how much would move, and change nothing', ...YES, ...CLIENT }

export const LAYOUT: CommandGroup = {
  usage: 'layout',
  help: "show or change the members' zones and capacities, or drain a member",
  actions: [
    {
      usage: 'layout show',
      help: "show each member's zone, capacity and disk",
      isDefault: true,
      flags: CLIENT,
      load: async () => (await import('./layout.ts')).showLayout,
    },
    {
      usage: 'layout set <ids...>',
      help: 'change the zone or capacity of members, after showing how much data that moves',
      flags: {
        'zone NAME': 'where these members are, such as a home or a rack; `none` removes their zone',
        'capacity BYTES': "most data of files on each; 0 for none, or disk for the disk's size",
        ...MOVING,
      },
      load: async () => (await import('./layout.ts')).setLayout,
    },
    {
      usage: 'layout drain <ids...>',
      help: 'move all chunks of these members to the others, and wait for that',
      flags: MOVING,
      load: async () => (await import('./layout.ts')).setDraining(true),
    },
    {
      usage: 'layout undrain <ids...>',
      help: 'let drained members hold chunks again',
      flags: MOVING,
      load: async () => (await import('./layout.ts')).setDraining(false),
    },
    {
      usage: 'layout accept-disk <id>',
      help: "use the disk that has replaced a member's failed one",
      flags: { ...DESTRUCTIVE, ...CLIENT },
      load: async () =>
        (await import('../connect/operation.ts')).operationCommand(
          'layout.accept-disk',
          ({ args: [member = ''] }) => ({ member }),
          ({ wasFailed }) => [
            wasFailed
              ? 'The disk is accepted. Repair now makes the copies that it lacks.'
              : 'The disk has not failed. Nothing was changed.',
          ],
        ),
    },
  ],
}
