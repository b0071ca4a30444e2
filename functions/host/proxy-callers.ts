/** Decides whether the user behind `raft-p2p proxy` may call an app. */

import type { Client } from '../../client/client.ts'
import { callerPrefixOf } from '../../protocol/access-setting.ts'
import { domainMark } from '../../protocol/host-ports.ts'
import type { UserInfo } from '../../protocol/users.ts'
import { usersOf } from '../workerd/account.ts'
import { lacksLeader } from './majority.ts'

/** A change of grants takes effect after at most this long. */
const FRESH_MS = 1000

export class ProxyCallers {
  readonly #admin: () => Client
  #users: Promise<ReadonlyMap<string, UserInfo>> | null = null

  constructor(admin: () => Client) {
    this.#admin = admin
  }

  /**
   * `mark` is a short hash (`domainMark`) of the user's name. Without a majority the grants apply
   * as last known.
   */
  async mayCall(mark: string, app: string): Promise<boolean> {
    this.#users ??= usersOf(this.#admin())
      .catch((error) =>
        lacksLeader(error) ? usersOf(this.#admin(), { stale: true }) : Promise.reject(error),
      )
      .then((users) => new Map(users.map((one) => [domainMark(one.name), one])))
      .finally(() => setTimeout(() => this.#forget(), FRESH_MS).unref())
    const key = callerPrefixOf(app)
    const { grants = [] } = (await this.#users).get(mark) ?? {}
    return grants.some(({ access, keys }) => {
      if (access === 'write') return false
      if (typeof keys === 'string') return key.startsWith(keys)
      return 'from' in keys && keys.from <= key && (keys.to === null || key < keys.to)
    })
  }

  #forget(): void {
    this.#users = null
  }
}
