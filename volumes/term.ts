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
import { askFiles } from '../client/file-requests.ts'
import { askToRead, listPages, versionOf } from '../client/files/requests.ts'
import { isTransient } from '../client/retry.ts'
import { HostLease } from '../hosting/lease.ts'
import type { Step } from '../protocol/kv/transaction.ts'
import { isVolumeFile } from '../protocol/volumes.ts'
import type { FileKind, VolumeStore } from './store.ts'

const RETRY_MS = { first: 50, max: 1000 }
const REFUSALS_MAX = 6
const REMOVED_AT_ONCE = 200

export interface TermParts {
  readonly store: VolumeStore
  readonly ttlMs: number
  readonly say: (line: string) => void
  /**
   * The `run` that is to be the primary, or a command such as `undo volume`. A command's writes are
   * repeated only through an outage, and fail if they are refused.
   */
  readonly candidate: {
    readonly id: string
    readonly isCommand?: boolean
    readonly stopMs?: number
  }
}

export class Term {
  /** The revision at which this primary was elected. */
  readonly number: number
  readonly lease: HostLease
  readonly store: VolumeStore
  /** The files that this primary has begun to upload, and that no key names yet. */
  readonly unnamed = new Set<string>()
  /** Set if the term has ended because the cluster keeps refusing the credentials. */
  refusal: Error | null = null
  readonly #say: TermParts['say']
  readonly #candidate: TermParts['candidate']
  #steps = 0
  #last: Promise<unknown> = Promise.resolve()
  #lastFailure = ''

  /** Returns null if the volume has a primary, or another one is to be next (handover.ts). */
  static async begin(parts: TermParts): Promise<Term | null> {
    const { client, keys } = parts.store
    const { ttlMs, candidate } = parts
    const [primary, next] = await Promise.all([
      client.getItem(keys.primary),
      client.getItem(keys.next),
    ])
    if (primary !== null || (next && `${Buffer.from(next.value)}` !== candidate.id)) return null
    const lease = await HostLease.grant({ client: () => client, ttlMs, clock: SYSTEM_CLOCK })
    try {
      const { succeeded, revision } = await client.txn({
        if: [
          [keys.primary, 'absent'],
          [keys.next, 'revision', '=', next?.revision ?? 0],
        ],
        do: [
          ['put', keys.primary, primaryValue(candidate), { lease: lease.id }],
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

  private constructor(number: number, lease: HostLease, { store, say, candidate }: TermParts) {
    this.#candidate = candidate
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
  async commit(steps: readonly Step[]): Promise<void> {
    await this.commitAfter(null, steps)
  }

  /** Like `commit`, but applies nothing and returns false if the key `predecessor` is absent. */
  commitAfter(predecessor: string | null, steps: readonly Step[]): Promise<boolean> {
    const result = this.#last.then(() => this.#commit(predecessor, steps))
    this.#last = result.catch(() => {})
    return result
  }

  /** Tells the replicas and the nodes through which node they reach this primary. */
  announce(nodeKey: string, ports: readonly number[]): Promise<void> {
    const value = primaryValue(this.#candidate, { nodeKey, ports })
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

  /**
   * Removes the files that neither `needed` nor `unnamed` has. This machine may be replaced without
   * knowing it. So it uses a listing only after a further transaction, and names the versions,
   * which an undo renews for the files that it needs again.
   */
  removeFilesBut(needed: () => Iterable<string>): Promise<void> {
    const { client, bucket } = this.store
    return this.persist(async (signal) => {
      const unused = new Map<string, number>()
      const query = { bucket, prefix: '', listsVersions: true }
      for await (const page of listPages(
        (one) => askToRead(client, 'list', one, { signal }),
        query,
      ))
        for (const file of page.files)
          if (isVolumeFile(file.key)) unused.set(file.key, versionOf(file))
      for (const file of [...needed(), ...this.unnamed]) unused.delete(file)
      if (unused.size > 0) await this.commit([])
      for (const all = [...unused]; all.length > 0;) {
        const some = all.splice(0, REMOVED_AT_ONCE)
        const request = {
          bucket,
          keys: some.map(([key]) => key),
          versions: some.map(([, one]) => one),
        }
        await askFiles(client, 'remove', request, { signal })
      }
    })
  }

  /** Repeats the attempt until it succeeds, or the term ends. */
  async persist<T>(attempt: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const signal = this.ended
    let refusals = 0
    for (let pauseMs = RETRY_MS.first; ; pauseMs = Math.min(2 * pauseMs, RETRY_MS.max)) {
      signal.throwIfAborted()
      try {
        const result = await attempt(signal)
        if (pauseMs === RETRY_MS.max) this.#lastFailure = ''
        return result
      } catch (error) {
        if (this.#candidate.isCommand && !isTransient(error)) throw error
        const { code, message } = error as Error & { code?: string }
        // A refusal that outlasts a rotation of the secret will not pass, so another should lead.
        refusals = code === 'unauthorised' ? refusals + 1 : 0
        if (refusals === REFUSALS_MAX) {
          this.refusal = error as Error
          void this.lease.release()
          throw error
        }
        if (!signal.aborted && pauseMs === RETRY_MS.max && message !== this.#lastFailure) {
          this.#lastFailure = message
          this.#say(`a request to the cluster keeps failing, so answers may wait: ${message}`)
        }
      }
      await sleep(pauseMs, null, { signal })
    }
  }

  async #commit(predecessor: string | null, steps: readonly Step[]): Promise<boolean> {
    const { client, keys } = this.store
    const before = `${this.#steps}`
    const after = `${this.#steps + 1}`
    const reached = await this.persist(async (signal) => {
      const outcome = await client.txn(
        {
          if: [
            [keys.primary, 'createRevision', '=', this.number],
            [keys.step, 'value', '=', before],
            ...(predecessor === null ? [] : [[predecessor, 'createRevision', '>', 0] as const]),
          ],
          do: [['put', keys.step, after, { lease: this.lease.id }], ...steps],
          else: [['get', keys.step]],
        },
        { signal },
      )
      if (outcome.succeeded) return after
      // An earlier attempt may have been applied.
      const [step] = outcome.results
      return step?.lease === this.lease.id ? `${Buffer.from(step.value)}` : null
    })
    if (reached === before && predecessor !== null) return false
    this.#steps++
    if (reached === after) return true
    void this.lease.release()
    throw new Error('this machine is no longer the primary')
  }
}

function primaryValue(
  { id, isCommand, stopMs }: TermParts['candidate'],
  more: object = {},
): string {
  return JSON.stringify({
    machine: hostname(),
    runner: isCommand ? undefined : id,
    stopMs,
    ...more,
  })
}
