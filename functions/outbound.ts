/**
 * What a function may connect to, on both engines: the internet and the LAN, but neither its own
 * machine, whose services trust local callers, nor a cloud's metadata service. workerd enforces it
 * by its configuration (workerd/config/), and the built-in engine by built-in/outbound-guard.ts.
 */
import { readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { networkInterfaces } from 'node:os'
import { inNetworks, isLoopback } from '../discovery/addresses.ts'
import { hyperdrivesOf } from './bindings/hyperdrive.ts'
import type { FunctionRecord } from './store/record.ts'

/** A connection to an unspecified address, such as 0.0.0.0, leads to loopback too. */
const LOCAL = ['127.0.0.0/8', '::1/128', '0.0.0.0/8', '::/128']
/** Clouds serve a machine's credentials at these addresses. Most use a link-local one. */
const METADATA = {
  'link-local IPv4': '169.254.0.0/16',
  'link-local IPv6': 'fe80::/10',
  AWS: 'fd00:ec2::/32',
  Google: 'fd20:ce::254/128',
  Azure: '168.63.129.16/32',
  Oracle: 'fd00:c1::a9fe:a9fe/128',
  'Oracle Classic': '192.0.0.192/32',
  Alibaba: '100.100.100.200/32',
  Akamai: 'fd00:a9fe:a9fe::1/128',
  Scaleway: 'fd00:42::42/128',
}

/** Returns the networks that are out of reach. `own` lists the addresses of this machine. */
export function deniedNetworks(own = ownAddresses()): string[] {
  return [...new Set([...LOCAL, ...Object.values(METADATA), ...own.map(networkOfOne)])]
}

/**
 * Returns the exceptions, each as `HOST:PORT`: those of `functions allow`, and the databases on
 * this machine. The operator who has set a connection string has thereby allowed its address.
 */
export function allowedAddresses(
  version: Pick<FunctionRecord, 'allowed'> & Parameters<typeof hyperdrivesOf>[0],
): string[] {
  const databases = Object.values(hyperdrivesOf(version))
    .filter(
      ({ host }) =>
        host === 'localhost' ||
        (isIP(host) !== 0 && isLoopback(host)) ||
        ownAddresses().includes(host),
    )
    .map(({ host, port }) => `${host.includes(':') ? `[${host}]` : host}:${port}`)
  return [...new Set([...(version.allowed ?? []), ...databases])]
}

/** The results of `deniedNetworks` and `allowedAddresses`. */
export type Outbound = Readonly<Record<'denied' | 'allowed', readonly string[]>>

/** Returns a test of whether a function may connect to an IP address and port. */
export function reachOf({ denied, allowed }: Outbound): (address: string, port: number) => boolean {
  const isDenied = inNetworks(denied)
  const exceptions = allowed.map((one) => {
    const [, host = '', port] = /^\[?(.+?)\]?:(\d+)$/.exec(one) ?? []
    const addresses = host === 'localhost' ? ['127.0.0.1', '::1'] : [host]
    return { port: Number(port), has: inNetworks(addresses.map(networkOfOne)) }
  })
  return (scoped, port) => {
    const address = scoped.replace(/%.*/, '')
    return !isDenied(address) || exceptions.some((one) => one.port === port && one.has(address))
  }
}

function networkOfOne(address: string): string {
  return `${address}/${address.includes(':') ? 128 : 32}`
}

/**
 * Returns this machine's addresses. `networkInterfaces` omits an interface that is down or has no
 * link, such as an idle `docker0`. Linux answers on its addresses all the same, and lists them in
 * /proc.
 */
export function ownAddresses(read = textOf): string[] {
  const running = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? [])
  const leaves = read('/proc/net/fib_trie').split('-- ')
  const digits = read('/proc/net/if_inet6').match(/^[\da-f]{32}/gm) ?? []
  return [
    ...running.map(({ address }) => address),
    ...leaves.flatMap((leaf) => (leaf.includes('/32 host LOCAL') ? leaf.split('\n', 1) : [])),
    ...digits.map((address) => address.replace(/.{4}(?!$)/g, '$&:')),
  ]
}

/** Returns '' for a file that cannot be read. */
function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}
