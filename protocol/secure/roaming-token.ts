/**
 * A roaming token is a named user's token that also finds its cluster, and opens an encrypted link
 * to it without the topic:
 *
 *   user.SECRET.NAME.LOCATOR
 *
 * The parts are in base64url. The cluster stores the hash of the whole text, so nobody can make an
 * ordinary token roam.
 *
 * The token does not depend on the cluster's secret, so it outlasts
 * `token rotate`, also with `--revoke`. A link opens in three steps, and can never become a peer's
 * link:
 *
 * 1. After the Noise handshake, the client names its user.
 * 2. Both ends run the topic proof with a key that is derived from the token's hash. So a stranger
 *    that announces the discovery key never gets the token.
 * 3. The client's hello has the token itself. The hash alone must not be enough, because it is also
 *    in snapshots.
 *
 * Any other token opens such a link too, to an address that its holder has named. It does not say
 * who its user is, so in step 1 the client sends an alias that is derived from the token.
 */
import { createHmac, hash } from 'node:crypto'

/** What discovery needs to know of a topic. */
export interface Locator {
  readonly discoveryKey: Uint8Array
  readonly isPhrase: boolean
}

export interface RoamingToken extends Locator {
  readonly token: string
  readonly name: string
  /** The key that both ends of a link prove in place of the topic's. */
  readonly capability: Uint8Array
}

/** What a client needs to open a link with a token. `name` is sent in step 1. */
export type LinkToken = Pick<RoamingToken, 'token' | 'name' | 'capability'>

/** No user's name begins with this. */
export const ALIAS_PREFIX = '\0'
export const NO_SUCH_TOKEN =
  'this token is not valid here: it is mistyped, from another cluster, or was rotated or revoked'
export const NO_SUCH_USER =
  'this token belongs to no user: it is mistyped, from another cluster, or was revoked or replaced, or its user was removed'
const FORM = /^user\.[\w-]{43}\.([\w-]+)\.([\w-]{44})$/

/** Returns the part of a roaming token that follows the secret. */
export function roamingSuffix(name: string, { discoveryKey, isPhrase }: Locator): string {
  const locator = Buffer.concat([discoveryKey, Uint8Array.of(Number(isPhrase))])
  return `.${Buffer.from(name).toString('base64url')}.${locator.toString('base64url')}`
}

/** Returns null for any other token. */
export function roamingTokenOf(given: string | null | undefined): RoamingToken | null {
  const [token, name = '', text = ''] = FORM.exec(given ?? '') ?? []
  if (token === undefined) return null
  const locator = Buffer.from(text, 'base64url')
  return {
    token,
    name: Buffer.from(name, 'base64url').toString(),
    capability: capabilityOfUser(hash('sha256', token)),
    discoveryKey: locator.subarray(0, -1),
    isPhrase: locator.at(-1) === 1,
  }
}

export function capabilityOfUser(tokenHash: string): Uint8Array {
  return createHmac('sha256', tokenHash).update('raft-p2p/v1/user-link').digest()
}

export function aliasOf(tokenHash: string): string {
  return ALIAS_PREFIX + createHmac('sha256', tokenHash).update('raft-p2p/v1/alias').digest('hex')
}

export function linkTokenOf(token: string): LinkToken {
  const tokenHash = hash('sha256', token)
  return { token, name: aliasOf(tokenHash), capability: capabilityOfUser(tokenHash) }
}
