/** Runs the program on the volume for one term. */
import { setTimeout as sleep } from 'node:timers/promises'
import { onAbort } from '../client/signals.ts'
import { durationText } from '../diagnosis/finding.ts'
import type { Gate } from '../hosting/gate.ts'
import type { VolumeSettings } from '../protocol/volume-records.ts'
import type { LocalCopy } from './copy/local-copy.ts'
import { FileSystem } from './fuse/file-system.ts'
import { LogWriter } from './log/log-writer.ts'
import { type LogLimits, Upkeep } from './log/upkeep.ts'
import type { Covers } from './program/covers.ts'
import { Program } from './program/program.ts'
import { matcherOf } from './settings.ts'
import type { BaseRecord } from './store.ts'
import { OwnTargets, reserveTargets } from './targets.ts'
import type { Term } from './term.ts'

/** After this many failures in a row, another machine gets its turn. */
const FAILURES_MAX = 3
/** A failure after this time counts as the first one. */
const STEADY_MS = 30_000
/** A program that does not handle SIGTERM ends with 143. */
const STOPPED_CODES = [0, 143]
const RESTART_MS = 500
/** How long a stop waits for the cluster to take the last changes. */
const LAST_CHANGES_MS_MAX = 30_000
/** A stop that takes longer than this is announced. */
const QUIET_STOP_MS = 5000

export interface PrimaryParts {
  readonly command: readonly string[]
  readonly folder: string
  readonly env: NodeJS.ProcessEnv
  /** The ports at which the program listens. */
  readonly targets: readonly number[]
  readonly settings: VolumeSettings
  /** Returns what the program must not see of this machine, at each of its starts. */
  readonly covers: () => Promise<Covers>
  /** The time from SIGTERM to SIGKILL. */
  readonly stopMs: number
  readonly limits: LogLimits
  readonly say: (line: string) => void
  /** Takes why the program keeps failing, or null once it runs steadily. */
  readonly noteFailure: (text: string | null) => void
  /** Aborts when the program is to stop. */
  readonly stop: AbortSignal
}

/**
 * `finished` means that the program has ended with exit code 0, or was stopped, and that all of its
 * changes are stored. So they are after `cut short`, but the program has not stopped well. After
 * `deposed` some may not be, but no answer has depended on those.
 */
export type TermEnd = 'finished' | 'cut short' | 'failing' | 'deposed'

export class Primary {
  readonly term: Term
  /**
   * An answer may pass, and a sync return, when a successor would get the changes before it, and
   * the lease cannot have ended.
   */
  readonly gate: Gate
  /** Set while the program is to get new connections. */
  targets: OwnTargets | null = null
  #program: Program | null = null
  #isCutShort = false
  readonly #parts: PrimaryParts
  readonly #log: LogWriter
  readonly #upkeep: Upkeep
  readonly #files: FileSystem

  /** `copy` must hold the whole log. */
  constructor(parts: PrimaryParts, term: Term, copy: LocalCopy, base: BaseRecord) {
    const log = new LogWriter(term, copy.sequence, () => this.#upkeep)
    this.term = term
    this.#parts = parts
    this.#log = log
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

  /** Passes a signal to the program's main process. */
  signal(name: NodeJS.Signals): void {
    this.#program?.signal(name)
  }

  /** The caller must end the term afterwards. */
  async run(): Promise<TermEnd> {
    const { term } = this
    const { stop, stopMs } = this.#parts
    for (const entry of await term.persist((signal) => term.store.log(signal)))
      this.#upkeep.note(entry)
    this.#upkeep.run().catch((error) => this.#fail(error))
    const timers: NodeJS.Timeout[] = []
    const giveUpIn = (ms: number): void =>
      void timers.push(setTimeout(() => void term.lease.release(), ms))
    const forget = onAbort(stop, () => {
      this.targets = null
      // This also frees a program that is blocked because the cluster takes no writes.
      giveUpIn(stopMs + LAST_CHANGES_MS_MAX)
    })
    try {
      const end = await this.#keepRunning()
      forget()
      const forgetLast = onAbort(stop, () => giveUpIn(LAST_CHANGES_MS_MAX))
      const stored = this.#log
        .stored()
        .then(() => this.#upkeep.repair)
        .finally(forgetLast)
      return await stored.then(
        () => (term.ended.aborted ? 'deposed' : end),
        () => 'deposed',
      )
    } finally {
      forget()
      for (const timer of timers) clearTimeout(timer)
      const { copy } = this.#files
      copy.sequence = Math.max(copy.sequence, this.#upkeep.sequence)
    }
  }

  async #keepRunning(): Promise<TermEnd> {
    const { stop, say, targets, noteFailure } = this.#parts
    const isOver = (): boolean => stop.aborted || this.term.ended.aborted
    for (let failures = 0; !isOver(); await sleep(RESTART_MS)) {
      const startMs = performance.now()
      const { problem, release } = await reserveTargets(targets)
      const code = problem === null ? await this.#runOnce().finally(release) : null
      if (isOver() || code === 0) break
      failures = performance.now() - startMs > STEADY_MS ? 1 : failures + 1
      const how = code === null ? 'was killed' : `has ended with exit code ${code}`
      say(problem ?? `the program ${how}${failures < FAILURES_MAX ? ', and is started again' : ''}`)
      if (failures < FAILURES_MAX) continue
      noteFailure(problem ?? `it ${how}`)
      return 'failing'
    }
    return this.#isCutShort ? 'cut short' : 'finished'
  }

  async #runOnce(): Promise<number | null> {
    const { command, folder, env, stop, stopMs, settings, say } = this.#parts
    const covers = await this.#parts.covers()
    if (stop.aborted || this.term.ended.aborted) return null
    const program = new Program({
      command,
      folder,
      env,
      covers,
      synced: settings.fsync === 'local' ? null : this.gate,
      files: this.#files,
      room: () => this.#log.room(),
      onFailure: (error) => this.#fail(error),
    })
    this.#program = program
    this.targets = new OwnTargets(program.processes, say)
    const timers = [setTimeout(() => this.#parts.noteFailure(null), STEADY_MS)]
    let isKilled = false
    const kill = (): void => {
      isKilled = true
      say(`the program has not stopped within ${durationText(stopMs)}, and is killed`)
      program.kill()
    }
    const listeners = [
      onAbort(stop, () => {
        program.stop()
        const waiting = `waiting up to ${durationText(stopMs)} for the program to stop`
        timers.push(setTimeout(kill, stopMs), setTimeout(say, QUIET_STOP_MS, waiting))
      }),
      onAbort(this.term.ended, () => program.kill()),
    ]
    try {
      const code = await program.ended
      const hasFailed = stop.aborted && code !== null && !STOPPED_CODES.includes(code)
      if (hasFailed) say(`the program has ended with exit code ${code} while it stopped`)
      this.#isCutShort = isKilled || hasFailed
      return code
    } finally {
      this.#program = this.targets = null
      for (const timer of timers) clearTimeout(timer)
      for (const forget of listeners) forget()
    }
  }

  /** Ends the term, after which the copy is compared with the cluster's and repaired. */
  #fail({ message }: Error): void {
    if (this.term.ended.aborted) return
    this.#parts.say(`the local copy cannot be used: ${message}`)
    void this.term.lease.release()
  }
}
