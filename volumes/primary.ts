/** Runs the program on the volume for one term. */
import { hostname } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { linkedSignal, onAbort } from '../client/signals.ts'
import type { Gate } from '../hosting/gate.ts'
import type { VolumeSettings } from '../protocol/volume-records.ts'
import type { LocalCopy } from './copy/local-copy.ts'
import { FileSystem } from './fuse/file-system.ts'
import { untilPut } from './handover.ts'
import type { Launcher, RunEnd, Targets } from './launcher.ts'
import { LogWriter } from './log/log-writer.ts'
import { type LogLimits, Upkeep } from './log/upkeep.ts'
import { OutputWriter } from './output.ts'
import type { Runner } from './runner.ts'
import { matcherOf } from './settings.ts'
import type { BaseRecord } from './store.ts'
import type { Term } from './term.ts'

/** After this many failures in a row, another machine gets its turn. */
const FAILURES_MAX = 3
/** A failure after this time counts as the first one. */
const STEADY_MS = 30_000
const RESTART_MS = 500
/** How long a stop waits for the cluster to take the last changes. */
const LAST_CHANGES_MS_MAX = 30_000

export interface PrimaryParts {
  readonly launcher: Launcher
  readonly settings: VolumeSettings
  readonly limits: LogLimits
  readonly say: (line: string) => void
  readonly runner: Pick<Runner, 'noteFailure' | 'stoppedAt'>
  /** Aborts when the program is to stop. */
  readonly stop: AbortSignal
}

/**
 * `finished` means that the program has ended with exit code 0, or was stopped, and that all of its
 * changes are stored. So they are after `cut short`, but the program has not stopped well. After
 * `deposed` some may not be, but no answer has depended on those.
 */
export type TermEnd = 'finished' | 'cut short' | 'failing' | 'unfit' | 'deposed'

export class Primary {
  readonly term: Term
  /**
   * An answer may pass, and a sync return, when a successor would get the changes before it, and
   * the lease cannot have ended.
   */
  readonly gate: Gate
  /** Set while the program is to get new connections. */
  targets: Targets | null = null
  readonly #output: OutputWriter
  readonly #parts: PrimaryParts
  readonly #log: LogWriter
  readonly #upkeep: Upkeep
  readonly #files: FileSystem

  /** `copy` must hold the whole log. */
  constructor(parts: PrimaryParts, term: Term, copy: LocalCopy, base: BaseRecord) {
    const log = new LogWriter(term, copy, () => this.#upkeep)
    this.term = term
    this.#parts = parts
    this.#log = log
    this.#output = new OutputWriter(term, hostname())
    const upkeep = new Upkeep({ term, copy, log, say: parts.say }, base, parts.limits)
    this.#upkeep = upkeep
    let hasWarned = false
    const refusedName = (path: string): void => {
      if (!hasWarned)
        parts.say(
          `warning: the program gets EXDEV, because it gives a file of --local the name ${Buffer.from(path, 'latin1')}, which --local does not cover`,
        )
      hasWarned = true
    }
    this.#files = new FileSystem({
      copy,
      isLocal: matcherOf(parts.settings),
      refusedName,
      log: (change) => log.add(change),
    })
    this.gate = {
      get isOpen(): boolean {
        return log.isStored && upkeep.repair === null && term.lease.isOpen
      },
      opened: () =>
        log
          .stored()
          .then(() => upkeep.repair)
          .then(() => term.lease.opened()),
    }
  }

  /** The caller must end the term afterwards. */
  async run(): Promise<TermEnd> {
    const { term } = this
    const { stop, launcher } = this.#parts
    for (const entry of await term.persist((signal) => term.store.log(signal)))
      this.#upkeep.note(entry)
    this.#upkeep.run().catch((error) => this.#fail(error))
    const timers: NodeJS.Timeout[] = []
    const giveUpIn = (ms: number): void =>
      void timers.push(setTimeout(() => void term.lease.release(), ms))
    // This also frees a program that is blocked because the cluster takes no writes.
    const forget = onAbort(stop, () => giveUpIn(launcher.stopMs + LAST_CHANGES_MS_MAX))
    try {
      const end = await this.#keepRunning()
      forget()
      const forgetLast = onAbort(stop, () => giveUpIn(LAST_CHANGES_MS_MAX))
      const stored = this.#log
        .stored()
        .then(() => Promise.all([this.#upkeep.repair, this.#output.flush()]))
        .finally(forgetLast)
      return await stored.then(
        () => (term.ended.aborted ? 'deposed' : end),
        () => 'deposed',
      )
    } finally {
      forget()
      for (const timer of timers) clearTimeout(timer)
    }
  }

  async #keepRunning(): Promise<TermEnd> {
    const { stop, say, runner } = this.#parts
    const isOver = (): boolean => stop.aborted || this.term.ended.aborted
    for (let failures = 0; !isOver(); await sleep(RESTART_MS)) {
      if (await this.#isStopped()) continue
      const end = await this.#runOnce()
      if (end.is === 'again') continue
      if (end.is !== 'failed' && end.is !== 'unstarted') return end.is
      if (isOver()) break
      failures = end.is === 'failed' && end.wellMs > STEADY_MS ? 1 : failures + 1
      const next = failures < FAILURES_MAX ? ', and is started again' : ''
      say(end.is === 'failed' ? `the program ${end.how}${next}` : end.problem)
      if (failures < FAILURES_MAX) continue
      runner.noteFailure(end.is === 'failed' ? `it ${end.how}` : end.problem)
      return 'failing'
    }
    return 'finished'
  }

  /** Whether the program must not start now, as after `functions stop` (stopping.ts). */
  async #isStopped(): Promise<boolean> {
    const { runner, say, stop } = this.#parts
    const { client, keys } = this.term.store
    const asking = linkedSignal(stop, this.term.ended)
    try {
      const item = await client.getItem(keys.stopped, { signal: asking.signal })
      if (item !== null) await this.#log.stored()
      if (item !== null && runner.stoppedAt === undefined) say('the program is stopped on purpose')
      if (item !== null) runner.noteFailure(null)
      runner.stoppedAt = item?.revision
      return item !== null
    } catch {
      return true
    } finally {
      asking.abort()
    }
  }

  async #runOnce(): Promise<RunEnd> {
    const { launcher, settings, runner, stop } = this.#parts
    const { term, gate } = this
    const ending = linkedSignal(stop)
    let steady: NodeJS.Timeout | undefined
    onAbort(ending.signal, () => {
      this.targets = null
      clearTimeout(steady)
    })
    void untilPut(term.store, term.store.keys.stopped, ending.signal).then(() => ending.abort())
    try {
      const end = await launcher.run({
        term,
        gate,
        stop: ending.signal,
        session: {
          synced: settings.fsync === 'local' ? null : gate,
          files: this.#files,
          room: () => this.#log.room(),
          onFailure: (error) => this.#fail(error),
        },
        serve: (targets) => {
          if (ending.signal.aborted) return
          this.targets = targets
          steady = setTimeout(() => runner.noteFailure(null), STEADY_MS)
        },
        print: (line) => this.#output.add(line),
      })
      return ending.signal.aborted && !stop.aborted ? { is: 'again' } : end
    } finally {
      ending.abort()
    }
  }

  /** Ends the term, after which the copy is compared with the cluster's and repaired. */
  #fail({ message }: Error): void {
    if (this.term.ended.aborted) return
    this.#files.copy.reach = Number.POSITIVE_INFINITY
    this.#parts.say(`the local copy cannot be used: ${message}`)
    void this.term.lease.release()
  }
}
