/** The flags of `start` with which an added machine finds a node, and serves what that serves. */
import { isWildcard, LOOPBACK } from '../discovery/addresses.ts'
import { type NodeOptions, printableConfig } from './config.ts'

/** All other flags describe one machine, or are replicated. */
const SHARED = [
  'dht',
  'bootstrap',
  'no-lan',
  'no-punch',
  'allow-phrase',
  'require-token',
  'machine',
  'machine-exec',
]

/** `url` is the node's own address. The words are not quoted. */
export function sharedFlags(options: NodeOptions, url: string): string[] {
  const values = printableConfig(options, '')
  // Without the public DHT, a network that drops multicast leaves no other way to find this node.
  const peers = new Set([...options.peers, ...(options.dht === 'public' ? [] : [url])])
  return [
    ...SHARED.filter((flag) => options.explicit.has(flag) && values[flag]).map((flag) =>
      values[flag] === true ? `--${flag}` : `--${flag}=${values[flag]}`,
    ),
    ...(peers.size > 0 ? [`--peer=${[...peers]}`] : []),
    ...(['s3', 'functions'] as const).flatMap((flag) => portFlag(flag, options)),
  ]
}

/**
 * The added machine must not open a port that the operator has restricted here. It has neither this
 * machine's address nor its certificate, so it then serves on loopback, or not at all.
 */
function portFlag(flag: 's3' | 'functions', options: NodeOptions): string[] {
  const given = options[flag]
  if (!given || (flag === 's3' && options.tlsCert !== null)) return [`--${flag}=false`]
  if (given === true) return []
  const { host } = given
  const own = isWildcard(host) ? host.replace('::', '[::]') : LOOPBACK
  return [`--${flag}=${own}:${given.port}`]
}
