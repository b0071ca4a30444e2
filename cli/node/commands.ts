/** The commands that run, stop or retire the node of this machine. */
import { HEADINGS, JOIN_FLAGS } from '../../options/config.ts'
import type { CommandSpec } from '../declaration.ts'
import { COMMON, DATA, DESTRUCTIVE, flagsOf, TIMEOUT, TOPIC } from '../flags.ts'

/** The flags that `join` has besides the options of a node. */
const OWN_FLAGS = [
  { flag: 'config', heading: 'Topic and settings' },
  { flag: 'print-config', heading: 'Topic and settings' },
  { flag: 'json', heading: 'Output' },
]

export const JOIN_HEADINGS: Readonly<Record<string, readonly string[]>> = Object.fromEntries(
  HEADINGS.map((heading) => [
    heading,
    [...JOIN_FLAGS, ...OWN_FLAGS].filter((one) => one.heading === heading).map(({ flag }) => flag),
  ]),
)

const USUAL_FLAGS: readonly string[] = [
  ...['topic-file', 'name', 'data', 'listen', 'dht', 'peer'],
  ...['s3', 'objects-dir', 'https', 'functions'],
]

export const JOIN: CommandSpec = {
  usage: 'join [topic]',
  help: "run a node: join the topic's cluster, or help to found it",
  flags: {
    ...flagsOf(JOIN_FLAGS),
    'config FILE': 'read options from JSON with flag names as keys',
    'print-config': 'print the resulting options and end',
    json: 'the same as --log json',
  },
  flagHeadings: JOIN_HEADINGS,
  usualFlags: [...USUAL_FLAGS, 'expect'],
  examples: ['join --topic-file topic.txt --s3 --functions'],
  notes: [
    'Each flag is also an environment variable: --max-voters is RAFT_P2P_MAX_VOTERS.',
    'A flag wins over the environment, and the environment over --config.',
  ],
  load: async () => (await import('./join.ts')).join,
}

export const START: CommandSpec = {
  usage: 'start [topic]',
  help: 'serve keys, files and apps on this machine; with an invitation, add it to a cluster',
  flags: {
    new: 'begin a new cluster with a new secret, although this machine knows another',
    'without FLAG,...': 'drop these flags of the last start',
    'as-before': 'take the flags with which join has run this node, and add neither S3 nor apps',
    ...JOIN.flags,
    'expect N': 'nodes that found the cluster together (default: 1, or 3 if a topic is given)',
  },
  flagHeadings: { 'Beginning anew': ['new', 'without', 'as-before'], ...JOIN_HEADINGS },
  usualFlags: [...USUAL_FLAGS, 'without', 'away'],
  examples: ['start', 'start <invitation> --name cellar --objects-dir /mnt/disk/raft-p2p'],
  notes: [
    'It is `join` with --expect 1, --s3 and --functions, and it makes and keeps the topic.',
    'In the cluster that it creates, nodes need an invitation and clients a token: the topic alone admits neither.',
    '--s3=false and --functions=false turn those off. A later start reuses the earlier flags that you omit.',
  ],
  load: async () => (await import('./start.ts')).start,
}

export const REJOIN: CommandSpec = {
  usage: 'rejoin [name]',
  help: "stop this machine's node and archive its data; its next start enters as a new member",
  flags: { ...DATA, ...DESTRUCTIVE, ...TOPIC, ...COMMON },
  load: async () => (await import('./rejoin.ts')).rejoin,
}

export const ENDING_COMMANDS: readonly CommandSpec[] = [
  {
    usage: 'leave [name]',
    help: "this machine's node leaves its cluster for good, stops, and erases the cluster's secret",
    flags: {
      drain: "first move the node's chunks to the other members",
      'one-voter':
        'if two voters would be left, make the newer one a stand-by, so that writes go on while it is off',
      ...DATA,
      ...DESTRUCTIVE,
      ...TIMEOUT,
      ...TOPIC,
      ...COMMON,
    },
    load: async () => (await import('./leave.ts')).leave,
  },
  {
    usage: 'stop [name]',
    help: "stop this machine's node; it stays a member",
    flags: { ...DATA, all: 'stop every node of this user, or of the topic', ...TOPIC, ...COMMON },
    load: async () => (await import('./stop.ts')).stop,
  },
  {
    usage: 'ready',
    help: 'exit with 0 if the node of this machine or container is ready, else with 1',
    flags: { ...DATA, ...TIMEOUT, ...TOPIC, ...COMMON },
    load: async () => (await import('./ready.ts')).checkReady,
  },
]
