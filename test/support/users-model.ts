/**
 * What the table of users does, told a second time. It knows users with prefix grants, and no
 * roles.
 */
import {
  CHANGE_OUTCOMES,
  type ChangeOutcome,
  type Principal,
  type UserChange,
} from '../../protocol/users.ts'

interface ModelUser {
  /** The serial of the change that gave it its credentials, or null while it is revoked. */
  readonly generation: number | null
  readonly prefixes: readonly string[]
}

export class UsersModel {
  /** The users after each change, at its serial - 1, with the store's revision at that time. */
  readonly versions: { readonly users: ReadonlyMap<string, ModelUser>; readonly revision: number }[]

  constructor(from?: UsersModel) {
    this.versions = [...(from?.versions ?? [{ users: new Map(), revision: 0 }])]
  }

  get serial(): number {
    return this.versions.length
  }

  allows({ key: name, generation }: Principal, key: string, serial = this.serial): boolean {
    const user = this.versions[serial - 1]?.users.get(name)
    return user?.generation === generation && user.prefixes.some((prefix) => key.startsWith(prefix))
  }

  /** Returns the encoded answer. */
  apply({ action, name, grants = [] }: UserChange, revision: number): Uint8Array {
    const answer = (outcome: ChangeOutcome) => Uint8Array.of(1, CHANGE_OUTCOMES.indexOf(outcome))
    const users = new Map(this.versions.at(-1)?.users)
    if (users.has(name) === (action === 'add'))
      return answer(action === 'add' ? 'user-exists' : 'no-user')
    let { generation, prefixes }: ModelUser = users.get(name) ?? { generation: null, prefixes: [] }
    const named = grants.map(({ key }) => key)
    if (action === 'ungrant' && named.some((one) => !prefixes.includes(one)))
      return answer('not-granted')
    if (action === 'ungrant') prefixes = prefixes.filter((one) => !named.includes(one))
    if (action === 'add' || action === 'grant') prefixes = [...prefixes, ...named]
    if (action === 'add' || action === 'credentials') generation = this.serial + 1
    users.set(name, { generation: action === 'revoke' ? null : generation, prefixes })
    if (action === 'remove') users.delete(name)
    this.versions.push({ users, revision })
    return answer('done')
  }
}
