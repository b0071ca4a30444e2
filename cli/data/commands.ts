/** The commands for data directories and snapshot files. */
import { flagOf, JOIN_FLAGS, REPLICATED_SETTINGS } from '../../options/config.ts'
import type { CommandGroup, Entry } from '../declaration.ts'
import { CLIENT, COMMON, DATA, DESTRUCTIVE, DRY_RUN, flagsOf, TOPIC } from '../flags.ts'

const MACHINE = flagsOf(JOIN_FLAGS.filter(({ flag }) => flag.startsWith('machine')))
const SETTINGS = flagsOf(
  JOIN_FLAGS.filter(({ flag }) => REPLICATED_SETTINGS.map(flagOf).includes(flag)),
)
const REVISIONS = {
  'revision-above N': 'new revisions are higher than N, even if the clock is wrong',
}

export const RESTORE_FLAGS = {
  ...DATA,
  'name NAME': 'name of the node; by default derived from the host name',
  ...REVISIONS,
  ...MACHINE,
  ...DESTRUCTIVE,
  ...TOPIC,
  ...COMMON,
}

export const WAL: CommandGroup = {
  usage: 'wal',
  help: 'print a log directory',
  actions: [
    {
      usage: 'wal dump <dir>',
      help: 'print the log in a data directory, record by record',
      flags: COMMON,
      load: async () => (await import('./wal.ts')).dump,
    },
  ],
}

export const RECOVERY_COMMANDS: readonly Entry[] = [
  {
    usage: 'recover [name]',
    help: 'after a lost quorum, on one stopped node: begin a new cluster with its data',
    flags: {
      ...DATA,
      'confirm DIGITS': 'confirm with the first 8 digits of the old clusterId',
      ...DRY_RUN,
      salvage: 'keep the intact part of a damaged directory; shows first what is lost',
      ...REVISIONS,
      ...MACHINE,
      ...TOPIC,
      ...COMMON,
    },
    load: async () => (await import('./recover.ts')).recover,
  },
  {
    usage: 'founding',
    help: 'give up founding a cluster when a founder is lost',
    actions: [
      {
        usage: 'founding abandon [name]',
        help: 'on a stopped node that waits for a founder that is lost for good: start over',
        flags: {
          ...DATA,
          'confirm DIGITS':
            'confirm with the first 8 digits of the clusterId that the node has pledged to',
          ...DRY_RUN,
          ...TOPIC,
          ...COMMON,
        },
        load: async () => (await import('./founding-abandon.ts')).abandon,
      },
    ],
  },
  {
    usage: 'snapshot',
    help: 'save the replicated state in a file, or begin a new cluster from one',
    actions: [
      {
        usage: 'snapshot save <file>',
        help: 'save the replicated state in a snapshot file, while writes go on',
        notes: [
          'The file - is stdout: raft-p2p snapshot save - | gzip > snapshot.raft.gz',
          'A snapshot has the code and assets of apps. It lacks the data of larger objects in buckets, so it cannot bring back Durable Objects, D1 or R2 completely. `raft-p2p backup` holds everything.',
        ],
        flags: CLIENT,
        load: async () => (await import('./snapshot-save.ts')).save,
      },
      {
        usage: 'snapshot purge',
        help: "remove deleted keys and small files from the history, and from each member's log and snapshots",
        flags: { ...DESTRUCTIVE, ...CLIENT },
        load: async () => (await import('./snapshot-purge.ts')).purge,
      },
      {
        usage: 'snapshot restore <file>',
        help: 'make a data directory that begins a new cluster from a snapshot file',
        notes: [
          'The file - is stdin: gunzip < snapshot.raft.gz | raft-p2p snapshot restore - --data DIR',
          'A snapshot with apps needs the old topic. To move to a new topic, give this command the old one, and start the node with the new one.',
        ],
        flags: {
          'objects-dir DIR': "write the assets of large sites here, for join's --objects-dir",
          'without-apps': 'go on without the old topic; no app then runs until its next deploy',
          ...RESTORE_FLAGS,
        },
        load: async () => (await import('./snapshot-restore.ts')).restore,
      },
      {
        usage: 'snapshot from-etcd <file>',
        help: 'make a snapshot file from a running etcd, with its revisions, leases, roles and users',
        notes: [
          'The flags of `join`, such as --expect, configure the new cluster. The file - is stdout.',
        ],
        flags: {
          'endpoint URL': 'http:// or https:// address of one member of etcd',
          'cacert FILE': "authority that signed etcd's certificate, PEM",
          'cert FILE': 'client certificate, PEM',
          'key FILE': 'key of the client certificate, PEM',
          'user NAME': 'user of etcd with the role root',
          'password-file FILE': "read that user's password from this file",
          'allow-writes': 'go on if etcd changes meanwhile; the snapshot lacks those changes',
          'skip-unsupported': 'leave out keys, roles and users that exceed a hard limit',
          'timeout D': 'give up when etcd is silent for this time (default: 10s)',
          ...SETTINGS,
          ...COMMON,
        },
        load: async () => (await import('./etcd/from-etcd.ts')).fromEtcd,
      },
    ],
  },
]
