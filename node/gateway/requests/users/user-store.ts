/**
 * Reads and changes users and roles for every front end, and reports each change with who made it.
 * The front end must have required the admin role.
 */

import { advice, onCluster, type Text } from '../../../../base/pure/advice.ts'
import type { Consistency, ErrorCode } from '../../../../protocol/protocol.ts'
import type { Locator } from '../../../../protocol/secure/roaming-token.ts'
import {
  CHANGE_OUTCOMES,
  type ChangeOutcome,
  decodeUserChange,
  encodeUserChange,
  GRANT_KEY_BYTES_MAX,
  GRANTS_MAX,
  isName,
  NAME_CHARS_MAX,
  type UserChange,
} from '../../../../protocol/users.ts'
import type { Account, Service, UserDirectory } from '../../../service.ts'
import type { Call } from '../call.ts'
import { errorBody, invalidField, Refusal, refuse } from '../refusal.ts'
import { Passwords } from './secrets.ts'
import { PERMISSION_DENIED } from './user-service.ts'

export type ChangeRefusal = Exclude<ChangeOutcome, 'done'>

const REFUSALS: Readonly<Record<ChangeRefusal, readonly [code: ErrorCode, message: Text]>> = {
  'user-exists': ['bad-request', 'a user of this name exists already'],
  'role-exists': ['bad-request', 'a role of this name exists already'],
  'no-user': [
    'not-found',
    advice`there is no user of this name; \`${onCluster('user list')}\` shows all`,
  ],
  'no-role': ['not-found', 'there is no such role'],
  'not-granted': [
    'not-found',
    advice`a grant must be named as it was given, but there is none of these keys; \`${onCluster('user show')}\` lists the grants`,
  ],
  'role-not-granted': ['not-found', 'the user does not have this role'],
  'too-many': [
    'too-large',
    'the limit is 1,024 grants, 64 roles and 256 KiB for one user or role, and 8 MiB for all',
  ],
}

interface UserStoreParts {
  readonly service: Service
  readonly write: (call: Call, operation: Uint8Array) => Promise<Uint8Array>
  /**
   * Resolves when this node has applied every write that was acknowledged before. A stale read does
   * not wait for that.
   */
  readonly catchUp: (call: Call, consistency: Consistency) => Promise<unknown>
}

export class UserStore {
  readonly passwords = new Passwords()
  /** Called for each change that was made or, with `isCertain` false, may have been made. */
  onChange = (_call: Call, _change: UserChange, _isCertain: boolean): void => {}
  /**
   * What a client needs to find the cluster. Roaming tokens contain it
   * (protocol/secure/roaming-token.ts).
   */
  locator: Locator | undefined
  readonly #parts: UserStoreParts

  constructor(parts: UserStoreParts) {
    this.#parts = parts
  }

  /** Returns the users and roles, by default with every change that was acknowledged before. */
  async read(call: Call, consistency: Consistency = 'linearizable'): Promise<UserDirectory> {
    await this.#parts.catchUp(call, consistency)
    if (call.user?.rank === null) throw new Refusal(PERMISSION_DENIED)
    const users = this.#parts.service.users?.()
    if (!users)
      throw refuse(
        'unsupported',
        'users need the key-value store, but this cluster runs another state machine',
      )
    return users
  }

  async find(call: Call, of: Account['of'], name: string): Promise<Account> {
    const account = (await this.read(call)).find(of, name)
    if (account === null) throw refusalFor(`no-${of}`, name)
    return account
  }

  async change(call: Call, change: UserChange): Promise<void> {
    if (!isName(change.name))
      throw invalidField(
        'name',
        `1 to ${NAME_CHARS_MAX} characters without control characters`,
        change.name,
      )
    const operation = encodeUserChange(change)
    if (decodeUserChange(operation) === null) {
      throw refuse(
        'bad-request',
        `a change may have at most ${GRANTS_MAX} grants, keys of ${GRANT_KEY_BYTES_MAX} bytes and role names of ${NAME_CHARS_MAX} characters`,
      )
    }
    await this.read(call)
    const [, code = 0] = await this.#parts.write(call, operation).catch((error: unknown) => {
      if (error instanceof Refusal && error.body.maybeApplied) this.onChange(call, change, false)
      throw error
    })
    const outcome = CHANGE_OUTCOMES[code] as ChangeOutcome
    if (outcome !== 'done') throw refusalFor(outcome, change.name)
    this.onChange(call, change, true)
  }
}

function refusalFor(outcome: ChangeRefusal, name: string): Refusal {
  const [code, message] = REFUSALS[outcome]
  return new Refusal(errorBody(code, advice`${JSON.stringify(name)}: ${message}`), {
    change: outcome,
  })
}
