/**
 * The S3 keys of named users. SigV4 needs the secret itself, and the state holds only hashes. So
 * the secret is derived from the topic and the hashes of the user's credentials: a backup alone
 * does not reveal it, nor does the topic, and it ends with the user's token. That of an
 * administrator also ends with the cluster's secret, because a former member could derive it. A
 * user may bring a secret of its own instead.
 */

import { createHmac } from 'node:crypto'
import querystring from 'node:querystring'
import { User } from '../../node/gateway/requests/users/user-service.ts'
import type { ClientAccess } from '../../node/members/member-secret.ts'
import type { Account, Service } from '../../node/service.ts'
import { FUNCTION_USER_PREFIX, loopbackKeysOf } from '../../protocol/host-ports.ts'
import { BY_NAME } from '../../protocol/users.ts'
import { ANONYMOUS, type Caller } from '../host.ts'

/** A request may name any user, also one that does not exist. */
const LOOPBACK_KEYS_MAX = 1024

type Node = Service & { readonly clientAccess: ClientAccess }

export interface AccessKey {
  readonly secret: string
  readonly caller: Caller
}

export function callerOf(user: User): Caller {
  return {
    name: user.name,
    rights: () => user.objectRights ?? ANONYMOUS.rights(),
    isAdmin: () => user.rank === 'root',
    enclose: (operation) => user.enclose(operation),
  }
}

export class AccessKeys {
  readonly #service: Node
  readonly #topicKey: Uint8Array
  /** A change of a user replaces its Account object. `salt` is what else its secret depends on. */
  readonly #known = new WeakMap<Account, AccessKey & { readonly salt: string | null }>()
  /** These never become stale, because their callers look the user up by name at each use. */
  readonly #onLoopback = new Map<string, AccessKey>()

  constructor(service: Node, topicKey: Uint8Array) {
    this.#service = service
    this.#topicKey = topicKey
  }

  /**
   * An access key is the percent-encoded name of its user. Returns null unless that user has a
   * token or a password.
   */
  find(accessKey: string): AccessKey | null {
    const account = this.#service.users?.()?.find('user', querystring.unescape(accessKey))
    if (account?.state !== 'active' || (account.tokenHash ?? account.passwordHash) === null)
      return null
    const { name, generation, tokenHash, passwordHash } = account
    const known = this.#known.get(account)
    const caller = known?.caller ?? callerOf(new User(this.#service, name, generation))
    const salt = caller.isAdmin?.() ? this.#service.clientAccess.present.secret : null
    if (known?.salt === salt) return known
    const secret =
      account.s3Secret ??
      createHmac('sha256', this.#topicKey)
        .update(JSON.stringify([name, tokenHash, passwordHash]) + (salt ?? ''))
        .digest('hex')
        .slice(0, 40)
    const key = { secret, caller, salt }
    this.#known.set(account, key)
    return key
  }

  /** Also accepts the keys that `loopbackKeysOf` derives from this secret for a function's user. */
  findOnLoopback(accessKey: string, bucketSecret: string): AccessKey | null {
    const id = `${bucketSecret} ${accessKey}`
    const known = this.#onLoopback.get(id)
    if (known !== undefined) return known
    const [user = ''] = accessKey.split('@')
    const keys = loopbackKeysOf(user, bucketSecret)
    if (keys.accessKey !== accessKey || !user.startsWith(FUNCTION_USER_PREFIX))
      return this.find(accessKey)
    const key = { secret: keys.secretKey, caller: callerOf(new User(this.#service, user, BY_NAME)) }
    if (this.#onLoopback.size >= LOOPBACK_KEYS_MAX) this.#onLoopback.clear()
    this.#onLoopback.set(id, key)
    return key
  }
}
