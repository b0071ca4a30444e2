/**
 * The value of `--network-user`: networks whose callers count as a named user without any
 * credentials.
 */
import { isName } from '../protocol/users.ts'

export interface NetworkUser {
  readonly name: string
  readonly network: string
  readonly bits: number
  readonly family: 'ipv4' | 'ipv6'
}

const IPV4 = /^(\.(25[0-5]|(2[0-4]|1\d|[1-9])?\d)){4}$/

/**
 * Parses `ADDRESS/BITS=NAME` or `ADDRESS=NAME`. Returns null for any other text. The simulator's
 * page imports this, so it cannot use node:net.
 */
export function parseNetworkUser(text: string): NetworkUser | null {
  const [, network = '', given, name] =
    /^([\d.]+|[\da-f:]+)(?:\/(\d{1,3}))?=(.+)$/i.exec(text) ?? []
  const family = IPV4.test(`.${network}`) ? 'ipv4' : URL.canParse(`http://[${network}]`) && 'ipv6'
  const bitsMax = family === 'ipv4' ? 32 : 128
  const bits = Number(given ?? bitsMax)
  return family && bits <= bitsMax && isName(name) ? { name, network, bits, family } : null
}
