/** The commands that show and change the cluster itself. */

import type { CommandGroup, CommandSpec, Entry } from '../declaration.ts'
import { CLIENT, COMMON, DATA, DESTRUCTIVE, type Flags, TOPIC, YES } from '../flags.ts'
import type { MemberOperationName } from './changes.ts'

const CHANGE: Flags = {
  'dry-run': 'print what would be done, and change nothing',
  'if-config N': 'change nothing unless the current configuration has the log index N',
}
const REPLACE_KEYS: Flags = {
  'replace-keys': 'with --revoke: give each named user a new token and new S3 keys too',
}
const LOSE_DATA: Flags = { 'lose-data': 'go on even if the member has the last copy of an object' }
const REMOVAL: Flags = {
  revoke: "revoke the cluster's secret even if the topic alone admits nodes",
  'grace D': 'revoked tokens may still read and write for this time (default: 0)',
  ...REPLACE_KEYS,
  ...LOSE_DATA,
}
const REMOVAL_NOTES = [
  'If `start` has created the cluster, or its secret was ever rotated, this revokes the secret: all role tokens and invitations end.',
]
const REPEATING: Flags = {
  'interval D': 'time between two screens (default: 1s)',
  'limit N': 'print N screens one below the other, and end (default: no end)',
}

export const CLUSTER_COMMANDS: readonly Entry[] = [
  {
    usage: 'status',
    help: 'the cluster on one screen: what is wrong, what to run, what the next failure does',
    flags: {
      check:
        "exit with 1 unless the cluster is healthy, and with 4 if it or this machine's node is down",
      watch: 'refresh the screen continuously; q quits',
      ...REPEATING,
      ...CLIENT,
    },
    load: async () => (await import('./cluster.ts')).status,
    shell: {
      usage: 'STATUS',
      help: 'the cluster on one screen',
      load: async () => (await import('./shell-line.ts')).status,
    },
  },
  {
    usage: 'top',
    help: 'writes, reads and latencies of each member, live; q quits',
    flags: { ...REPEATING, ...CLIENT },
    load: async () => (await import('./live-screen.ts')).top,
  },
  {
    usage: 'doctor',
    help: 'check this machine and its cluster: runtime, network, disk, clocks, founders',
    flags: CLIENT,
    notes: ['Exit code 1: a check failed. A warning (!) is no failure.'],
    load: async () => (await import('./doctor.ts')).doctor,
  },
  {
    usage: 'members',
    help: 'list the members, or add, remove, promote or replace one',
    actions: [
      {
        usage: 'members list',
        help: 'list the members',
        isDefault: true,
        flags: CLIENT,
        load: async () => (await import('./cluster.ts')).listMembers,
        shell: {
          usage: 'MEMBERS LIST',
          load: async () => (await import('./shell-line.ts')).listMembers,
        },
      },
      {
        usage: 'members add <id>',
        help: "admit a waiting node as a stand-by; name it by its whole key, since a stranger can imitate a name or a key's start",
        flags: { ...CHANGE, ...CLIENT },
        ...memberChange('add', 'MEMBERS ADD id [--dry-run]'),
      },
      {
        usage: 'members promote <id>',
        help: 'make a stand-by that has caught up a voter',
        flags: { ...CHANGE, ...CLIENT },
        ...memberChange('promote', 'MEMBERS PROMOTE id [--dry-run]'),
      },
      {
        usage: 'members away <id>',
        help: 'mark a member as often away, such as a laptop: no vote, no copy that counts, no alert',
        flags: {
          off: 'end the mark, also if the node runs with --away',
          ...CHANGE,
          ...YES,
          ...CLIENT,
        },
        ...memberChange('away', 'MEMBERS AWAY id [--off] [--dry-run]'),
      },
      {
        usage: 'members replace <id> [stand-by]',
        help: 'remove a voter for good; the stand-by that you name, or that the leader picks, votes instead',
        flags: {
          'with ID': 'the stand-by that votes instead',
          ...REMOVAL,
          ...CHANGE,
          ...YES,
          ...CLIENT,
        },
        notes: REMOVAL_NOTES,
        ...memberChange('replace', 'MEMBERS REPLACE id [stand-by] [--lose-data] [--dry-run]'),
      },
      {
        usage: 'members remove <id>',
        help: 'remove a member for good; its node stops',
        flags: {
          ...REMOVAL,
          ...CHANGE,
          ...YES,
          ...CLIENT,
        },
        notes: REMOVAL_NOTES,
        ...memberChange('remove', 'MEMBERS REMOVE id [--lose-data] [--dry-run]'),
      },
    ],
  },
  {
    usage: 'leader',
    help: 'show the leader, or hand leadership over',
    actions: [
      {
        usage: 'leader show',
        help: 'show the leader',
        isDefault: true,
        flags: CLIENT,
        load: async () => (await import('./cluster.ts')).leader,
        shell: { usage: 'LEADER SHOW', load: async () => (await import('./shell-line.ts')).leader },
      },
      {
        usage: 'leader transfer [id]',
        help: 'hand leadership to this voter, or to the one with the longest log',
        flags: CLIENT,
        load: async () => (await import('./cluster.ts')).transfer,
        shell: {
          usage: 'LEADER TRANSFER [id]',
          load: async () => (await import('./shell-line.ts')).transfer,
        },
      },
    ],
  },
  {
    usage: 'config',
    help: 'show or change the settings that all nodes share',
    actions: [
      {
        usage: 'config get [name]',
        help: 'print all settings, or one',
        isDefault: true,
        flags: CLIENT,
        load: async () => (await import('./cluster.ts')).getConfig,
      },
      {
        usage: 'config set <name=value...>',
        help: 'change settings; `join --help-all` describes them',
        flags: { ...CHANGE, ...YES, ...CLIENT },
        load: async () => (await import('./cluster.ts')).setConfig,
      },
    ],
    shell: {
      usage: 'CONFIG [name value]',
      help: 'show the settings that all nodes share, or change one',
      load: async () => (await import('./shell-line.ts')).config,
    },
  },
  {
    usage: 'topic',
    help: 'print a new random topic',
    flags: COMMON,
    load: async () => (await import('./secrets.ts')).topic,
  },
  {
    usage: 'invite',
    help: 'print a topic for new machines that joins this cluster and never founds another',
    flags: {
      once: 'admit one machine only',
      'valid D': 'the invitation expires after this time (default: 24h)',
      ...CLIENT,
    },
    notes: [
      'In a cluster that `join` has formed, invitations can expire only after a `token rotate`. Until then --once and --valid are refused.',
    ],
    load: async () => (await import('./secrets.ts')).invite,
  },
  {
    usage: 'key [name]',
    help: "print the public key of this machine's node, and create the key if there is none",
    flags: { ...DATA, ...TOPIC, ...COMMON },
    load: async () => (await import('./secrets.ts')).key,
  },
  {
    usage: 'dashboard',
    help: 'print a link that opens the dashboard in a browser; the link holds a token',
    flags: {
      'role read|write|admin': 'what the page may do (default: write)',
      'user NAME': 'add a user of this name for the link, so that `user remove` revokes it alone',
      ...CLIENT,
    },
    load: async () => (await import('./dashboard.ts')).dashboard,
  },
  {
    usage: 'token',
    help: 'print a client token, or renew all tokens',
    actions: [
      {
        usage: 'token show',
        help: 'print the token of a role',
        isDefault: true,
        flags: { 'role read|write|admin': 'what the token allows (default: write)', ...CLIENT },
        load: async () => (await import('./secrets.ts')).token,
      },
      {
        usage: 'token rotate',
        help: 'renew the secret of the cluster, and with it all tokens',
        flags: {
          'grace D': 'the old tokens stay valid for this time (default: 10m, or 0 with --revoke)',
          revoke: 'shut out every client with an old token; no client is told the new secret',
          ...REPLACE_KEYS,
          ...DESTRUCTIVE,
          ...CLIENT,
        },
        load: async () => (await import('./secrets.ts')).rotate,
      },
    ],
  },
]

function memberChange(
  operation: MemberOperationName,
  shellUsage: string,
): Pick<CommandSpec, 'load' | 'shell'> {
  return {
    load: async () => (await import('./cluster.ts')).changeMember(operation),
    shell: {
      usage: shellUsage,
      load: async () => (await import('./shell-line.ts')).changeMember(operation),
    },
  }
}

export const ALERTS: CommandGroup = {
  usage: 'alerts',
  help: 'send a message to a webhook when a finding of `status` begins, and when it ends',
  actions: [
    {
      usage: 'alerts show',
      help: 'show where the alerts go',
      isDefault: true,
      flags: CLIENT,
      load: async () => (await import('./alerts.ts')).show,
    },
    {
      usage: 'alerts set <url>',
      help: 'test this webhook of ntfy, Slack, Discord or your own, and send the alerts to it',
      flags: {
        'after D':
          'how long a finding must last, or be gone, before a message is sent (default: as before, or 1m)',
        ...CLIENT,
      },
      load: async () => (await import('./alerts.ts')).set,
    },
    {
      usage: 'alerts test',
      help: 'send a test message from this machine',
      flags: CLIENT,
      load: async () => (await import('./alerts.ts')).test,
    },
    {
      usage: 'alerts off',
      help: 'send no more alerts',
      flags: { ...DESTRUCTIVE, ...CLIENT },
      load: async () => (await import('./alerts.ts')).off,
    },
  ],
}

export const BENCH: CommandSpec = {
  usage: 'bench',
  help: 'measure the throughput and latency of your cluster; removes its keys afterwards',
  flags: {
    'op put|get|stale-get': 'what each client repeats (default: put)',
    'clients N': 'concurrent requests, up to 1000 (default: 64)',
    'value-size BYTES': 'size of each value (default: 256)',
    'duration D': 'up to 10m; Ctrl-C ends it early (default: 5s)',
    ...CLIENT,
  },
  notes: ['Other clients feel the load, and the puts push older changes out of the history.'],
  load: async () => (await import('./bench.ts')).bench,
}
