/**
 * Refuses to run a node whose topic is a phrase (text that a person made up) where the internet may
 * reach it, unless `--allow-phrase` is given: an attacker that guesses the phrase becomes a member.
 * It checks the node's own addresses. It does not know what a router forwards to those addresses.
 */
import { advice, joined, locally, type Text } from '../base/pure/advice.ts'
import { LOOPBACK, urlOf } from '../discovery/addresses.ts'
import { internetHosts } from '../discovery/internet-hosts.ts'
import { type NodeOptions, UsageError } from './config.ts'

/**
 * Throws UsageError if the internet may reach the node and `allowPhrase` is off. Call it only if
 * the topic is a phrase.
 */
export function refuseGuessable(
  options: Pick<NodeOptions, 'listen' | 'advertise' | 'allowPhrase'>,
): void {
  if (options.allowPhrase) return
  const hosts = internetHosts({ host: options.listen.host, advertise: options.advertise })
  if (hosts.length === 0) return
  throw new UsageError(
    joined([
      `This topic is a phrase, which can be guessed, and the internet may reach this node at ${hosts.join(', ')}. `,
      advice`Make a random topic with: ${locally('topic')}, or name another address with --listen. --allow-phrase starts it as it is.`,
    ]),
  )
}

/**
 * Returns why a node whose topic is a phrase must not use hole punching, or null if it may. Hole
 * punching lets in anyone who can reach the DHT, whatever the node's own addresses are.
 */
export function whyPhraseMayNotPunch(
  options: Pick<NodeOptions, 'dht' | 'bootstrap' | 'allowPhrase'>,
): Text | null {
  const advertise = options.bootstrap.map((node) => urlOf(node))
  const isOnInternet =
    options.dht === 'public' || internetHosts({ host: LOOPBACK, advertise }).length > 0
  return isOnInternet && !options.allowPhrase
    ? advice`no hole punching: the topic is a phrase, which can be guessed, and the DHT is on the internet. Make a random topic with: ${locally('topic')}, or give --allow-phrase`
    : null
}
