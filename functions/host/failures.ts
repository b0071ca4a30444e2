/**
 * Judges whether one version of a function keeps failing on this host, and knows its last error.
 */
import { isServer, type WorkerdBindings } from '../store/workerd-bindings.ts'

/** Failures count for this long. */
const WINDOW_MS = 5 * 60_000
/** An app counts as down after this many exits, or failed background runs. */
const REPEATS_MIN = 3
/** The share of errors is computed over at least this many of the latest requests. */
const REQUESTS_MIN = 20
/**
 * An app also counts as down if at least ERRORS_MIN requests have failed, and they are at least
 * ERROR_SHARE_MIN of all its requests.
 */
const ERRORS_MIN = 5
const ERROR_SHARE_MIN = 0.25
/**
 * The quoted error changes at most this often, because each change is a write to the store
 * (presence.ts).
 */
const QUOTE_MS = 10_000
const ERROR_CHARS_MAX = 300
const ERROR_LINE = /^(?!\s+at ).*(Uncaught|Error\b|Exception\b|\berror:|the program must)/
/** Matches the lines that only follow from another error, or from a visitor who has left. */
const ECHO = /^Caused by: |the server has ended|Network connection lost/

export interface Failing {
  /**
   * How the function fails. This text quotes no output of the function, because any read token can
   * see it in the status.
   */
  readonly symptom: string
  readonly error: string | undefined
}

/** The running totals of requests, and of those that were answered with 500. */
export interface Totals {
  readonly requests: number
  readonly thrown: number
}

interface Sample extends Totals {
  readonly atMs: number
  /**
   * Whether there was an uncaught error, as 0 or 1. Errors are not counted, because one error may
   * be printed several times.
   */
  readonly uncaught: number
}

export class Failures {
  readonly #now: () => number
  #totals: Totals
  #samples: Sample[] = []
  #uncaught = 0
  #endsMs: number[] = []
  /** The failed runs of each handler since its last success. */
  readonly #runs = new Map<string, { readonly count: number; readonly atMs: number }>()
  #error: { readonly text: string; readonly atMs: number } | undefined
  #quoted: { readonly text: string; readonly atMs: number } | undefined

  constructor(totals: Totals, now = (): number => performance.now()) {
    this.#totals = totals
    this.#now = now
  }

  /** Like all texts that this class gets, the line must have its secrets redacted. */
  printed(line: string, bindings?: WorkerdBindings): void {
    const start = line.slice(0, ERROR_CHARS_MAX)
    if (!ERROR_LINE.test(start) || ECHO.test(start)) return
    this.#note(start)
    if (start.startsWith(mayCatch(bindings) ? 'Uncaught in alarm()' : 'Uncaught')) this.threw()
  }

  /** Counts an uncaught error, whose text is printed separately. */
  threw(): void {
    this.#uncaught = 1
  }

  /** Counts an end of the process. A server that ends inside it has printed its reason. */
  ended(reason?: string): void {
    this.#endsMs = [...this.#endsMs, this.#now()].slice(-REPEATS_MIN)
    if (reason !== undefined) this.#note(reason)
  }

  ran(handler: string, error: string | null): void {
    if (error === null) {
      // workerd has also printed the errors of the failed runs as uncaught, so forget those too.
      if (this.#runs.delete(handler)) this.#samples = []
      return
    }
    const count = (this.#runs.get(handler)?.count ?? 0) + 1
    this.#runs.set(handler, { count, atMs: this.#now() })
    // workerd reports only the word `exception`, and prints the error itself.
    if (error !== 'exception') this.#note(error)
  }

  /** Call it about once a second. */
  judge(totals: Totals): Failing | null {
    const nowMs = this.#now()
    this.#sample(totals, nowMs)
    const symptom = this.#symptomSince(nowMs - WINDOW_MS)
    if (symptom === null || nowMs - (this.#quoted?.atMs ?? 0) >= QUOTE_MS) this.#quoted = undefined
    if (symptom === null) return null
    if (this.#error !== undefined && nowMs - this.#error.atMs < WINDOW_MS)
      this.#quoted ??= { text: this.#error.text, atMs: nowMs }
    return { symptom, error: this.#quoted?.text }
  }

  #note(error: string): void {
    this.#error = { text: briefError(error), atMs: this.#now() }
  }

  #sample(totals: Totals, atMs: number): void {
    const requests = totals.requests - this.#totals.requests
    const thrown = totals.thrown - this.#totals.thrown
    if (requests + this.#uncaught > 0)
      this.#samples.unshift({ atMs, requests, thrown, uncaught: this.#uncaught })
    this.#totals = totals
    this.#uncaught = 0
    let newer = 0
    this.#samples = this.#samples.filter((one) => {
      const isKept = newer < REQUESTS_MIN && atMs - one.atMs < WINDOW_MS
      newer += one.requests
      return isKept
    })
  }

  #symptomSince(sinceMs: number): string | null {
    if (this.#endsMs.filter((atMs) => atMs > sinceMs).length >= REPEATS_MIN)
      return 'it exits or crashes again and again'
    for (const [handler, { count, atMs }] of this.#runs)
      if (count >= REPEATS_MIN && atMs > sinceMs) return `its handler "${handler}" throws`
    const sumOf = (field: keyof Sample): number =>
      this.#samples.reduce((sum, one) => sum + one[field], 0)
    const errorsMin = Math.max(ERRORS_MIN, ERROR_SHARE_MIN * sumOf('requests'))
    if (sumOf('thrown') >= errorsMin) return 'its requests get status 500'
    return sumOf('uncaught') >= errorsMin ? 'it throws uncaught errors' : null
  }
}

/**
 * Whether an error that workerd prints as uncaught may really have been caught. It prints each
 * error that leaves an RPC method or a Workflow's step, although the caller may catch it. So such
 * lines count only for a server or a plain queue consumer. Other Workers report their uncaught
 * errors separately (../workerd/uncaught-line.ts).
 */
function mayCatch(bindings: WorkerdBindings | undefined): boolean {
  if (bindings === undefined || isServer(bindings)) return false
  const { consumers, classes, workflows } = bindings
  return consumers.length === 0 || classes.length + workflows.length > 0
}

/** Returns an error as one short line, without its stack. */
export function briefError(error: string): string {
  return error
    .slice(0, ERROR_CHARS_MAX)
    .replace(/\n\s+at .*/s, '')
    .replace(/\s+/g, ' ')
    .trim()
}
