/**
 * Restricts what a hint, an address from discovery, may name, depending on its source. Otherwise a
 * stranger on the network could make a node send requests to services that only this machine
 * reaches (SSRF), such as a database on loopback or a cloud's metadata service. These checks look
 * only at the text; a host name is checked again when it is resolved.
 */
import { inNetworks } from './addresses.ts'
import type { Hint } from './discovery.ts'

/** On every machine these addresses mean the machine itself or its own network link. */
const isHere = inNetworks([
  ...['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', 'fe80::/10'],
  // The wildcard, loopback, and IPv4 addresses in their old IPv6 form.
  '::/96',
  // The loopback and link-local IPv4 ranges under the NAT64 prefix.
  ...['64:ff9b::7f00:0/104', '64:ff9b::a9fe:0/112'],
])

/** The private ranges, whose addresses are reused in many networks. */
const isPrivate = inNetworks([
  ...['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16'],
  ...['100.64.0.0/10', 'fc00::/7'],
])

/**
 * Returns whether an IP address is loopback, link-local or the wildcard. It accepts any form,
 * including IPv4 in IPv6.
 */
export function isAddressHere(address: string): boolean {
  return isHere(address.replace(/^\[|\]$/g, '').replace(/%.*$/, ''))
}

/**
 * Returns whether a URL names localhost or a loopback, link-local or wildcard address, or cannot be
 * parsed. `URL` normalizes the decimal, octal and hexadecimal spellings of an address.
 */
export function namesHere(url: string): boolean {
  if (!URL.canParse(url)) return true
  const host = new URL(url).hostname.replace(/\.$/, '')
  return /(^|\.)localhost$/i.test(host) || isAddressHere(host)
}

export function namesPrivate(url: string): boolean {
  return URL.canParse(url) && isPrivate(new URL(url).hostname.replace(/^\[|\]$/g, ''))
}

/**
 * Returns whether all of a node's own URLs are local to this machine, which implies that its peers
 * run here too.
 */
export function isOnlyHere(urls: readonly string[]): boolean {
  return urls.length > 0 && urls.every(namesHere)
}

/**
 * The operator's seeds, and the addresses that their DNS names resolve to, may be any URL. Other
 * hints may have no path, and only those from this machine may name loopback or link-local hosts.
 */
export function mayHint({ source, url, isFromHere }: Hint): boolean {
  if (source === 'seeds' || source === 'dns') return true
  if (!URL.canParse(url) || !/^\/?$/.test(new URL(url).pathname)) return false
  return source === 'local' || isFromHere === true || !namesHere(url)
}
