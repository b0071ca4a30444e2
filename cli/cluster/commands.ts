/** The commands that show and change the cluster itself. */
import type { CommandSpec } from '../declaration.ts'
import { CLIENT, COMMON, DATA, type Flags, TOPIC, YES } from '../flags.ts'

const CHANGE: Flags = {
  'dry-run': 'print what would be done, and change nothing',
  'if-config N': 'change nothing unless the current configuration has the log index N',
}
const REPLACE_KEYS: Flags = {
  'replace-keys': 'with --revoke: give each named user a new token and new S3 keys too',
}
const REPEATING: Flags = {
  'interval D': 'time between two screens (default: 1s)',
  'limit N': 'print N screens one below the other, and end (default: no end)',
}

export const CLUSTER_COMMANDS: readonly CommandSpec[] = [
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
    usage: 'members [action] [ids...]',
    help: 'list the members, or add, remove, promote or replace one',
    forms: {
      members: 'list the members',
      'members add <id>': 'admit a waiting node as a stand-by; only its whole key is safe',
      'members promote <id>': 'a stand-by that has caught up becomes a voter',
      'members replace <id> [<id>]': 'the second, or the best stand-by, votes instead',
      'members remove <id>': 'the member leaves for good, and its node stops',
    },
    flags: {
      'with ID': 'replace: the stand-by that votes instead',
      revoke:
        'remove: renew the secret of the cluster too, so that the removed machine cannot use it',
      ...REPLACE_KEYS,
      'lose-data': 'remove, replace: go on even if the member has the last copy of an object',
      ...CHANGE,
      ...YES,
      ...CLIENT,
    },
    load: async () => (await import('./cluster.ts')).members,
    shell: {
      usage: 'MEMBERS [ADD|REMOVE|PROMOTE|REPLACE id] [--dry-run]',
      help: 'list the members, or change one',
      load: async () => (await import('./shell-line.ts')).members,
    },
  },
  {
    usage: 'leader [action] [id]',
    help: 'show the leader, or hand leadership over',
    forms: {
      leader: 'show the leader',
      'leader transfer [<id>]': 'hand leadership to this voter, or to the one with the longest log',
    },
    flags: CLIENT,
    load: async () => (await import('./cluster.ts')).leader,
    shell: {
      usage: 'LEADER [TRANSFER [id]]',
      load: async () => (await import('./shell-line.ts')).leader,
    },
  },
  {
    usage: 'config [action] [words...]',
    help: 'show or change the settings that all nodes share',
    forms: {
      'config get [name]': 'print all settings, or one',
      'config set name=value...': 'change settings; `join --help` describes them',
    },
    flags: { ...CHANGE, ...CLIENT },
    load: async () => (await import('./cluster.ts')).config,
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
    load: async () => (await import('./secrets.ts')).invite,
  },
  {
    usage: 'key [name]',
    help: "print the public key of this machine's node; made if there is none",
    flags: { ...DATA, ...TOPIC, ...COMMON },
    load: async () => (await import('./secrets.ts')).key,
  },
  {
    usage: 'dashboard',
    help: 'print a link that opens the dashboard in a browser; the link holds a token',
    flags: { 'role read|write|admin': 'what the page may do (default: write)', ...CLIENT },
    load: async () => (await import('./dashboard.ts')).dashboard,
  },
  {
    usage: 'token [action]',
    help: 'print a client token, or renew all tokens',
    forms: {
      token: 'print the token of a role',
      'token rotate': 'renew the secret of the cluster, and with it all tokens',
    },
    flags: {
      'role read|write|admin': 'what the token allows (default: write)',
      'grace D': 'rotate: the old tokens stay valid for this time (default: 10m, with --revoke 0)',
      revoke: 'rotate: shut out every client with an old token; no client is told the new secret',
      ...REPLACE_KEYS,
      ...CLIENT,
    },
    load: async () => (await import('./secrets.ts')).token,
  },
]

export const ALERTS: CommandSpec = {
  usage: 'alerts [action] [url]',
  help: 'send a message to a webhook when a finding of `status` begins, and when it ends',
  forms: {
    alerts: 'show where they go',
    'alerts set <url>': 'test this webhook of ntfy, Slack or your own, and use it',
    'alerts test': 'send a test message from this machine',
    'alerts off': 'send no more',
  },
  flags: { 'after D': 'set: how long a finding must last, or be gone (default: 1m)', ...CLIENT },
  load: async () => (await import('./alerts.ts')).alerts,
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
