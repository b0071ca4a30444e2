/**
 * What a function on workerd may connect to: the internet and the LAN, but not its own machine,
 * whose node trusts local callers.
 */
import { readFileSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { outboundTls } from './authorities.ts'
import type { Struct } from './capnp.ts'

const LOCAL = ['local', '0.0.0.0/8']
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

/** `own` lists the addresses of this machine. */
export function outboundNetwork(own = ownAddresses()): Struct {
  const hosts = own.map((address) => `${address}/${address.includes(':') ? 128 : 32}`)
  return {
    allow: ['network'],
    deny: [...LOCAL, ...Object.values(METADATA), ...new Set(hosts)],
    tlsOptions: outboundTls(),
  }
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
