/**
 * Applications that hold locks, places of a semaphore and offices, and what docs/guide/locks.md
 * promises them. Some go on after their signal has aborted, as code does that is at work already.
 * Their writes carry the proof.
 */
import type { Client, Held, LockOptions } from '../../../client/client.ts'
import type { Timeline } from '../../../node/testing/timeline.ts'
import { RaftError } from '../../../protocol/errors.ts'
import { type KvModel, wordOf } from '../../support/kv-model.ts'
import { wrong } from '../failure.ts'
import type { App } from './app.ts'
import { type AppContext, failOnlyWith, pause } from './app-context.ts'

interface Holding {
  readonly app: App
  readonly held: Held
}

export interface LockJudgeParts {
  readonly timeline: Timeline
  readonly model: KvModel
  /** The clocks of this world differ by no more than the rest of a lease that the signal leaves. */
  readonly hasSoundClocks: boolean
}

const PLACES = 2
const ELECTION = 'boss'

export class LockJudge {
  readonly #parts: LockJudgeParts
  readonly #holdings = new Set<Holding>()
  /** Of the last holder, by what all claims of a lock begin with. */
  readonly #tokens = new Map<string, number>()

  constructor(parts: LockJudgeParts) {
    this.#parts = parts
  }

  isHolder(app: App): boolean {
    return [...this.#holdings].some((holding) => holding.app === app)
  }

  async hold(context: AppContext): Promise<void> {
    const { dice, app, givenUp } = context
    const ttlMs = 1000 * dice.between(1, 5)
    const waitMs = dice.below(4) === 0 ? dice.below(3000) : undefined
    const codes = ['lock-lost', 'aborted', waitMs !== undefined && 'timeout']
    await this.#hold(context, { ttlMs, waitMs, signal: givenUp }).catch(failOnlyWith(codes, app))
  }

  /** A program that knows nothing of locks writes and deletes among their keys. */
  async meddle({ db, dice, model, app, count }: AppContext): Promise<void> {
    count('app: stray writes')
    const kind = dice.pick(['lock/job/', 'lock/pool/', `election/${ELECTION}/`])
    const [claim] = model.claimsIn(kind)
    const roll = dice.below(4)
    if (roll === 0) await db.deleteRange({ prefix: kind.slice(0, 2) })
    else if (roll === 1 || claim === undefined) await db.put(`${kind}state`, app.name)
    else {
      // It is refused, or the claim has ended by now.
      await db.delete(claim.key).catch((error) => {
        if (!(error instanceof RaftError) || error.code !== 'bad-request') throw error
        count('app: a claim is protected')
      })
    }
  }

  async #hold(context: AppContext, options: LockOptions): Promise<void> {
    const { dice, db, stopped } = context
    const kind = dice.below(4)
    if (kind === 0) {
      return db.semaphore('pool', PLACES, (held) => this.#work(context, held, PLACES), options)
    }
    if (kind > 1) return db.lock('job', (held) => this.#work(context, held, 1), options)
    const office = await db.elect(ELECTION, context.app.name, { ...options, signal: stopped })
    try {
      await this.#work(context, office, 1)
    } finally {
      await office.resign()
    }
  }

  /** Who is elected, as the others see it. */
  async observe({ db, app, stopped }: AppContext): Promise<void> {
    let last = 0
    for await (const elected of db.elected(ELECTION, { signal: stopped })) {
      if (elected === null) continue
      const { token, value } = elected
      const event = this.#eventAt(token)
      if (event === undefined || wordOf(event.item.value) !== value) {
        wrong('elected-shown', `${app.name} sees ${value} elected with token ${token}`)
      }
      if (!this.#wasFirst(token)) {
        wrong('elected-shown', `${app.name} sees ${value} elected, who waits behind others`)
      }
      if (token <= last) wrong('elected-shown', `${app.name} sees token ${token} after ${last}`)
      last = token
    }
  }

  /** All earlier candidates had gone while the one with this token was there. */
  #wasFirst(token: number): boolean {
    const earlier = new Set<string>()
    let own: string | null = null
    for (const { type, item } of this.#parts.model.events) {
      const key = wordOf(item.key)
      if (!key.startsWith(`election/${ELECTION}/`) || key.endsWith('state')) continue
      if (type === 'delete') earlier.delete(key)
      else if (item.revision < token) earlier.add(key)
      else if (item.revision === token) own = key
      if (own !== null && earlier.size === 0) return true
      if (type === 'delete' && key === own) return false
    }
    return false
  }

  async #work({ app, db, dice, count }: AppContext, held: Held, places: number): Promise<void> {
    count('app: locks held')
    this.#checkEntry(app, held, places)
    const holding = { app, held }
    this.#holdings.add(holding)
    const isDeaf = dice.below(2) === 0
    try {
      for (let left = dice.between(1, 3); left > 0; left--) {
        await pause(dice.magnitude(10, 3000))
        if (held.signal.aborted && !isDeaf) return
        await this.#write(db, held)
      }
    } finally {
      this.#holdings.delete(holding)
    }
  }

  #checkEntry({ name }: App, { proof, token }: Held, places: number): void {
    const prefix = String(proof[0]).replace(/[^/]+$/, '')
    // Claims come behind the others and go, so those that are left now were there when this caller
    // found its place.
    const claims = this.#parts.model.claimsIn(prefix)
    const earlier = claims.filter(({ createRevision }) => createRevision < token).length
    if (earlier >= places) {
      wrong('lock-order', `${name} holds ${prefix} ahead of ${earlier} callers that came before it`)
    }
    const last = this.#tokens.get(prefix) ?? 0
    if (token === last || (places === 1 && token < last)) {
      wrong('token', `${name} holds ${prefix} with token ${token} after one with ${last}`)
    }
    this.#tokens.set(prefix, token)
  }

  /**
   * Call when all code has run that can run now. Another caller can have a lock as soon as the
   * claim of its holder has gone.
   */
  settled(): void {
    if (!this.#parts.hasSoundClocks) return
    const { timeline, model } = this.#parts
    for (const { app, held } of this.#holdings) {
      // An application that stood still needs a moment to look at its clocks.
      if (!app.isRunning || timeline.nowUs < app.awakeUs || held.signal.aborted) continue
      const key = String(held.proof[0])
      if (model.items.get(key)?.createRevision === held.token) continue
      wrong('holders', `${app.name} has not heard that its claim ${key} has ended`)
    }
  }

  /** The cluster takes the write exactly if the claim is there. */
  async #write(db: Client, { proof, token }: Held): Promise<void> {
    const key = String(proof[0])
    const write = db.txn({
      if: [proof],
      do: [['put', `guarded ${key.split('/')[1]}`, String(token)]],
    })
    const outcome = await write.catch((error) => {
      if (!(error instanceof RaftError)) throw error
      return null
    })
    if (outcome === null) return
    const { succeeded, revision } = outcome
    if (succeeded && !this.#wasThere(key, token, revision)) {
      wrong('proof', `a write with the proof of ${key} was taken after that had gone`)
    }
    const isThere = this.#parts.model.items.get(key)?.createRevision === token
    if (!succeeded && isThere) wrong('proof', `a write was refused while ${key} was there`)
  }

  #wasThere(key: string, token: number, revision: number): boolean {
    const { events } = this.#parts.model
    for (let at = events.length - 1; at >= 0; at--) {
      const event = events[at]
      if (event === undefined || event.item.revision <= token) return true
      const isGone = event.type === 'delete' && wordOf(event.item.key) === key
      if (isGone && event.item.revision < revision) return false
    }
    return true
  }

  #eventAt(revision: number) {
    return this.#parts.model.events.findLast(({ item }) => item.revision === revision)
  }
}
