/** The flags that several groups of commands share. */
import type { FlagSpec } from '../options/config.ts'

/**
 * Help texts, keyed by flag name and placeholder, as in `timeout D`. D is a duration, BYTES a size,
 * N a whole number.
 */
export type Flags = Readonly<Record<string, string>>

export const COMMON: Flags = {
  json: 'print one JSON value',
  'log-level LEVEL': 'debug shows the stack trace of a failure (default: info)',
}
export const TOPIC: Flags = {
  'topic T': 'topic of the cluster (or RAFT_P2P_TOPIC)',
  'topic-file FILE': 'read the topic from this file (or RAFT_P2P_TOPIC_FILE)',
  'config FILE': "use the cluster that join's config file names (or RAFT_P2P_CONFIG)",
}
export const DATA: Flags = {
  'data DIR': 'data directory of a node on this machine (or RAFT_P2P_DATA)',
}
export const TIMEOUT: Flags = { 'timeout D': 'give up after this time (default: 10s)' }
/**
 * The flags that select a cluster. `raft-p2p context add` can save them under a name, all but
 * `--config`.
 */
export const CLUSTER: Flags = {
  'connect URL,...': 'ws:// or wss:// addresses of nodes (or RAFT_P2P_CONNECT)',
  ...TOPIC,
  'bootstrap HOST:PORT,...': "the topic's private DHT, as for join (or RAFT_P2P_BOOTSTRAP)",
  ...DATA,
  'token TOKEN': 'a roaming token, or any token for --connect (or RAFT_P2P_TOKEN)',
  'tls-ca FILE': "certificates to trust, PEM: an authority's or a node's own (or RAFT_P2P_TLS_CA)",
}
export const CLIENT: Flags = {
  ...CLUSTER,
  'context NAME': 'a cluster that `context add` has saved (or RAFT_P2P_CONTEXT)',
  ...TIMEOUT,
  ...COMMON,
}
export const YES: Flags = { yes: 'do not ask for confirmation' }
export const DRY_RUN: Flags = { 'dry-run': 'print what would change, and change nothing' }
/** The flags of a command that cannot be undone. `mayProceed` of output/confirm.ts reads them. */
export const DESTRUCTIVE: Flags = { ...DRY_RUN, ...YES }

export function flagsOf(specs: readonly FlagSpec[]): Flags {
  return Object.fromEntries(
    specs.map(({ flag, takes, help, default: usual }) => [
      takes === null ? flag : `${flag} ${takes}`,
      usual === undefined ? help : `${help} (default: ${usual})`,
    ]),
  )
}

/** Returns `timeout` for `timeout D`. */
export function flagName(flag: string): string {
  return flag.replace(/ .*/, '')
}

/**
 * Returns the placeholder that one of these commands declares for a word such as `--timeout`. It is
 * empty for a switch, and undefined if the word is none of their flags.
 */
export function placeholderOf(
  word: string,
  commands: readonly { readonly flags: Flags }[],
): string | undefined {
  const all = commands.flatMap(({ flags }) => Object.keys(flags))
  return all.find((flag) => `--${flagName(flag)}` === word)?.replace(/^\S+ ?/, '')
}

/** Returns a command's flags under their headings. Those without one come last, as `Options`. */
export function flagSections(command: {
  readonly flags: Flags
  readonly flagHeadings?: Readonly<Record<string, readonly string[]>>
}): [heading: string, flags: [flag: string, help: string][]][] {
  const { flags, flagHeadings = {} } = command
  const headings = Object.keys(flagHeadings)
  const headingOf = (flag: string): string =>
    headings.find((one) => flagHeadings[one]?.includes(flagName(flag))) ?? 'Options'
  return [...headings, 'Options'].map((heading) => [
    heading,
    Object.entries(flags).filter(([flag]) => headingOf(flag) === heading),
  ])
}
