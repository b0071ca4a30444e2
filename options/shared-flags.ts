/** The flags of `start` with which an added machine finds a node, and serves what that serves. */
import { type NodeOptions, printableConfig } from './config.ts'

/** All other flags describe one machine, or are replicated. */
const SHARED = ['dht', 'bootstrap', 'no-lan', 'no-punch', 'allow-phrase', 'machine', 'machine-exec']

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
    ...(['s3', 'functions'] as const).flatMap((flag) => (options[flag] ? [] : `--${flag}=false`)),
  ]
}
