/**
 * The options of `join` and their defaults; limits.ts has the values that no flag sets. Flags
 * override the environment, which overrides `--config FILE`. Options come out complete and in
 * range, in milliseconds and bytes. This file reads no file, clock or environment itself, and must
 * never print an unmasked topic.
 */

import { UsageError } from '../base/command-error.ts'
import { advice, onCluster, type Text } from '../base/pure/advice.ts'
import { parseRetention, portableRetention, RETENTION_RULE } from '../base/retention.ts'
import type { Endpoint } from '../discovery/addresses.ts'
import { ACCESS_SETTINGS, type AccessSetting } from '../protocol/access-setting.ts'
import { parseHostPort, parseNodeUrl } from './addresses.ts'
import {
  CAPACITY,
  choice,
  duration,
  type Kind,
  list,
  SWITCH,
  SWITCH_OFF,
  size,
  text,
  wholeNumber,
  ZONE,
} from './kinds.ts'
import { LIMITS } from './limits.ts'
import { parseNetworkUser } from './network-users.ts'

export { UsageError } from '../base/command-error.ts'
export { parseBytes } from '../base/text/numbers.ts'
export { LIMITS } from './limits.ts'

export type LogLevel = 'debug' | 'info' | 'warn' | 'error'
export type LogFormat = 'pretty' | 'json'

/** The headings under which `--help` lists the options, in their order. */
export const HEADINGS = [
  'Topic and settings',
  'This node',
  'Founding and membership',
  'Finding other nodes',
  'TLS and access',
  'Files and S3',
  'Restore points',
  'Apps and HTTPS',
  'Raft and etcd',
  'Limits',
  'Your own state machine',
  'Output',
] as const

/** A flag, as `--help` shows it. */
export interface FlagSpec {
  /** The flag's name, without the leading dashes. */
  readonly flag: string
  /**
   * The placeholder for the value, or null for a switch. D is a duration, BYTES a size, N a whole
   * number.
   */
  readonly takes: string | null
  readonly help: string
  /** The default as it would be typed, or a description if it depends on other options. */
  readonly default?: string
}

interface OptionSpec extends FlagSpec {
  readonly heading: (typeof HEADINGS)[number]
}

const KIB = 1024
/** The most that `--max-key` may be. */
export const KEY_BYTES_CEILING = 64 * KIB
/** The most that `--max-value` may be. */
export const VALUE_BYTES_CEILING = 4 * KIB * KIB
/** The default of `--etcd-version`. It is the oldest version that kubeadm 1.34 accepts. */
export const ETCD_VERSION = '3.5.24'
/** The default port of `--s3`. */
export const S3_PORT = 7780
const RESTORE_POINTS = '1h:1d,1d:7d'
const GIB = 1024 ** 3
const HOUR_MS = 3_600_000

// --- the options ---------------------------------------------------------------------------------

/** The kind of a flag that turns a service on, and may give its address. */
const SERVICE_ADDRESS = {
  takes: '[HOST:PORT]',
  wanted: 'HOST:PORT, or nothing',
  read: (given: string) => SWITCH.read(given) ?? parseHostPort(given, '0.0.0.0'),
  absent: null,
} as const

const ACCESS = choice<AccessSetting>(...ACCESS_SETTINGS)

/**
 * All options of a node but its topic, in the order of `--help`. Each is a flag, an environment
 * variable and a key of the `--config` file.
 */
const OPTIONS = {
  /**
   * The number of nodes needed to found the cluster. 3 is the smallest number that survives the
   * loss of one.
   */
  expect: {
    flag: 'expect',
    heading: 'Founding and membership',
    ...wholeNumber(1, 31),
    help: 'nodes that found the cluster together',
    default: '3',
  },
  /**
   * The keys (64 hex digits, sorted) of the only nodes that may found the cluster. If empty, any
   * nodes may.
   */
  founders: {
    flag: 'founders',
    heading: 'Founding and membership',
    ...list('KEY', 'node keys of 64 hex digits', (key) =>
      /^[0-9a-f]{64}$/i.test(key) ? key.toLowerCase() : null,
    ),
    help: 'only the nodes with these public keys may found the cluster',
  },
  /** The default of 5 voters survives the loss of two; more voters slow every write. */
  maxVoters: {
    flag: 'max-voters',
    heading: 'Founding and membership',
    ...wholeNumber(1, 31),
    help: 'most voters; further nodes become stand-bys',
    default: '5',
  },
  /**
   * 10 minutes outlast a reboot or an upgrade, but do not leave the cluster a voter short
   * overnight.
   */
  replaceAfterMs: {
    flag: 'replace-after',
    heading: 'Founding and membership',
    ...duration(1000, 30 * 24 * HOUR_MS),
    help: 'a stand-by replaces a voter that is out of reach for this long',
    default: '10m',
  },
  /**
   * `auto`: any node that proves it knows the topic is added as a learner. `approve`: an operator
   * adds each member.
   */
  admit: {
    flag: 'admit',
    heading: 'Founding and membership',
    ...choice('auto', 'approve'),
    help: 'approve: an operator admits each new node with `members add`',
    default: 'auto',
  },
  /**
   * Marks the member as often away, so that it gets no vote and no files. The mark stays when a
   * later start omits the flag. `members away` overrules it.
   */
  away: {
    flag: 'away',
    heading: 'Founding and membership',
    ...SWITCH,
    help: 'this machine is often off, as a laptop is: it gets no vote and no files, and raises no alert',
  },
  /** If null, the node derives its name from the host name. */
  name: {
    flag: 'name',
    heading: 'This node',
    ...text('NAME'),
    wanted: 'up to 64 printable characters',
    read: (name: string) => (isNodeName(name.trim()) ? name.trim() : null),
    help: 'name of this node, which also renames a member; by default derived from the host name',
  },
  /**
   * If null, the node takes the first of the topic's default directories that no other node uses.
   */
  data: {
    flag: 'data',
    heading: 'This node',
    ...text('DIR'),
    help: "data directory; without it, the first of this topic's default directories that no other node is using",
  },
  /**
   * If the default port is in use, the node falls back to a free one. There is no fallback if the
   * option was given (`explicit.has('listen')`).
   */
  listen: {
    flag: 'listen',
    heading: 'This node',
    takes: 'HOST:PORT',
    wanted: 'HOST:PORT',
    read: (address: string) => parseHostPort(address, '0.0.0.0'),
    absent: { host: '0.0.0.0', port: 0 },
    help: 'the one port for peers and clients; a free port if the default is in use. Unless you name a host, the node also listens on IPv6',
    default: '0.0.0.0:7700',
  },
  /** The URLs to announce to other nodes. If empty, the node guesses its own addresses. */
  advertise: {
    flag: 'advertise',
    heading: 'This node',
    ...list('URL', 'ws:// or wss:// URLs of at most 512 characters', parseNodeUrl),
    help: 'ws:// or wss:// addresses at which others reach this node; without it the node detects its addresses',
  },
  tlsCert: {
    flag: 'tls-cert',
    heading: 'TLS and access',
    ...text('FILE'),
    help: 'certificate chain, PEM; turns on TLS',
  },
  tlsKey: {
    flag: 'tls-key',
    heading: 'TLS and access',
    ...text('FILE'),
    help: 'private key of the certificate, PEM',
  },
  tlsClientCa: {
    flag: 'tls-client-ca',
    heading: 'TLS and access',
    ...text('FILE'),
    help: "authorities of client certificates, PEM; a certificate's common name is the name of its user",
  },
  requireToken: {
    flag: 'require-token',
    heading: 'TLS and access',
    ...SWITCH,
    help: 'every caller of this node needs a token, even if access is open',
  },
  /** If the option is null, the feature level decides (node/local/node-access.ts). */
  access: {
    flag: 'access',
    heading: 'TLS and access',
    ...ACCESS,
    // The configuration or the kept flags of a node may hold this value of 0.7.0.
    read: (given: string) => ACCESS.read(given === 'certificates' ? 'strict' : given),
    takes: 'LEVEL',
    absent: null,
    help: "open: local programs of the node's OS user need no token. The default is strict",
  },
  /**
   * This option is for clients that cannot send a password without TLS. The first network that has
   * the caller's address counts.
   */
  networkUsers: {
    flag: 'network-user',
    heading: 'TLS and access',
    ...list(
      'NETWORK=USER',
      'networks with a user, such as 10.0.0.0/24=billing',
      (rule) => parseNetworkUser(rule) && rule,
    ),
    help: 'callers from this network need no credentials, and have the grants of this user',
  },
  stayLeft: {
    flag: 'stay-left',
    heading: 'This node',
    ...SWITCH,
    help: 'once the node has left or was removed, idle instead of exiting; later starts of that node idle too',
  },
  /**
   * A phrase (a topic that a person made up) defaults to a private DHT, because anyone who reads
   * the public DHT could test guesses of it.
   */
  dht: {
    flag: 'dht',
    heading: 'Finding other nodes',
    ...choice('private', 'public', 'off'),
    help: 'which DHT finds other nodes',
    default: 'public for a generated topic, private for a phrase or with --bootstrap',
  },
  bootstrap: {
    flag: 'bootstrap',
    heading: 'Finding other nodes',
    ...list('HOST:PORT', 'HOST:PORT', (address) => parseHostPort(address, null)),
    help: 'nodes of a private DHT',
  },
  dhtPort: {
    flag: 'dht-port',
    heading: 'Finding other nodes',
    takes: 'PORT',
    wanted: 'a port from 1 to 65535',
    read: wholeNumber(1, 65_535).read,
    absent: null,
    help: 'UDP port of the DHT; without it a free one',
  },
  lan: {
    flag: 'no-lan',
    heading: 'Finding other nodes',
    ...SWITCH_OFF,
    help: 'do not look for nodes by multicast on the local network',
  },
  local: {
    flag: 'no-local',
    heading: 'Finding other nodes',
    ...SWITCH_OFF,
    help: 'do not look for nodes on this machine',
  },
  punch: {
    flag: 'no-punch',
    heading: 'Finding other nodes',
    ...SWITCH_OFF,
    help: 'no hole punching: nodes and clients cannot reach this node through its firewall or NAT',
  },
  peers: {
    flag: 'peer',
    heading: 'Finding other nodes',
    ...list('URL', 'ws:// or wss:// URLs', parseNodeUrl),
    help: 'addresses of nodes to connect to',
  },
  relay: {
    flag: 'no-relay',
    heading: 'Finding other nodes',
    ...SWITCH_OFF,
    help: 'do not relay links between other nodes',
  },
  relayBytesPerSecond: {
    flag: 'relay-rate',
    heading: 'Finding other nodes',
    ...size(128 * KIB, 16 * GIB),
    help: 'bytes a second that this node relays at most',
    default: '64MiB',
  },
  /**
   * 100 ms: a tenth of the election timeout, so that nine lost heartbeats in a row are needed for a
   * spurious election.
   */
  heartbeatMs: {
    flag: 'heartbeat',
    heading: 'Raft and etcd',
    ...duration(LIMITS.tickMsMin, 60_000),
    help: 'time between two heartbeats of the leader',
    default: '100ms',
  },
  /**
   * 1 s is longer than the pauses of a busy laptop. Followers detect a crashed leader process
   * sooner anyway, because their links to it close.
   */
  electionMs: {
    flag: 'election',
    heading: 'Raft and etcd',
    ...duration(5 * LIMITS.tickMsMin, 600_000),
    help: 'time without a heartbeat before an election; randomised up to twice this',
    default: '1s',
  },
  snapshotEntries: {
    flag: 'snapshot-entries',
    heading: 'Raft and etcd',
    ...wholeNumber(10, 100_000_000),
    help: 'log entries between two snapshots',
    default: `${LIMITS.snapshotEntries}`,
  },
  /**
   * The default is only 1 GiB because a node may hold several copies of the state in memory while
   * it takes a snapshot.
   */
  maxStateBytes: {
    flag: 'max-state',
    heading: 'Limits',
    ...size(64 * KIB, 1024 * GIB),
    help: 'size limit of the replicated state; writes that would exceed it fail. The default is lowered if a voter has too little memory',
    default: '1GiB',
  },
  memoryBytes: {
    flag: 'memory',
    heading: 'Limits',
    ...size(128 * 1024 * KIB, 65_536 * GIB),
    wanted: 'a size of 128MiB to 64TiB, such as 512MiB',
    absent: null,
    help: 'memory that this node may count on; without it, that of the machine or its cgroup',
  },
  historyBytes: {
    flag: 'history-size',
    heading: 'Limits',
    ...size(64 * KIB, GIB),
    help: 'size of the recent changes that the cluster keeps for watches',
    default: '16MiB',
  },
  maxKeyBytes: {
    flag: 'max-key',
    heading: 'Limits',
    ...size(1, KEY_BYTES_CEILING),
    help: 'largest key',
    default: '4KiB',
  },
  maxValueBytes: {
    flag: 'max-value',
    heading: 'Limits',
    ...size(1, VALUE_BYTES_CEILING),
    help: 'largest value',
    default: '1.5MiB',
  },
  maxSteps: {
    flag: 'max-steps',
    heading: 'Limits',
    ...wholeNumber(1, 10_000),
    help: 'most comparisons and steps of one transaction',
    default: '128',
  },
  maxWatches: {
    flag: 'max-watches',
    heading: 'Limits',
    ...wholeNumber(1, 4000),
    help: 'most watches of one client at a time',
    default: '1000',
  },
  maxClients: {
    flag: 'max-clients',
    heading: 'Limits',
    ...wholeNumber(1, 1_000_000),
    help: 'most clients at a time',
    default: '10000',
  },
  etcdVersion: {
    flag: 'etcd-version',
    heading: 'Raft and etcd',
    takes: 'VERSION',
    wanted: `a version of etcd from 3.4.0 on, such as ${ETCD_VERSION}`,
    read: (given: string) =>
      /^3\.([4-9]|[1-9]\d)\.(0|[1-9]\d{0,2})$/.exec(given.trim())?.[0] ?? null,
    absent: ETCD_VERSION as string,
    help: 'the version that the etcd API reports to its clients',
    default: ETCD_VERSION,
  },
  etcdOpenMembers: {
    flag: 'etcd-open-members',
    heading: 'Raft and etcd',
    ...SWITCH,
    help: "the etcd API lists the members' names and addresses without credentials, as etcd does",
  },
  machine: {
    flag: 'machine',
    heading: 'Your own state machine',
    ...text('FILE'),
    help: 'run the state machine that this JavaScript module exports, in place of the key-value store',
  },
  machineExec: {
    flag: 'machine-exec',
    heading: 'Your own state machine',
    ...text('CMD'),
    help: 'run this program as the state machine: it reads and prints lines of JSON',
  },
  machineTimeoutMs: {
    flag: 'machine-timeout',
    heading: 'Your own state machine',
    ...duration(100, HOUR_MS),
    help: 'your own state machine counts as failed if one request takes longer than this',
    default: '5s',
  },
  s3: {
    flag: 's3',
    heading: 'Files and S3',
    ...SERVICE_ADDRESS,
    help: `serve the S3 API here, or at the node's host and the first free port from ${S3_PORT}`,
  },
  s3Domains: {
    flag: 's3-domain',
    heading: 'Files and S3',
    ...list('NAME', 'host names such as s3.example.org, without a scheme or port', (given) =>
      /^[a-z0-9_-]+(\.[a-z0-9_-]+)*$/i.test(given) && /[a-z]/i.test(given)
        ? given.toLowerCase()
        : null,
    ),
    help: 'host names of the S3 API, below which BUCKET.NAME addresses a bucket',
  },
  https: {
    flag: 'https',
    heading: 'Apps and HTTPS',
    ...SERVICE_ADDRESS,
    help: 'serve the domains of `domain add` here, or on port 443 of all addresses',
  },
  httpPort: {
    flag: 'http-port',
    heading: 'Apps and HTTPS',
    ...wholeNumber(0, 65_535),
    takes: 'PORT',
    help: "the port for redirects to HTTPS, and for the certificate authority's challenges",
    default: '80',
  },
  dnsHook: {
    flag: 'dns-hook',
    heading: 'Apps and HTTPS',
    ...text('FILE'),
    help: "program that sets the TXT record of a DNS challenge; its arguments are `present` or `cleanup`, the record's name and its value",
  },
  dnsTimeoutMs: {
    flag: 'dns-timeout',
    heading: 'Apps and HTTPS',
    ...duration(1000, HOUR_MS),
    help: 'longest wait for the DNS hook program, and then for its record to reach the name servers',
    default: '2m',
  },
  objectsDir: {
    flag: 'objects-dir',
    heading: 'Files and S3',
    ...text('DIR'),
    help: 'folder for the data of files, and for restore points, which hold all keys unencrypted; without it objects.d in the data directory',
  },
  zone: {
    flag: 'zone',
    heading: 'Files and S3',
    ...ZONE,
    help: 'where this member is, such as a home or a rack; copies and votes are spread over zones',
  },
  capacity: {
    flag: 'capacity',
    heading: 'Files and S3',
    ...CAPACITY,
    help: "most data of files on this member, or 0 for none; without it the disk's size",
  },
  /** If the option is null, the time is 24 hours, or `replaceAfterMs` if that was changed. */
  repairAfterMs: {
    flag: 'repair-after',
    heading: 'Files and S3',
    ...duration(1000, 365 * 24 * HOUR_MS),
    absent: null,
    help: 'the copies of a member that is out of reach for this long are made again on other members; by default 24h, or the value of replace-after if you have changed that',
  },
  repairBytesPerSecond: {
    flag: 'repair-rate',
    heading: 'Files and S3',
    ...size(64 * KIB, 16 * GIB),
    help: 'bytes of objects a second that this node repairs, moves and scrubs at most',
    default: '32MiB',
  },
  scrubIntervalMs: {
    flag: 'scrub-interval',
    heading: 'Files and S3',
    ...duration(1000, 365 * 24 * HOUR_MS),
    help: 'time between two checks of all copies of objects on this node',
    default: '30d',
  },
  restorePoints: {
    flag: 'restore-points',
    heading: 'Restore points',
    takes: 'EVERY:FOR,...',
    wanted: `${RETENTION_RULE}, or on, or off`,
    read: (given: string) => {
      const isOn = SWITCH.read(given)
      if (isOn !== null) return isOn ? RESTORE_POINTS : 'off'
      return parseRetention(given) && portableRetention(given).replaceAll(' ', '')
    },
    absent: 'off' as string,
    help: 'how often restore points are taken, and for how long they are kept; or off',
    default: RESTORE_POINTS,
  },
  restorePointsShare: {
    flag: 'restore-points-share',
    heading: 'Restore points',
    ...wholeNumber(1, 100),
    help: "percent of the members' capacity that restore points take at most",
    default: '50',
  },
  functions: {
    flag: 'functions',
    heading: 'Apps and HTTPS',
    ...SERVICE_ADDRESS,
    help: "run the deployed functions, and serve them here, or at the node's host and port 7790",
  },
  functionsTrustProxy: {
    flag: 'functions-trust-proxy',
    heading: 'Apps and HTTPS',
    ...list('NET', 'IP addresses or networks', (network) => network || null),
    help: "trust these proxies' X-Forwarded-For and X-Forwarded-Proto in requests to functions",
  },
  /** A function's process takes about 50 MB, and starts in about 0.1 s. */
  functionsIdleMs: {
    flag: 'functions-idle',
    heading: 'Apps and HTTPS',
    ...duration(0, 24 * HOUR_MS),
    help: "stop a function's process after this time without work; 0: never",
    default: '30s',
  },
  functionsUnconfined: {
    flag: 'functions-unconfined',
    heading: 'Apps and HTTPS',
    ...SWITCH,
    help: 'on Bun: run apps of the built-in engine, although they can read and write files and start processes',
  },
  topicFile: {
    flag: 'topic-file',
    heading: 'Topic and settings',
    ...text('FILE'),
    help: 'read the topic from this file',
  },
  /**
   * Lets nodes that share a disk agree on a topic: the first one writes a random topic to the file,
   * and the others read it.
   */
  defaultTopicFile: {
    flag: 'default-topic-file',
    heading: 'Topic and settings',
    ...text('FILE'),
    help: 'used when no topic is given; if FILE is missing, it is made with a random topic',
  },
  /**
   * Off by default: a phrase can be guessed, so a node whose topic is a phrase refuses to start at
   * an address that the internet may reach.
   */
  allowPhrase: {
    flag: 'allow-phrase',
    heading: 'Topic and settings',
    ...SWITCH,
    help: 'accept a phrase as the topic, which can be guessed, even if the internet may reach this node',
  },
  logFormat: {
    flag: 'log',
    heading: 'Output',
    ...choice<LogFormat>('pretty', 'json'),
    help: 'format of the log on stderr',
    default: 'a few sentences on a terminal, else json',
  },
  logLevel: {
    flag: 'log-level',
    heading: 'Output',
    ...choice<LogLevel>('debug', 'info', 'warn', 'error'),
    takes: 'LEVEL',
    help: 'lowest level that is logged: debug, info, warn or error',
    default: 'info',
  },
  /** Opens the interactive raft-p2p shell on the node's terminal. */
  repl: { flag: 'repl', heading: 'This node', ...SWITCH, help: 'open the shell on this terminal' },
} as const satisfies Readonly<Record<string, OptionSpec & Kind<unknown>>>

type Options = typeof OPTIONS
type OptionValues = {
  readonly [Name in keyof Options]:
    | NonNullable<ReturnType<Options[Name]['read']>>
    | Options[Name]['absent']
}

/** All options of a node. Durations are in milliseconds, sizes in bytes. */
export interface NodeOptions extends OptionValues {
  /**
   * The topic or invite (a topic plus a cluster id) as given; parseTopic and deriveTopic take it
   * apart. A secret: never logged.
   */
  readonly topic: string
  /**
   * Flag names without dashes (`listen`, `no-lan`) that were given by flag, environment or file.
   */
  readonly explicit: ReadonlySet<string>
  /** @internal Whether `--listen` names a host. Without one the node also takes IPv6. */
  readonly hasListenHost: boolean
  /** @internal Whether the topic alone admits nothing to a cluster that this node founds. */
  readonly isInviteOnly?: boolean
}

export const SPECS: readonly (readonly [keyof Options, FlagSpec & Kind<unknown>])[] =
  Object.entries(OPTIONS) as [keyof Options, FlagSpec & Kind<unknown>][]

export const JOIN_FLAGS: readonly OptionSpec[] = Object.values(OPTIONS)
const FLAG_NAMES = JOIN_FLAGS.map(({ flag }) => [flag])

/**
 * The length is checked twice, because the pattern counts code points and other files count UTF-16
 * units. Combining marks and joiners are allowed, since many scripts need them within a word.
 */
function isNodeName(name: string): boolean {
  const isPrintable =
    /^[\p{L}\p{N}\p{P}\p{S}](?:(?:[\p{L}\p{M}\p{N}\p{P}\p{S} ]|\u200c|\u200d){0,62}[\p{L}\p{M}\p{N}\p{P}\p{S}])?$/u
  return name.length <= 64 && isPrintable.test(name)
}

// --- gathering: flag over environment over file --------------------------------------------------

/**
 * One option as it was written. `origin` names it in errors: `--expect`, `RAFT_P2P_EXPECT`,
 * `"expect" in FILE`.
 */
interface Given {
  readonly text: string
  readonly origin: string
}

/** The options that were given, by flag name. */
export type GivenOptions = ReadonlyMap<string, Given>

/** The file of `--config FILE`, already parsed. */
export interface ConfigFile {
  readonly path: string
  readonly json: unknown
}

interface OptionSources {
  /**
   * Values by flag name, without dashes. A switch is `true`, and a list may be an array. Undefined
   * and null mean "not given".
   */
  readonly flags: Readonly<Record<string, unknown>>
  readonly env: Readonly<Record<string, string | undefined>>
  readonly file?: ConfigFile | null
}

export function envNameOf(flag: string): string {
  return `RAFT_P2P_${flag.toUpperCase().replaceAll('-', '_')}`
}

/**
 * Merges flags, environment and config file. An empty variable counts as not set: that is how
 * Compose files leave one out. Throws UsageError.
 */
export function gatherOptions(sources: OptionSources): GivenOptions {
  const given = new Map<string, Given>()
  for (const [flag, value] of Object.entries(fileEntries(sources.file ?? null))) {
    const origin = `"${flag}" in ${sources.file?.path}`
    if (!JOIN_FLAGS.some((spec) => spec.flag === flag)) {
      throw new UsageError(`${origin} is not an option of join${suggestion(flag, FLAG_NAMES)}`)
    }
    put(given, flag, value, origin)
  }
  for (const { flag } of JOIN_FLAGS) {
    const name = envNameOf(flag)
    if (sources.env[name]) put(given, flag, sources.env[name], name)
    put(given, flag, sources.flags[flag], `--${flag}`)
  }
  // The Compose file sets this variable for every node. A node with its own state machine cannot
  // run functions, and must start as it did before the file had the variable.
  const hasMachine = given.has('machine') || given.has('machine-exec')
  const { origin, text } = given.get('functions') ?? {}
  if (hasMachine && origin === envNameOf('functions') && text === 'true') given.delete('functions')
  return given
}

/** The options that a program with an embedded node cannot set. */
const COMMAND_LINE_ONLY = [
  'machine',
  'machineExec',
  'machineTimeoutMs',
  'functions',
  'functionsTrustProxy',
  'functionsIdleMs',
  'functionsUnconfined',
  'topicFile',
  'defaultTopicFile',
  'repl',
  'stayLeft',
] as const

export const PROGRAM_SPECS: ReadonlyMap<string, FlagSpec & Kind<unknown>> = new Map(
  SPECS.filter(([name]) => !COMMAND_LINE_ONLY.some((one) => one === name)),
)

/**
 * The options of a program that embeds a node, keyed by option name (`maxVoters`). Each is a parsed
 * value or the text that its flag takes.
 */
export type ProgramOptions = {
  readonly [Name in Exclude<keyof OptionValues, (typeof COMMAND_LINE_ONLY)[number]>]?:
    | OptionValues[Name]
    | (OptionValues[Name] extends boolean ? never : string)
    | undefined
}

/**
 * Like `gatherOptions`, for a program that embeds a node. `options` overrides the environment.
 * Throws UsageError.
 */
export function gatherProgramOptions(
  options: ProgramOptions,
  env: OptionSources['env'],
): GivenOptions {
  const given = new Map(gatherOptions({ flags: {}, env }))
  for (const [name, value] of Object.entries(options)) {
    const spec = PROGRAM_SPECS.get(name)
    if (spec === undefined) {
      const known = [...PROGRAM_SPECS].map(([option, { flag }]) => [option, flag])
      throw new UsageError(`"${name}" is not an option of a node${suggestion(name, known)}`)
    }
    put(given, spec.flag, asFlag(name, spec.flag, value), `"${name}"`)
  }
  return given
}

/** Converts a program's option to the value of its flag: `lan: false` becomes `--no-lan`. */
function asFlag(name: string, flag: string, value: unknown): unknown {
  if (!flag.startsWith('no-') || value === undefined) return printable(flag, value)
  if (typeof value === 'boolean') return !value
  throw new UsageError(`"${name}" takes true or false, not ${JSON.stringify(value)}`)
}

function put(given: Map<string, Given>, flag: string, value: unknown, origin: string): void {
  if (value === undefined || value === null) return
  const isText = (item: unknown): boolean => ['string', 'number', 'boolean'].includes(typeof item)
  const texts = Array.isArray(value) ? value : [value]
  if (!texts.every(isText)) throw new UsageError(`${origin} must be a string, a number or a list`)
  const takes = JOIN_FLAGS.find((spec) => spec.flag === flag)?.takes ?? ''
  // Converted to text, `false` or a list of paths would be mistaken for one file name.
  if (/^(FILE|DIR)$/.test(takes) && (texts.length > 1 || typeof value === 'boolean')) {
    throw new UsageError(`${origin} takes one path`)
  }
  given.set(flag, { text: texts.join(','), origin })
}

function fileEntries(file: ConfigFile | null): Record<string, unknown> {
  if (file === null) return {}
  const parsed = file.json
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed)) {
    throw new UsageError(`--config ${file.path} must hold one JSON object with flag names as keys`)
  }
  const all = parsed as Record<string, unknown>
  const { defaults, ...entries } = all
  if (typeof defaults !== 'object' || defaults === null) return all
  // The file is the output of `--print-config`, in which the user may have changed values.
  if (/^(a phrase|.{7}\.\.\.)$/.test(`${entries.topic}`)) delete entries.topic
  for (const [flag, value] of Object.entries(defaults))
    if (entries[flag] === value) delete entries[flag]
  return entries
}

/**
 * Returns a "did you mean" suffix, or ''. Each item of `known` is the name to suggest, followed by
 * its other spellings.
 */
function suggestion(word: string, known: readonly (readonly string[])[]): string {
  const plain = (name: string): string => name.replaceAll(/[-_]/g, '').toLowerCase()
  const near = known.find((names) => names.some((name) => plain(name) === plain(word)))
  return near === undefined ? '' : `; did you mean "${near[0]}"?`
}

// --- the result ----------------------------------------------------------------------------------

/** What the defaults depend on. */
interface Surroundings {
  readonly topic: string
  /** True for a phrase: parseTopic(topic).isPhrase. */
  readonly isPhrase: boolean
  /** Whether the log goes to a terminal. */
  readonly isTty: boolean
}

/**
 * Parses the given options and fills in the defaults. Throws a UsageError that names the offending
 * flag, variable or config key.
 */
export function resolveOptions(given: GivenOptions, around: Surroundings): NodeOptions {
  const read = Object.fromEntries(
    SPECS.map(([name, spec]) => [name, readOption(spec, given.get(spec.flag))]),
  ) as unknown as OptionValues
  const { founders, bootstrap } = read
  const expect = given.has('expect') ? read.expect : founders.length || read.expect
  const isPrivate = around.isPhrase || bootstrap.length > 0
  const options: NodeOptions = {
    ...read,
    topic: around.topic,
    expect,
    founders: [...new Set(founders)].sort(),
    maxVoters: given.has('max-voters') ? read.maxVoters : Math.max(read.maxVoters, expect),
    dht: given.has('dht') ? read.dht : isPrivate ? 'private' : 'public',
    logFormat: given.has('log') ? read.logFormat : around.isTty ? 'pretty' : 'json',
    explicit: new Set(given.keys()),
    hasListenHost: parseHostPort(given.get('listen')?.text ?? '', null) !== null,
  }
  checkTogether(options, (flag) => given.get(flag)?.origin ?? `--${flag}`)
  return options
}

function readOption(spec: FlagSpec & Kind<unknown>, given: Given | undefined): unknown {
  const value = spec.read(given?.text ?? spec.default ?? '')
  if (given === undefined) return value ?? spec.absent
  if (value !== null) return value
  throw new UsageError(`${given.origin} takes ${spec.wanted}, not ${JSON.stringify(given.text)}`)
}

/** Refuses options that are in range but contradict each other. */
function checkTogether(options: NodeOptions, called: (flag: string) => string): void {
  const { founders, expect, electionMs, heartbeatMs } = options
  if (founders.length > 0 && founders.length !== expect) {
    throw new UsageError(
      `${called('founders')} names ${founders.length} nodes, but ${called('expect')} is ${expect}`,
    )
  }
  if (options.maxVoters < expect) {
    throw new UsageError(
      `${called('max-voters')} ${options.maxVoters} is less than the ${expect} founders, who all vote: raise it, or lower ${called('expect')}`,
    )
  }
  if (electionMs < 3 * heartbeatMs) {
    throw new UsageError(
      `${called('election')} (${electionMs} ms) must be at least three heartbeats of ${heartbeatMs} ms, ` +
        'or one lost packet starts an election',
    )
  }
  if (options.httpPort !== 80 && !options.https)
    throw new UsageError(`${called('http-port')} needs --https`)
  if (options.tlsClientCa !== null && options.tlsCert === null) {
    throw new UsageError('--tls-client-ca needs --tls-cert and --tls-key')
  }
  if ((options.tlsCert === null) !== (options.tlsKey === null)) {
    throw new UsageError('--tls-cert and --tls-key must be given together')
  }
  if (options.bootstrap.length > 0 && options.dht !== 'private') {
    throw new UsageError(
      `${called('bootstrap')} names the nodes of a private DHT, but ${called('dht')} is ${options.dht}: set it to private, or leave out ${called('bootstrap')}`,
    )
  }
}

/** Returns the tick interval of the Raft core for a heartbeat interval. */
export function tickMsFor(heartbeatMs: number): number {
  return Math.min(LIMITS.tickMsMax, Math.max(LIMITS.tickMsMin, heartbeatMs))
}

/**
 * The options that are replicated as cluster-wide settings. Their flags only give the initial
 * values, at founding.
 */
export const REPLICATED_SETTINGS = [
  'expect',
  'maxVoters',
  'replaceAfterMs',
  'admit',
  'heartbeatMs',
  'electionMs',
  'maxStateBytes',
  'historyBytes',
  'repairAfterMs',
  'restorePoints',
  'restorePointsShare',
  'access',
] as const
export type SettingName = (typeof REPLICATED_SETTINGS)[number]
type SeedSettings = Pick<NodeOptions, Exclude<SettingName, 'repairAfterMs' | 'access'>>

/**
 * The default of `--max-state`. If an operator explicitly chooses this same value, the setting
 * `isMaxStateChosen` records that.
 */
export const DEFAULT_MAX_STATE = GIB

export function flagOf(name: SettingName): string {
  return OPTIONS[name].flag
}

/**
 * The settings that a founder writes into the founding entry. From then on every leader uses them
 * instead of its own flags.
 */
export function seedSettings(options: NodeOptions): SeedSettings {
  const settings = REPLICATED_SETTINGS.map((name) => [name, options[name]]).filter(
    ([, value]) => value !== null,
  )
  const isMarked = options.explicit.has('max-state') && options.maxStateBytes === DEFAULT_MAX_STATE
  return { ...Object.fromEntries(settings), ...(isMarked && { isMaxStateChosen: true }) }
}

/** One warning for each given flag that differs from the cluster's settings, which win. */
export function overruledFlags(
  options: NodeOptions,
  settings: Readonly<Record<string, unknown>>,
): Text[] {
  return REPLICATED_SETTINGS.flatMap((name) => {
    const flag = flagOf(name)
    const mine = options[name]
    const theirs = settings[name]
    if (name === 'access' && mine === 'open' && theirs === undefined)
      return [
        advice`--access ${mine} holds only on this node; set it for all: ${onCluster(`config set access=${mine}`)}`,
      ]
    if (!options.explicit.has(flag) || theirs === undefined || theirs === mine) return []
    return [
      advice`--${flag} ${mine} is ignored: the cluster has it at ${theirs}; see: ${onCluster('config')}`,
    ]
  })
}

/**
 * Giving one of these options differs from leaving it out, even with the default value. For
 * example, `--listen 0.0.0.0:7700` turns IPv6 off, and `--max-state 1GiB` ends the automatic limit.
 */
const UNLIKE_THEIR_DEFAULTS: readonly string[] = ['listen', 'max-state', 'log', 'log-level']

/**
 * Returns the output of `--print-config`. Its `defaults` repeats the values that count as not given
 * when `--config` reads it.
 */
export function configFileOf(options: NodeOptions, maskedTopic: string): Record<string, unknown> {
  const shown = printableConfig(options, maskedTopic)
  // `--listen PORT` also listens on IPv6, but `HOST:PORT` does not. So no host is printed unless
  // the user gave one.
  if (options.explicit.has('listen') && !options.hasListenHost)
    shown.listen = `${options.listen.port}`
  const omitted = UNLIKE_THEIR_DEFAULTS.filter((flag) => !options.explicit.has(flag))
  return { ...shown, defaults: Object.fromEntries(omitted.map((flag) => [flag, shown[flag]])) }
}

/** Returns every option by its flag's name, with the topic masked. */
export function printableConfig(
  options: NodeOptions,
  maskedTopic: string,
): Record<string, unknown> {
  const shown = SPECS.map(([name, { flag }]) => [flag, printable(flag, options[name])])
  return { topic: maskedTopic, ...Object.fromEntries(shown) }
}

function printable(flag: string, value: unknown): unknown {
  if (flag.startsWith('no-')) return value === false
  if (Array.isArray(value)) return value.map((one) => printable(flag, one))
  if (typeof value !== 'object' || value === null) return value
  const { host, port } = value as Endpoint
  if (typeof host !== 'string') return value
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}
