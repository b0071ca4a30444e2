/**
 * Decides whether a node whose `--listen` names no host takes IPv6 besides IPv4. An IPv6 address is
 * often public where the IPv4 one is behind NAT, so IPv6 is opened by default only if every caller
 * must present a secret.
 */

import type { Socket } from 'node:net'
import { advice, locally, plainFields, type Text } from '../../base/pure/advice.ts'
import { ownAddresses, reachableHosts } from '../../discovery/addresses.ts'
import { isInternal } from '../../discovery/internet-hosts.ts'
import { type NodeOptions, S3_PORT } from '../../options/config.ts'
import type { Log } from '../../options/log.ts'
import { parseTopic } from '../../options/topic.ts'
import type { Gateway } from '../gateway/gateway.ts'

/** Opens `port` for IPv6 if that is safe, and returns the host that describes the listener. */
export async function addIPv6(
  gateway: Gateway,
  options: NodeOptions,
  port: number,
  log: Log,
): Promise<string> {
  const hasOnlyIPv6 = reachableHosts('::')[0]?.includes(':')
  const warn = (text: Text): void => {
    const detail = advice`This machine has only IPv6, but ${text}`
    if (hasOnlyIPv6) log('warn', 'discovery.warning', plainFields({ code: 'ipv4-only', detail }))
  }
  for (const [flag, usualPort] of [
    ['s3', S3_PORT],
    ['functions', 7790],
  ] as const) {
    const given = options[flag]
    const own = given === true ? { host: options.listen.host, port: usualPort } : given
    if (own && own.host === '0.0.0.0')
      warn(
        `--${flag} listens on IPv4. To open it to every machine that reaches this one: --${flag} '[::]:${own.port}'`,
      )
  }
  if (options.listen.host !== '0.0.0.0') return options.listen.host
  const { isPhrase } = parseTopic(options.topic)
  // A topic that is a phrase can be guessed. So with one, an IPv6 connection is admitted only if
  // both of its addresses are internal. Each connection is checked, because the machine may get a
  // public address later.
  const admits = ({ localAddress = '', remoteAddress = '' }: Socket): boolean =>
    !isPhrase ||
    localAddress.includes('.') ||
    [localAddress, remoteAddress].every((one) => isInternal(one.replace(/%.*/, '')))
  const reason =
    whyNot(options, port, isPhrase) ??
    (await gateway.listenOnIPv6(port, admits).then(
      () => null,
      (error: Error) => `IPv6 has failed: ${error.message}`,
    ))
  if (reason === null) return '::'
  warn(advice`the node listens on IPv4, because ${reason}`)
  return options.listen.host
}

function whyNot(options: NodeOptions, port: number, isPhrase: boolean): Text | null {
  const both = `For both: --listen '[::]:${port}'`
  if (isPhrase && ownAddresses().some((one) => one.family === 6 && !isInternal(one.address)))
    return advice`its topic is a phrase, which can be guessed, and the internet may reach its IPv6 address. Make a random topic with: ${locally('topic')}`
  if (options.hasListenHost) return `--listen names 0.0.0.0. ${both}`
  // With `--network-user`, IPv6 stays closed. A rule such as ::/0 would begin to admit callers. And
  // a caller that an IPv4 rule admits would be refused, if it knows the node by a name with both
  // kinds of address.
  if (options.networkUsers.length > 0)
    return `--network-user admits callers without a token. ${both}`
  return null
}
