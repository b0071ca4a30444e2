/** One machine's part in a volume: it is a replica, and becomes the primary when there is none. */

import { randomUUID } from 'node:crypto'
import { hostname } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { CommandError } from '../base/command-error.ts'
import { isTransient } from '../client/retry.ts'
import { linkedSignal, onAbort } from '../client/signals.ts'
import { TOKEN_EXPIRED } from '../node/gateway/access/access.ts'
import type { LocalCopy } from './copy/local-copy.ts'
import type { VolumeFolder } from './folder.ts'
import { untilPut } from './handover.ts'
import { writeBase } from './log/base-writer.ts'
import { LogReader } from './log/log-reader.ts'
import { Primary, type PrimaryParts, type TermEnd } from './primary.ts'
import { Restorer } from './restorer.ts'
import { Room } from './room.ts'
import { Runner } from './runner.ts'
import { adoptSettings, matcherOf, requireSettings } from './settings.ts'
import { type BaseRecord, Outdated, type VolumeStore } from './store.ts'
import { Term } from './term.ts'

const RETRY_MS = { first: 200, max: 10_000 }
/** A machine on which the program keeps failing leaves the volume to the others for this long. */
const ABSTAIN_MS = 10_000
/** If machines start together, the one that has files should create the volume. */
const EMPTY_START_MS = 1000
const STRAY_CHECK_MS = 5000
const ROOM_CHECK_MS = 2000
/** A restore that has failed this often is more than a race with the primary. */
const FAILED_RESTORES_MAX = 2
/** These errors do not pass by themselves. */
const FINAL = ['unauthorised', 'wrong-cluster', 'closed']

/**
 * After `token rotate`, a node fails the requests of a connection that has the old token. The
 * client then connects again, with the new token if it runs beside its node. Only a refusal of that
 * connection is final, and it has another message.
 */
const isRotation = (error: unknown): boolean => (error as Error).message === TOKEN_EXPIRED

export interface VolumeParts extends Omit<PrimaryParts, 'runner'> {
  readonly keepsLinks: boolean
  readonly clusterId: string
  readonly store: VolumeStore
  readonly folder: VolumeFolder
  readonly ttlMs: number
  /** Makes the primary reachable. Its result is awaited before the term ends. */
  readonly serve: (primary: Primary) => () => Promise<void>
}

export class Volume {
  readonly #parts: VolumeParts
  readonly #runner: Runner
  readonly #restorer: Restorer
  readonly #room: Room
  readonly #ending: AbortController
  #failedRestores = 0
  /**
   * It is false after a copy was resumed, until that is current. So a failure leads to a restore.
   */
  #mayResume = true
  #abstainsUntilMs = 0
  #generation = 0
  #lastLine = ''
  #pauseMs = RETRY_MS.first

  constructor(parts: VolumeParts) {
    this.#ending = linkedSignal(parts.stop)
    this.#parts = { ...parts, stop: this.#ending.signal }
    this.#runner = new Runner(parts.store, parts.ttlMs, parts.launcher)
    this.#room = new Room(parts.store, parts.folder.contents, this.#runner.id)
    this.#restorer = new Restorer(parts.store, parts.folder, parts.clusterId, this.#room)
  }

  /**
   * Resolves after the stop, or when the program has ended with exit code 0. Rejects if changes of
   * the program could not be stored at the stop, or if it failed to stop.
   */
  async run(): Promise<void> {
    const ended = new AbortController()
    const reporting = this.#runner.run(ended.signal)
    reporting.catch(() => this.#ending.abort())
    const check = setInterval(() => this.#noteStrayFiles(), STRAY_CHECK_MS)
    await this.#rounds().finally(() => {
      clearInterval(check)
      ended.abort()
      return reporting
    })
  }

  async #rounds(): Promise<void> {
    const { stop } = this.#parts
    while (!stop.aborted) {
      const end = await this.#round().catch((error) => this.#recover(error))
      if (end === 'finished') return
      if (end === 'cut short')
        throw new CommandError(
          'io',
          'the program may not have saved all at its stop. The cluster has what it had written',
          'If it was killed, give it more time with --stop-timeout',
        )
      if (end === 'failing') {
        this.#say('the program keeps failing here, so another machine may take over')
        this.#abstainsUntilMs = performance.now() + ABSTAIN_MS
      }
      if (end === 'deposed' && stop.aborted) {
        throw new CommandError(
          'timeout',
          "the cluster did not confirm the program's last changes. No answer has depended on them",
        )
      }
      if (end === 'deposed')
        this.#say('this machine is no longer the primary; the program is stopped')
    }
  }

  async #recover(error: Error & { readonly code?: string }): Promise<null> {
    const { stop } = this.#parts
    if (stop.aborted) return null
    const isFinal = error instanceof CommandError || FINAL.includes(`${error.code}`)
    if (isFinal && !isRotation(error)) throw error
    // The primary may just have cut the log, which needs no message unless it keeps happening.
    if (!(error instanceof Outdated) || this.#pauseMs === RETRY_MS.max)
      this.#say(`the local copy is not current, and is fetched again: ${error.message}`)
    if (this.#pauseMs === RETRY_MS.max) this.#runner.problem = error.message
    await sleep(this.#pauseMs, null, { signal: stop }).catch(() => {})
    this.#pauseMs = Math.min(2 * this.#pauseMs, RETRY_MS.max)
    return null
  }

  /** Restores the copy, keeps it current, and takes over. */
  async #round(): Promise<TermEnd | null> {
    const { settings, stop } = this.#parts
    this.#runner.reset()
    const base = await this.#ask(() => this.#parts.store.base(stop))
    if (base === null) return this.#create()
    const store = this.#parts.store.at(base.generation)
    if (store.generation !== this.#generation) {
      // An undo may have removed the cause of the program's failures.
      this.#runner.noteFailure(null)
      this.#abstainsUntilMs = 0
      this.#generation = store.generation
    }
    requireSettings(store.name, base, settings)
    await this.#join(base)
    let copy: LocalCopy
    try {
      const resumed = this.#mayResume ? await this.#restorer.resume(base, stop) : null
      if (resumed !== null) this.#mayResume = false
      if (resumed === null && (await this.#waitsForRoom())) return null
      copy = resumed ?? (await this.#restorer.restore(base, stop))
    } catch (error) {
      // Beside a primary, this copy is not the last whole one.
      const isFull = (error as NodeJS.ErrnoException).code === 'ENOSPC'
      if (
        isFull &&
        ((await this.#room.otherPrimary(stop)) || (await this.#restorer.isNeedless(base, stop)))
      )
        await this.#restorer.discard()
      return this.#repair(store, error as Error)
    }
    this.#failedRestores = 0
    const reader = new LogReader(store, copy, stop, this.#restorer.incoming, () =>
      this.#room.require(stop),
    )
    Object.assign(this.#runner, { copy, revision: () => reader.revision })
    let term: Term | null = null
    let current: BaseRecord
    try {
      term = await this.#followUntilElected(store, reader)
      const { ended } = term
      await reader.catchUp((request) => this.#ask(request, ended))
      current = reader.base as BaseRecord
      if (current.volumeId !== base.volumeId) throw new Outdated('the volume was replaced')
    } catch (error) {
      await term?.lease.release()
      await this.#save(copy, reader.base ?? base)
      throw error
    } finally {
      reader.close()
    }
    return this.#lead(term, copy, current)
  }

  /** Returns at once if a copy fits on this disk, and otherwise with true when it does. */
  async #waitsForRoom(): Promise<boolean> {
    const { folder, stop } = this.#parts
    let copyBytes: number | undefined
    for (let hasWaited = false; ; hasWaited = true) {
      const excessBytes = await this.#ask(() => this.#room.excessBytes(stop))
      if (excessBytes > 0) copyBytes ??= this.#room.copyBytes()
      const lackBytes = Math.max(0, excessBytes - (copyBytes ?? 0))
      this.#runner.lackBytes = lackBytes || undefined
      if (lackBytes === 0) return hasWaited
      if (!hasWaited) await this.#restorer.incoming.clear()
      this.#say(
        `this machine is no replica while the disk of ${folder.path} lacks space for the volume`,
      )
      await sleep(ROOM_CHECK_MS, null, { signal: stop })
    }
  }

  /** Takes over with the local copy if that is whole, and otherwise throws `failure` again. */
  async #repair(store: VolumeStore, failure: Error): Promise<TermEnd | null> {
    const { stop } = this.#parts
    if (
      ++this.#failedRestores <= FAILED_RESTORES_MAX ||
      stop.aborted ||
      (await store.primary(stop))
    )
      throw failure
    if ((await this.#restorer.currentCheckpoint(store, stop)) === null)
      throw new Error(
        `${failure.message}. If that stays so, start the machine that was the primary last, or see \`undo volume ${store.name} --dry-run\``,
      )
    const term = await this.#begin(store)
    if (term === null) throw failure
    this.#say(
      `the cluster cannot supply the volume, and is repaired from this machine's copy: ${failure.message}`,
    )
    const forget = onAbort(stop, () => void term.lease.release())
    try {
      const repaired = await this.#restorer.repair(term).finally(forget)
      if (repaired === null) throw failure
      this.#failedRestores = 0
      return await this.#lead(term, repaired.copy, repaired.base)
    } finally {
      await term.lease.release()
    }
  }

  async #save(copy: LocalCopy, base: BaseRecord, term?: number): Promise<void> {
    await this.#restorer
      .save(copy, base, term)
      .catch(({ message }) => this.#say(`the local copy has no checkpoint: ${message}`))
  }

  async #followUntilElected(store: VolumeStore, reader: LogReader): Promise<Term> {
    const { stop, settings } = this.#parts
    for (;;) {
      const revision = await reader.catchUp((request) => this.#ask(request))
      requireSettings(store.name, reader.base as BaseRecord, settings)
      await this.#restorer.incoming.clear()
      this.#mayResume = true
      this.#pauseMs = RETRY_MS.first
      this.#runner.problem = undefined
      const primary = await this.#ask(() => store.primary(stop))
      if (primary !== null) {
        this.#say(
          primary.runner === undefined
            ? `waiting for a command on ${primary.machine}, which holds the volume`
            : `this machine is a replica; the primary is ${primary.machine}`,
        )
        await reader.follow(revision).catch((error) => isRotation(error) || Promise.reject(error))
        continue
      }
      const term = performance.now() < this.#abstainsUntilMs ? null : await this.#begin(store)
      if (term !== null) return term
      await sleep(RETRY_MS.first, null, { signal: stop })
    }
  }

  async #begin(store: VolumeStore): Promise<Term | null> {
    const { launcher } = this.#parts
    if (!(await this.#ask(() => launcher.mayLead()))) return null
    const candidate = { id: this.#runner.id, stopMs: launcher.stopMs }
    return this.#ask(() => Term.begin({ ...this.#parts, store, candidate }))
  }

  async #create(): Promise<TermEnd | null> {
    const { store, folder, settings, keepsLinks, say, stop } = this.#parts
    folder.requireUnused()
    await this.#ask(() => store.requireFreeKeys(stop))
    if (!folder.hasFiles) {
      await sleep(EMPTY_START_MS, null, { signal: stop })
      if (await this.#waitsForImport()) return null
    }
    await this.#ask(() => store.createBucket(stop))
    const term = await this.#begin(store)
    if (term === null) {
      this.#say('waiting for another machine, which creates the volume')
      return sleep(RETRY_MS.first, null, { signal: stop })
    }
    const forget = onAbort(stop, () => void term.lease.release())
    try {
      if ((await store.base(term.ended)) !== null) return null
      await this.#parts.launcher.requireStartable?.()
      if (folder.hasFiles) {
        this.#say(`storing the files of ${folder.path} in the cluster`)
        await term.commit([['put', store.keys.importing, hostname()]])
      } else if (await this.#waitsForImport()) return null
      const volumeId = randomUUID()
      const options = { isLocal: matcherOf(settings), keepsLinks, say }
      const copy = await folder.import(volumeId, options, term.ended).catch((error) => {
        if (error instanceof CommandError || term.ended.aborted) throw error
        throw new CommandError('io', `the volume was not created: ${error.message}`)
      })
      const log = { cut: () => 0, stored: async () => {} }
      const { base } = await writeBase({ term, copy, log }, { volumeId, settings })
      forget()
      await this.#join(base)
      return await this.#lead(term, copy, base)
    } finally {
      forget()
      await term.lease.release()
    }
  }

  /** If the machine that has the files was interrupted, an empty volume must not replace them. */
  async #waitsForImport(): Promise<boolean> {
    const { store, stop } = this.#parts
    const machine = await this.#ask(() => store.client.get(store.keys.importing, { signal: stop }))
    if (machine !== null)
      this.#say(
        `waiting for ${machine}, which has begun to store its files. To begin with an empty volume instead, delete the key ${store.keys.importing}`,
      )
    return machine !== null
  }

  async #join({ volumeId }: BaseRecord): Promise<void> {
    const { folder, stop } = this.#parts
    if (await folder.join(volumeId, stop))
      this.#say(`the cluster has the folder's files, and the originals are in ${folder.originals}`)
  }

  /** Ends the term. Returns null if the program was stopped for another primary. */
  async #lead(term: Term, copy: LocalCopy, base: BaseRecord): Promise<TermEnd | null> {
    const { settings } = this.#parts
    try {
      requireSettings(term.store.name, base, settings)
      return await this.#runProgram(
        term,
        copy,
        await adoptSettings(term, base, settings, copy.tree),
      )
    } finally {
      await term.lease.release()
      await this.#save(copy, base, term.number)
    }
  }

  async #runProgram(term: Term, copy: LocalCopy, base: BaseRecord): Promise<TermEnd | null> {
    const { serve, stop } = this.#parts
    const runner = this.#runner
    Object.assign(runner, { copy, problem: undefined, revision: () => Number.POSITIVE_INFINITY })
    this.#say('this machine is the primary, and starts the program')
    const ending = linkedSignal(stop)
    let hasYielded = false
    void untilPut(term.store, term.store.keys.next, ending.signal, runner.id).then(() => {
      if (ending.signal.aborted) return
      hasYielded = true
      this.#say(
        'a command takes the volume from this machine, to move, undo or change it, so the program is stopped',
      )
      ending.abort()
    })
    const primary = new Primary({ ...this.#parts, stop: ending.signal, runner }, term, copy, base)
    const drain = serve(primary)
    try {
      const end = await primary.run()
      if (stop.aborted) return end
      if (term.refusal !== null) throw term.refusal
      return hasYielded && (end === 'finished' || end === 'cut short') ? null : end
    } finally {
      ending.abort()
      await drain()
    }
  }

  /** A process that the program only asks to start, such as a Docker container, lacks the mount. */
  #noteStrayFiles(): void {
    const { folder, say } = this.#parts
    const before = this.#runner.stray
    try {
      this.#runner.stray = folder.stray
    } catch {
      return
    }
    if (before === undefined && this.#runner.stray !== undefined)
      say(
        `warning: a process that is no child of the program has written ${this.#runner.stray}. That is not in the volume, and is not replicated`,
      )
  }

  /** Repeats a request through an outage, which is no reason to restore the copy again. */
  async #ask<T>(request: () => Promise<T>, signal = this.#parts.stop): Promise<T> {
    for (;;) {
      try {
        return await request()
      } catch (error) {
        if (!(isTransient(error) || isRotation(error)) || this.#parts.stop.aborted) throw error
        this.#say(`waiting for the cluster: ${(error as Error).message}`)
        await sleep(RETRY_MS.first, null, { signal })
      }
    }
  }

  #say(line: string): void {
    if (line !== this.#lastLine) this.#parts.say(line)
    this.#lastLine = line
  }
}
