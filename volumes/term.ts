/**
 * One machine's time as the primary: its lease, and its writes to the cluster.
 *
 * Each transaction is conditional on the primary's key, so a former primary changes nothing. It is
 * also conditional on the transaction before it, so an attempt that timed out cannot be applied
 * after a later one. A write that fails is repeated for as long as the lease lasts.
 */
import { randomBytes } from 'node:crypto'
import { hostname } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { SYSTEM_CLOCK } from '../client/coordination/clock.ts'
import { HostLease } from '../functions/workerd/cluster/lease.ts'
import type { Step } from '../protocol/kv/transaction.ts'
import type { FileKind, VolumeStore } from './store.ts'

const RETRY_MS = { first: 50, max: 1000 }

export interface TermParts {
  readonly store: VolumeStore
  readonly ttlMs: number
  readonly say: (line: string) => void
}

export class Term {
  /** The revision at which this primary was elected. */
  readonly number: number
  readonly lease: HostLease
  readonly store: VolumeStore
  /** The files that this primary has begun to upload, and that no key names yet. */
  readonly unnamed = new Set<string>()
  readonly #say: TermParts['say']
  #steps = 0
  #last: Promise<unknown> = Promise.resolve()
  #lastFailure = ''

  /** Returns null if the volume has a primary. */
  static async begin(parts: TermParts): Promise<Term | null> {
    const { client, keys } = parts.store
    const { ttlMs } = parts
    const lease = await HostLease.grant({ client: () => client, ttlMs, clock: SYSTEM_CLOCK })
    try {
      const { succeeded, revision } = await client.txn({
        if: [[keys.primary, 'absent']],
        do: [
          ['put', keys.primary, JSON.stringify({ machine: hostname() }), { lease: lease.id }],
          ['put', keys.step, '0', { lease: lease.id }],
        ],
      })
      if (succeeded) return new Term(revision, lease, parts)
    } catch (error) {
      await lease.release()
      throw error
    }
    await lease.release()
    return null
  }

  private constructor(number: number, lease: HostLease, { store, say }: TermParts) {
    this.number = number
    this.lease = lease
    this.store = store
    this.#say = say
  }

  get ended(): AbortSignal {
    return this.lease.ended
  }

  /**
   * Applies the steps, after those of all earlier calls. It rejects only once the term has ended.
   */
  commit(steps: readonly Step[]): Promise<void> {
    const result = this.#last.then(() => this.#commit(steps))
    this.#last = result.catch(() => {})
    return result
  }

  /** Tells the replicas through which node they reach this primary. */
  announce(nodeKey: string): Promise<void> {
    const value = JSON.stringify({ machine: hostname(), nodeKey })
    return this.commit([['put', this.store.keys.primary, value, { lease: this.lease.id }]])
  }

  /** Stores a new file, and returns its name, which is then in `unnamed`. */
  async upload(kind: FileKind, bytes: Uint8Array): Promise<string> {
    const { client, bucket } = this.store
    const file = `${kind}/${this.number}-${randomBytes(6).toString('hex')}`
    this.unnamed.add(file)
    await this.persist((signal) => client.files.put(bucket, file, bytes, { signal }))
    return file
  }

  /** Repeats the attempt until it succeeds, or the term ends. */
  async persist<T>(attempt: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const signal = this.ended
    for (let pauseMs = RETRY_MS.first; ; pauseMs = Math.min(2 * pauseMs, RETRY_MS.max)) {
      signal.throwIfAborted()
      try {
        const result = await attempt(signal)
        if (pauseMs === RETRY_MS.max) this.#lastFailure = ''
        return result
      } catch (error) {
        const { message } = error as Error
        if (!signal.aborted && pauseMs === RETRY_MS.max && message !== this.#lastFailure) {
          this.#lastFailure = message
          this.#say(`a request to the cluster keeps failing, so answers may wait: ${message}`)
        }
      }
      await sleep(pauseMs, null, { signal })
    }
  }

  async #commit(steps: readonly Step[]): Promise<void> {
    const { client, keys } = this.store
    const before = `${this.#steps}`
    const after = `${++this.#steps}`
    const isApplied = await this.persist(async (signal) => {
      const outcome = await client.txn(
        {
          if: [
            [keys.primary, 'createRevision', '=', this.number],
            [keys.step, 'value', '=', before],
          ],
          do: [['put', keys.step, after, { lease: this.lease.id }], ...steps],
          else: [['get', keys.step]],
        },
        { signal },
      )
      if (outcome.succeeded) return true
      // An earlier attempt may have been applied.
      const [step] = outcome.results
      return step?.lease === this.lease.id && `${Buffer.from(step.value)}` === after
    })
    if (isApplied) return
    void this.lease.release()
    throw new Error('this machine is no longer the primary')
  }
}
