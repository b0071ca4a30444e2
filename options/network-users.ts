/** The value of `--network-user`: networks whose callers count as a named user without any credentials. */
import { BlockList, isIP } from 'node:net'
import { isName } from '../protocol/users.ts'

export interface NetworkUser {
  readonly name: string
  readonly includes: (address: string) => boolean
}

/** Parses `ADDRESS/BITS=NAME` or `ADDRESS=NAME`. Returns null for any other text. */
export function parseNetworkUser(text: string): NetworkUser | null {
  const [, network = '', bits, name] = /^([\da-f.:]+)(?:\/(\d{1,3}))?=(.+)$/i.exec(text) ?? []
  const bitsMax = isIP(network) === 4 ? 32 : 128
  if (isIP(network) === 0 || Number(bits) > bitsMax || !isName(name)) return null
  const list = new BlockList()
  list.addSubnet(network, Number(bits ?? bitsMax), familyOf(network))
  const includes = (given: string): boolean => {
    const address = given.replace(/^::ffff:(?=\d+\.)|%.*$/gi, '')
    return isIP(address) === isIP(network) && list.check(address, familyOf(address))
  }
  return { name, includes }
}

function familyOf(address: string): 'ipv4' | 'ipv6' {
  return isIP(address) === 4 ? 'ipv4' : 'ipv6'
}
