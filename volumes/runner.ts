/**
 * Tells the cluster that this `run` exists, and how current its copy is. `status` shows that. The
 * key is written only when its value changes, so an idle volume adds nothing to the log.
 */

import { randomBytes } from 'node:crypto'
import { hostname } from 'node:os'
import { SYSTEM_CLOCK } from '../client/coordination/clock.ts'
import { HostLease } from '../hosting/lease.ts'
import { PROBLEM_CHARS_MAX, type RunnerRecord } from '../protocol/volume-records.ts'
import type { LocalCopy } from './copy/local-copy.ts'
import type { Launcher } from './launcher.ts'
import type { VolumeStore } from './store.ts'

const REPORT_MS = 2000
const REFUSALS_MAX = 3
const TTL_MS_MIN = 10_000
/** A replica's lag is rounded down to a multiple of this. */
const BEHIND_STEP_MS = 5000
/** A machine whose program has failed may not get another turn, so its failure expires. */
const FAILURE_MS = 600_000

export class Runner {
  readonly id = randomBytes(8).toString('hex')
  /** The copy, once it is restored. */
  copy: LocalCopy | null = null
  /** Returns the revision up to which the copy holds the cluster's changes. */
  revision: () => number = () => 0
  /** Why the copy is not current. */
  problem: string | undefined
  /** As in `RunnerRecord`. */
  stray: string | undefined
  stoppedAt: number | undefined
  lackBytes: number | undefined
  readonly #launcher: Pick<Launcher, 'unfit' | 'unserved'>
  readonly #store: VolumeStore
  readonly #ttlMs: number
  #failure: { readonly text: string; readonly ageMs: () => number } | null = null
  /** The revisions that the cluster has had and the copy lacks, the oldest first. */
  #lacking: { readonly revision: number; readonly ageMs: () => number }[] = []
  #sized = { revision: -1, sizes: { sizeBytes: 0, diskBytes: 0 } }
  #lease: HostLease | null = null
  #written = ''

  constructor(store: VolumeStore, ttlMs: number, launcher: Pick<Launcher, 'unfit' | 'unserved'>) {
    this.#launcher = launcher
    this.#store = store
    this.#ttlMs = Math.max(TTL_MS_MIN, ttlMs)
  }

  /** Takes why the program keeps failing here, or null once it runs steadily. */
  noteFailure(text: string | null): void {
    this.#failure = text === null ? null : { text, ageMs: SYSTEM_CLOCK.measure() }
  }

  /** Begins a round, in which the copy is restored first. */
  reset(): void {
    this.copy = null
    this.stoppedAt = undefined
    this.revision = () => 0
    this.#written = ''
  }

  /**
   * Reports until the signal aborts. It rejects only if the cluster keeps refusing the credentials,
   * because this machine could then not take over either.
   */
  async run(signal: AbortSignal): Promise<void> {
    try {
      for (let refusals = 0; !signal.aborted; await SYSTEM_CLOCK.wait(REPORT_MS, signal)) {
        const error = await this.#report(signal).catch((why) => why)
        refusals = error?.code === 'unauthorised' ? refusals + 1 : 0
        if (refusals === REFUSALS_MAX) throw error
      }
    } finally {
      await this.#lease?.release()
    }
  }

  async #report(signal: AbortSignal): Promise<void> {
    const { client, keys } = this.#store
    const { revision = 0 } = (await client.getItem(keys.step, { signal })) ?? {}
    if (this.#lease?.ended.aborted !== false) {
      const parts = { client: () => client, ttlMs: this.#ttlMs, clock: SYSTEM_CLOCK }
      this.#lease = await HostLease.grant(parts)
      this.#written = ''
    }
    const value = JSON.stringify(this.#record(revision))
    if (value === this.#written) return
    this.#written = ''
    await client.put(keys.runners + this.id, value, { lease: this.#lease.id, signal })
    this.#written = value
  }

  #record(revision: number): RunnerRecord {
    if (revision > (this.#lacking.at(-1)?.revision ?? 0))
      this.#lacking.push({ revision, ageMs: SYSTEM_CLOCK.measure() })
    this.#lacking = this.#lacking.filter((one) => one.revision > this.revision())
    const behindMs = this.#lacking[0]?.ageMs() ?? 0
    const failure = this.#failure && this.#failure.ageMs() < FAILURE_MS ? this.#failure.text : null
    const { unfit, unserved } = this.#launcher
    return {
      machine: hostname(),
      behindMs: behindMs - (behindMs % BEHIND_STEP_MS),
      ...(this.copy && this.#sizesOf(this.copy, revision)),
      ...(this.lackBytes && { lackBytes: roughly(this.lackBytes, 2) }),
      ...(this.problem && { problem: this.problem.slice(0, PROBLEM_CHARS_MAX) }),
      ...(this.stray && { stray: this.stray.slice(-PROBLEM_CHARS_MAX) }),
      ...(unfit && { unfit: unfit.slice(0, PROBLEM_CHARS_MAX) }),
      ...(unserved && { unserved: unserved.slice(0, PROBLEM_CHARS_MAX) }),
      ...(this.stoppedAt && { stoppedAt: this.stoppedAt }),
      ...(failure && { failure: failure.slice(0, PROBLEM_CHARS_MAX) }),
    }
  }

  #sizesOf(copy: LocalCopy, revision: number): Pick<RunnerRecord, 'sizeBytes' | 'diskBytes'> {
    const held = Math.min(revision, this.revision())
    if (held !== this.#sized.revision) {
      const sizes = { sizeBytes: roughly(copy.tree.sizeBytes), diskBytes: roughly(copy.diskBytes) }
      this.#sized = { revision: held, sizes }
    }
    return this.#sized.sizes
  }
}

/** A size with few digits seldom changes. */
function roughly(bytes: number, digits = 3): number {
  return Math.min(Number(bytes.toPrecision(digits)), Number.MAX_SAFE_INTEGER)
}
