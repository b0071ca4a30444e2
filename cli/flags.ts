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
  'token TOKEN': 'client token, for --connect without a topic (or RAFT_P2P_TOKEN)',
  'tls-ca FILE': "certificates to trust, PEM: an authority's or a node's own (or RAFT_P2P_TLS_CA)",
}
export const CLIENT: Flags = {
  ...CLUSTER,
  'context NAME': 'a cluster that `context add` has saved (or RAFT_P2P_CONTEXT)',
  ...TIMEOUT,
  ...COMMON,
}
export const YES: Flags = { yes: 'do not ask for confirmation' }

export function flagsOf(specs: readonly FlagSpec[]): Flags {
  return Object.fromEntries(
    specs.map(({ flag, takes, help, default: usual }) => [
      takes === null ? flag : `${flag} ${takes}`,
      usual === undefined ? help : `${help} (default: ${usual})`,
    ]),
  )
}
