/**
 * Callers of etcd's API, at the production EtcdStore of each node. Every answer must be the model's
 * at its revision, and no older than what anybody was told before. Puts, reads and swaps of two
 * further keys go to the judge of histories. Named users share these stores.
 */
import { GATEWAY_LIMITS } from '../../../node/gateway/limits.ts'
import { Refusal } from '../../../node/gateway/requests/refusal.ts'
import { Store } from '../../../node/gateway/requests/store.ts'
import type { Service } from '../../../node/service.ts'
import type { Dice } from '../../../node/testing/dice.ts'
import type { SimProcess } from '../../../node/testing/sim-machine.ts'
import type { Timeline } from '../../../node/testing/timeline.ts'
import { equalBytes } from '../../../protocol/bytes.ts'
import type { KvRequest, KvResponse } from '../../../protocol/etcd/messages.ts'
import { type EtcdRequest, encodeEtcdRequest } from '../../../protocol/etcd/requests.ts'
import { beginEtcdResult, encodeEtcdFailure } from '../../../protocol/etcd/results.ts'
import { isInSpan, writeResponse } from '../../support/etcd-model.ts'
import {
  askEtcd,
  deleteRange,
  EtcdRequests,
  latin1,
  NOTHING,
  put,
  range,
  span,
  txn,
} from '../../support/etcd-requests.ts'
import { wordOf } from '../../support/kv-model.ts'
import { wrong } from '../failure.ts'
import type { Operation } from '../history.ts'
import type { Model } from '../model.ts'
import { serviceOf, surroundingsOf } from './app-links.ts'
import { EtcdWatcher } from './etcd-watches.ts'
import { UserCallers } from './user-callers.ts'
import type { VirtualGlobals } from './virtual-globals.ts'

export interface EtcdWorld {
  readonly timeline: Timeline
  readonly dice: Dice
  readonly globals: VirtualGlobals
  readonly model: Model
  /** Whether a noisy neighbour floods the history, and reads and deletes long ranges. */
  readonly isNoisy: boolean
  readonly processes: () => readonly SimProcess[]
  readonly note: (operation: Operation) => void
  readonly failed: (error: unknown) => void
  readonly count: (what: string) => void
}

interface Front {
  readonly process: SimProcess
  readonly service: Service
  readonly store: Store
  readonly enter: () => void
  readonly watchers: Set<EtcdWatcher>
}

/** No other client has keys between these, or such leases. */
const MATERIAL = {
  keys: ['{a', '{a/1', '{a/2', '{b', '{c'],
  ends: ['{a0', '|'],
  leases: [0n, -1n, 2n ** 62n, 10n ** 12n],
  ttls: [2, 3, 8],
}
const REGISTERS = ['}0', '}1']
const NOISY = span('~', '\x7f')
const NOISY_REQUESTS_MAX = 40
const WATCHERS_MAX = 3
/** In the history. */
const CLIENT = 1_000_000

export class EtcdCallers {
  readonly #world: EtcdWorld
  readonly #requests: EtcdRequests
  readonly #users: UserCallers
  readonly #fronts = new WeakMap<SimProcess, Front>()
  /** The highest revision in any answer. */
  #toldRevision = 0
  #calls = 0
  #noisyRequests = 0
  #isOver = false

  constructor(world: EtcdWorld) {
    this.#world = world
    this.#users = new UserCallers(world)
    const revision = (): number => world.model.kv.revision
    this.#requests = new EtcdRequests(world.dice, { ...MATERIAL, revision })
  }

  /** The callers run in half of the worlds, and in all noisy ones. */
  start(): void {
    if (this.#world.dice.below(2) === 0 || this.#world.isNoisy) this.#actLater()
  }

  finish(): void {
    this.#isOver = true
  }

  #actLater(): void {
    const { timeline, dice, processes, failed } = this.#world
    timeline.after(dice.magnitude(100, 2_000_000), () => {
      if (this.#isOver) return
      this.#actLater()
      const process = dice.pick([...processes(), null])
      if (process?.runtime == null) return
      const act = (): void => {
        if (this.#isOver) return
        const front = this.#frontOf(process)
        this.#act(front).catch(failed)
        if (dice.below(3) === 0) this.#users.act(front).catch(failed)
      }
      process.later(1, act)
    })
  }

  #frontOf(process: SimProcess): Front {
    const known = this.#fronts.get(process)
    known?.enter()
    if (known !== undefined) return known
    const enter = (): void => this.#world.globals.enter(surroundings)
    const surroundings = surroundingsOf(process, enter)
    enter()
    const service = serviceOf(process, enter)
    const store = new Store(service, GATEWAY_LIMITS)
    const front = { process, service, store, enter, watchers: new Set<EtcdWatcher>() }
    this.#fronts.set(process, front)
    return front
  }

  async #act(front: Front): Promise<void> {
    const { store, watchers } = front
    const { dice, model, count } = this.#world
    for (const watcher of watchers) watcher.checkProgress()
    const { isNoisy } = this.#world
    if (isNoisy && dice.below(3) === 0 && this.#noisyRequests++ < NOISY_REQUESTS_MAX) {
      return void (await Promise.all(
        [this.#noise(), this.#noise()].map((one) => this.#ask(front, one)),
      ))
    }
    const roll = dice.below(8)
    if (roll < 3) return this.#register(front)
    if (roll > 3 || watchers.size >= WATCHERS_MAX) {
      return void (await this.#ask(front, this.#requests.next()))
    }
    const request = {
      ...(isNoisy && dice.below(3) === 0 ? NOISY : this.#requests.span()),
      startRevision: dice.below(2) === 0 ? 0 : this.#requests.revision(),
      ...{ prevKv: dice.below(2) === 0, noPut: dice.below(8) === 0, noDelete: dice.below(8) === 0 },
    }
    const watcher = new EtcdWatcher(model.kv, request, watchers)
    const isOver = (): boolean => this.#isOver || dice.below(30) === 0
    count(`etcd: watch ${await watcher.run(store, this.#toldRevision, isOver)}`)
  }

  /** Returns a request that takes many slices to apply or to read. */
  #noise(): KvRequest {
    const { dice, model } = this.#world
    const roll = dice.below(8)
    if (roll === 0) return deleteRange(NOISY)
    if (roll < 4) {
      const group = dice.below(4)
      const value = String(dice.below(10)).repeat(dice.pick([1, 900]))
      return txn(Array.from({ length: 100 }, (_, at) => put(`~${at}/${group}`, value)))
    }
    const read = (): KvRequest => ({
      ...range(NOISY),
      ...{ sortOrder: dice.below(3), sortTarget: dice.below(5), limit: dice.pick([0, 0, 3]) },
      revision: dice.below(4) === 0 ? Math.max(0, model.kv.revision - dice.below(10)) : 0,
    })
    return roll === 4
      ? { ...range(NOISY), serializable: true }
      : txn(Array.from({ length: dice.pick([1, 12]) }, read))
  }

  async #register(front: Front): Promise<void> {
    const { dice, timeline, model, note } = this.#world
    const key = dice.pick(REGISTERS)
    const value = `etcd ${++this.#calls}`
    const expected = wordOf(model.kv.items.get(key)?.value ?? NOTHING)
    const same = { ...span(key), result: 0, target: 3, value: latin1(expected), number: 0n }
    const requests = {
      get: range(span(key)),
      put: put(key, value),
      cas: txn([put(key, value)], [same], [range(span(key, '}9'))]),
    }
    const op = dice.pick(['get', 'put', 'cas'] as const)
    // Noted at once: a caller ends with its node.
    const operation = {
      ...{ client: CLIENT + this.#calls, op, key, callUs: timeline.nowUs, returnUs: null },
      ...{ value: op === 'get' ? null : value, expected: op === 'cas' ? expected : null },
      ...{ status: 'unknown', output: null },
    } as const satisfies Operation
    const noted: Operation = { ...operation }
    note(noted)
    const answer = await this.#ask(front, requests[op])
    if (answer === null) return
    const [got] = answer.type === 'range' ? answer.kvs : []
    const status = answer.type === 'txn' && !answer.succeeded ? 'fail' : 'ok'
    Object.assign(noted, {
      status,
      returnUs: timeline.nowUs,
      output: got ? wordOf(got.value) : null,
    })
  }

  /** Null: it failed, or it is about no keys. */
  async #ask({ process, store }: Front, request: EtcdRequest): Promise<KvResponse | null> {
    const { count } = this.#world
    const floor = this.#toldRevision
    const isKv = ['range', 'put', 'deleteRange', 'txn'].includes(request.type)
    try {
      const answer = await askEtcd(store, request)
      // The node has died in the turn of this answer, before the oracle saw it. No client would get
      // it.
      if (!process.isAlive) return null
      count(`etcd: ${request.type}`)
      const mayBeStale = JSON.stringify(request, (_, one) => (typeof one === 'bigint' ? 0 : one))
      if (answer.revision < floor && !mayBeStale.includes('"serializable":true')) {
        wrong('etcd', `a ${request.type} after revision ${floor} is answered at ${answer.revision}`)
      }
      this.#toldRevision = Math.max(this.#toldRevision, answer.revision)
      if (!isKv) return null
      this.#check(request as KvRequest, answer as KvResponse)
      return answer as KvResponse
    } catch (error) {
      if (!(error instanceof Refusal) || error.body.code === 'internal') throw error
      count(`etcd: ${error.details.etcd ?? error.body.code}`)
      if (isKv && process.isAlive) this.#checkRefusal(request as KvRequest, error)
      return null
    }
  }

  /** It is what a run in the log answered, or it read the state of its revision. */
  #check(request: KvRequest, answer: KvResponse): void {
    const { model } = this.#world
    const encoded = writeResponse(beginEtcdResult(), answer).finish()
    if (this.#hasAnswered(request, encoded)) return
    const read = model.kv.etcd.answerAt(answer.revision, request)
    const isRead =
      typeof read !== 'string' &&
      answer.revision <= model.kv.revision &&
      equalBytes(writeResponse(beginEtcdResult(), read).finish(), encoded)
    if (!isRead)
      wrong('etcd', `a ${request.type} has a wrong answer at revision ${answer.revision}`)
  }

  #checkRefusal(request: KvRequest, { details }: Refusal): void {
    const { etcd: reason } = details
    if (reason !== 'compacted' && reason !== 'lease-not-found' && reason !== 'key-not-found') return
    if (this.#hasAnswered(request, encodeEtcdFailure(reason))) return
    const { kv } = this.#world.model
    const isPossible =
      reason === 'compacted' &&
      (request.type !== 'range' ||
        request.revision < kv.etcd.compacted ||
        kv.hasLost((key) => isInSpan(key, request), request.revision + 1))
    if (!isPossible) wrong('etcd', `a ${request.type} is refused with ${reason}`)
  }

  #hasAnswered(request: KvRequest, answer: Uint8Array): boolean {
    const answers = this.#world.model.etcdAnswersTo(encodeEtcdRequest(request))
    return answers.some((one) => equalBytes(one, answer))
  }
}
