/** Runs the program on the volume for one term. */
import { setTimeout as sleep } from 'node:timers/promises'
import { onAbort } from '../client/signals.ts'
import type { Gate } from '../functions/serving/gate.ts'
import type { LocalCopy } from './copy/local-copy.ts'
import { FileSystem } from './fuse/file-system.ts'
import { LogWriter } from './log/log-writer.ts'
import { type LogLimits, Upkeep } from './log/upkeep.ts'
import { Program } from './program.ts'
import type { BaseRecord } from './store.ts'
import { whyTargetsAreTaken } from './targets.ts'
import type { Term } from './term.ts'

/** After this many failures in a row, another machine gets its turn. */
const FAILURES_MAX = 3
/** A failure after this time counts as the first one. */
const STEADY_MS = 30_000
const RESTART_MS = 500
/** How long a stop waits for the cluster to take the last changes. */
const LAST_CHANGES_MS_MAX = 30_000

export interface PrimaryParts {
  readonly command: readonly string[]
  readonly folder: string
  readonly env: NodeJS.ProcessEnv
  /** The ports at which the program listens. */
  readonly targets: readonly number[]
  readonly isLocal: (path: string) => boolean
  readonly limits: LogLimits
  readonly say: (line: string) => void
  /** Takes why the program keeps failing, or null once it runs steadily. */
  readonly noteFailure: (text: string | null) => void
  /** Aborts when the program is to stop. */
  readonly stop: AbortSignal
}

/**
 * `finished` means that the program has ended with exit code 0, or was stopped, and that all of its
 * changes are stored. After `deposed` some may not be, but no answer has depended on those.
 */
export type TermEnd = 'finished' | 'failing' | 'deposed'

export class Primary {
  readonly term: Term
  /** An answer may pass when the changes before it are stored, and the lease cannot have ended. */
  readonly gate: Gate
  /** Whether the program is to get new connections. */
  isServing = false
  readonly #parts: PrimaryParts
  readonly #log: LogWriter
  readonly #upkeep: Upkeep
  readonly #files: FileSystem

  /** `copy` must hold the whole log. */
  constructor(parts: PrimaryParts, term: Term, copy: LocalCopy, base: BaseRecord) {
    const log = new LogWriter(term, copy.sequence, (entry) => this.#upkeep.note(entry))
    this.term = term
    this.#parts = parts
    this.#log = log
    this.#upkeep = new Upkeep({ term, copy, log }, base, parts.limits)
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
      isLocal: parts.isLocal,
      refusedName,
      log: (change) => log.add(change),
    })
    this.gate = {
      get isOpen(): boolean {
        return log.isStored && term.lease.isOpen
      },
      opened: () => log.stored().then(() => term.lease.opened()),
    }
  }

  /** The caller must end the term afterwards. */
  async run(): Promise<TermEnd> {
    const { term } = this
    const { stop } = this.#parts
    for (const entry of await term.persist((signal) => term.store.log(signal)))
      this.#upkeep.note(entry)
    this.#upkeep.run().catch((error) => this.#fail(error))
    let timer: NodeJS.Timeout | undefined
    const forget = onAbort(stop, () => {
      this.isServing = false
      // This also frees a program that is blocked because the cluster takes no writes.
      timer = setTimeout(() => void term.lease.release(), LAST_CHANGES_MS_MAX)
    })
    try {
      const end = await this.#keepRunning()
      return await this.#log.stored().then(
        () => end,
        () => 'deposed',
      )
    } finally {
      forget()
      clearTimeout(timer)
    }
  }

  async #keepRunning(): Promise<TermEnd> {
    const { stop, say, targets, noteFailure } = this.#parts
    const isOver = (): boolean => stop.aborted || this.term.ended.aborted
    for (let failures = 0; !isOver(); await sleep(RESTART_MS)) {
      const startMs = performance.now()
      const problem = await whyTargetsAreTaken(targets)
      const code = problem === null && !isOver() ? await this.#runOnce() : null
      if (isOver() || code === 0) break
      failures = performance.now() - startMs > STEADY_MS ? 1 : failures + 1
      const how = code === null ? 'was killed' : `has ended with exit code ${code}`
      say(problem ?? `the program ${how}${failures < FAILURES_MAX ? ', and is started again' : ''}`)
      if (failures < FAILURES_MAX) continue
      noteFailure(problem ?? `it ${how}`)
      return 'failing'
    }
    return 'finished'
  }

  async #runOnce(): Promise<number | null> {
    const { command, folder, env, stop } = this.#parts
    const program = new Program({
      command,
      folder,
      env,
      files: this.#files,
      room: () => this.#log.room(),
      onFailure: (error) => this.#fail(error),
    })
    this.isServing = true
    const steady = setTimeout(() => this.#parts.noteFailure(null), STEADY_MS)
    const listeners = [
      onAbort(stop, () => program.stop()),
      onAbort(this.term.ended, () => program.kill()),
    ]
    try {
      return await program.ended
    } finally {
      this.isServing = false
      clearTimeout(steady)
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
