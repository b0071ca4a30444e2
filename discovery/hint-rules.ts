/**
 * What a hint may name, by where it comes from. Otherwise a stranger on the network could make a node send requests to services that only
 * this machine reaches, such as a database on loopback or the metadata service of a cloud. Judges by the text; a name is judged
 * again when it is resolved.
 */
import { inNetworks } from './addresses.ts'
import type { Hint } from './discovery.ts'

/** On every machine these addresses mean the machine itself or its own network link. */
const isHere = inNetworks([
  ...['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', 'fe80::/10'],
  // The wildcard, loopback, and IPv4 addresses in their old IPv6 form.
  '::/96',
  // The same IPv4 addresses behind a translator.
  ...['64:ff9b::7f00:0/104', '64:ff9b::a9fe:0/112'],
])

/** Many networks have the same of these addresses. */
const isPrivate = inNetworks([
  ...['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16'],
  ...['100.64.0.0/10', 'fc00::/7'],
])

/** An IP address in any form, IPv4 in IPv6 included. */
export function isAddressHere(address: string): boolean {
  return isHere(address.replace(/^\[|\]$/g, '').replace(/%.*$/, ''))
}

/** `URL` has already turned decimal, octal and hexadecimal spellings of an address into the usual one. */
export function namesHere(url: string): boolean {
  if (!URL.canParse(url)) return true
  const host = new URL(url).hostname.replace(/\.$/, '')
  return /(^|\.)localhost$/i.test(host) || isAddressHere(host)
}

export function namesPrivate(url: string): boolean {
  return URL.canParse(url) && isPrivate(new URL(url).hostname.replace(/^\[|\]$/g, ''))
}

/** All of a node's own addresses mean this machine, so that its peers are on this machine too. */
export function isOnlyHere(urls: readonly string[]): boolean {
  return urls.length > 0 && urls.every(namesHere)
}

/** The operator may name any address. Every other source may name only a host and a port. */
export function mayHint({ source, url, isFromHere }: Hint): boolean {
  if (source === 'seeds' || source === 'dns') return true
  if (!URL.canParse(url) || !/^\/?$/.test(new URL(url).pathname)) return false
  return source === 'local' || isFromHere === true || !namesHere(url)
}
