/**
 * Named users that write, read and watch at any node, while an administrator revokes and readmits
 * them and leaders come and go. Once a change of users is acknowledged, no request may be judged by
 * an older table, and no watch may tell a write that follows its user's revocation.
 */
import { Refusal } from '../../../node/gateway/requests/refusal.ts'
import type { Store } from '../../../node/gateway/requests/store.ts'
import { isDenial, User } from '../../../node/gateway/requests/users/user-service.ts'
import type { Service } from '../../../node/service.ts'
import type { SimProcess } from '../../../node/testing/sim-machine.ts'
import type { Principal, UserChange } from '../../../protocol/users.ts'
import { latin1 } from '../../support/etcd-requests.ts'
import { wrong } from '../failure.ts'
import type { EtcdWorld } from './etcd-callers.ts'

interface Front {
  readonly process: SimProcess
  readonly service: Service
  readonly store: Store
}

const NAME = 'billing'
/** No other client has these keys. Each is the prefix of a grant too. */
const KEYS = ['^a', '^b']
const ACTIONS = [
  'credentials',
  'credentials',
  'revoke',
  'revoke',
  'grant',
  'ungrant',
  'remove',
] as const

export class UserCallers {
  readonly #world: EtcdWorld
  /**
   * The newest table that any answer to the administrator has implied, and the term of that answer.
   */
  #told = { serial: 1, term: 0 }

  constructor(world: EtcdWorld) {
    this.#world = world
  }

  async act(front: Front): Promise<void> {
    const { dice, model, count } = this.#world
    const generations = model.kv.users.versions.flatMap(
      ({ users }) => users.get(NAME)?.generation ?? [],
    )
    try {
      if (generations.length === 0 || dice.below(3) === 0) await this.#change(front)
      else await this.#use(front, { key: NAME, generation: dice.pick(generations.slice(-2)) })
    } catch (error) {
      if (!(error instanceof Refusal) || error.body.code === 'internal') throw error
      count(`users: ${error.body.code}`)
    }
  }

  async #change({ process, service, store }: Front): Promise<void> {
    const { dice, model, count } = this.#world
    const action = model.kv.users.versions.at(-1)?.users.has(NAME) ? dice.pick(ACTIONS) : 'add'
    const keys = action === 'add' ? KEYS : [dice.pick(KEYS)]
    const change: UserChange = {
      action,
      of: 'user',
      name: NAME,
      grants: keys.map((key) => ({ access: 'readwrite', kind: 'prefix', key, end: '' })),
    }
    const before = service.leader().term
    await store.detached({}, (call) => store.users.change(call, change))
    if (!process.isAlive) return
    const { term } = service.leader()
    this.#told = { serial: Math.max(this.#told.serial, service.users?.()?.serial ?? 1), term }
    count(`users: ${action}${term > before ? ' during a failover' : ''}`)
  }

  async #use({ process, service, store }: Front, principal: Principal): Promise<void> {
    const { dice, model, count } = this.#world
    const { users } = model.kv
    const word = dice.pick(KEYS)
    const told = this.#told
    const op = dice.pick(['put', 'get'])
    const key = latin1(word)
    const user = new User(service, NAME, principal.generation)
    const isAllowed = await store
      .detached<unknown>({ user }, (call) =>
        op === 'get'
          ? store.get(call, key, 'linearizable')
          : store.writeKey(call, { type: 'put', key, value: key, condition: { type: 'none' } }),
      )
      .then(
        () => true,
        (error) =>
          error instanceof Refusal && isDenial(error.body) ? false : Promise.reject(error),
      )
    if (!process.isAlive) return
    const verdict = `${op} ${isAllowed ? 'allowed' : 'denied'}`
    const serials = users.versions.map((_, at) => at + 1)
    if (
      !serials.some(
        (serial) => serial >= told.serial && users.allows(principal, word, serial) === isAllowed,
      )
    ) {
      wrong('users', `no table from serial ${told.serial} on has this ${verdict}`)
    }
    count(`users: ${verdict}${service.leader().term > told.term ? ' under a later leader' : ''}`)
    const revision = service.revision()
    const read = user.service.readChanges({
      target: key,
      isKey: true,
      hasPrevious: false,
      isBrief: false,
      from: Math.max(1, revision),
      skip: 0,
    })
    // A linearizable get has made this node catch up. The leader may answer a put while this node
    // is still behind.
    const oldestSerial = op === 'get' ? told.serial : 1
    const lastsUntilNow = (serial: number): boolean =>
      serial >= oldestSerial && (users.versions[serial]?.revision ?? revision) >= revision
    if (
      !('code' in read) &&
      !serials.some((serial) => lastsUntilNow(serial) && users.allows(principal, word, serial))
    ) {
      wrong('users', `a watch reads revision ${revision}, after its user has lost the key`)
    }
  }
}
