/**
 * The flags that a new machine passes to `start`, so that it finds this node and offers the same
 * services.
 */
import { isWildcard, LOOPBACK } from '../discovery/addresses.ts'
import { type NodeOptions, printableConfig } from './config.ts'

/** The flags that the new machine must copy. All others describe one machine, or are replicated. */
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

/** Returns the flags as words, not quoted for a shell. `url` is this node's own address. */
export function sharedFlags(options: NodeOptions, url: string): string[] {
  const values = printableConfig(options, '')
  // Without the public DHT, this node's own address is added as a peer: on a network that drops
  // multicast, there is no other way to find it.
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
 * Returns the flag of `--s3` or `--functions` for the new machine, which must not open a port that
 * the operator has restricted here. The new machine has neither this one's address nor its
 * certificate, so in that case it serves on loopback, or not at all.
 */
function portFlag(flag: 's3' | 'functions', options: NodeOptions): string[] {
  const given = options[flag]
  if (!given || (flag === 's3' && options.tlsCert !== null)) return [`--${flag}=false`]
  if (given === true) return []
  const { host } = given
  const own = isWildcard(host) ? host.replace('::', '[::]') : LOOPBACK
  return [`--${flag}=${own}:${given.port}`]
}
