/**
 * Keeps the queries of a `--machine-exec` program from changing its member's state, and logs those
 * that try. Only a snapshot shows a change. The correct state is the *journal*: the program's last
 * snapshot and the commands since.
 *
 * While snapshots are small, one is compared after each query. For a large state that costs too
 * much, so queries go to a second process, the *twin*, which also runs each command. The first
 * process, which gives all results and snapshots, then never sees a query, and the twin is compared
 * with it only now and then.
 */
import { decodeJsonObject } from '../../base/json.ts'
import { encodeAsciiJson } from '../../base/pure/ascii-json.ts'
import type { Journal, Program } from './program.ts'

const SMALL_SNAPSHOT_BYTES = 32 * 1024
/** Routine checks of the twin take at most this share of the time. */
const CHECK_SHARE = 1 / 50
/** After a query has changed the state, or may have, this many further calls of it are checked. */
const PROBATION_CALLS = 16
/** The most query names that are tracked. It needs a limit because clients choose the names. */
const NAMES_MAX = 256
/**
 * Two snapshots count as different states only if restoring and printing each one gives stable
 * bytes this many times. Small ones need more rounds, because a random key order often repeats by
 * chance.
 */
const CONFIRMATIONS = { small: 8, large: 2 }

export class QueryGuard {
  readonly #program: Program
  /**
   * For each query, how many more calls are checked on the twin. The first call of a new query is
   * checked.
   */
  readonly #checksLeft = new Map<string, number>()
  /** The queries that the twin has run since its last check. */
  readonly #unchecked = new Set<string>()
  #twin: Program | 'none yet' | 'does not start' = 'none yet'
  #checkDueMs = 0

  constructor(program: Program) {
    this.#program = program
  }

  /**
   * Returns the result of the query, or an error result if a check finds that it changed the state.
   * `what` names the query. Throws MachineError.
   */
  answer(journal: Journal, request: Uint8Array, what: string): Uint8Array {
    const program = this.#answerer(journal)
    const result = program.query(journal, request, what)
    const isTwin = program !== this.#program
    if (isTwin && !this.#takeCheck(what, result)) {
      if (this.#unchecked.size < NAMES_MAX) this.#unchecked.add(what)
      return result
    }
    const earlier = isTwin ? this.#takeUnchecked() : []
    const startedMs = performance.now()
    const hasChanged = this.#hasChanged(program, journal)
    this.#checkDueMs = startedMs + (performance.now() - startedMs) / CHECK_SHARE
    if (!hasChanged) return result
    if (earlier.length === 0) return this.#refuse(what)
    // An earlier, unchecked query may have been the cause. Run this one again on the restored twin
    // to find out.
    const again = program.query(journal, request, what)
    if (this.#hasChanged(program, journal)) return this.#refuse(what)
    this.#suspect(earlier)
    return again
  }

  /** Call it when a command has entered the journal. */
  applied(journal: Journal, what: string): void {
    if (typeof this.#twin === 'string' || this.#twin.follow(journal, what)) return
    this.#suspect(this.#takeUnchecked())
  }

  /**
   * Returns the process that answers a query. If that is the first process, it takes a fresh
   * snapshot into the journal now, to compare with the one after the query.
   */
  #answerer(journal: Journal): Program {
    if (isSmall(journal)) this.#program.compact(journal)
    if (isSmall(journal)) return this.#program
    if (this.#twin === 'none yet') this.#twin = this.#program.startTwin() ?? 'does not start'
    if (typeof this.#twin !== 'string') return this.#twin
    this.#program.compact(journal)
    return this.#program
  }

  #takeCheck(what: string, result: Uint8Array): boolean {
    let left = this.#checksLeft.get(what)
    // A new query name is tracked only once the query succeeds, so that names which the program
    // does not know cannot fill `#checksLeft`.
    if (left === undefined && this.#checksLeft.size < NAMES_MAX) {
      left = decodeJsonObject(result)?.error === undefined ? 1 : 0
    }
    if (!left) return performance.now() >= this.#checkDueMs
    this.#checksLeft.set(what, left - 1)
    return true
  }

  #takeUnchecked(): string[] {
    const queries = [...this.#unchecked]
    this.#unchecked.clear()
    return queries
  }

  /**
   * Whether the process's state differs from the journal's. After any difference between the
   * snapshots, the process is restored before its next request.
   */
  #hasChanged(program: Program, journal: Journal): boolean {
    this.#program.compact(journal)
    const right = journal.snapshot
    const found = program.snapshot(journal)
    if (found.equals(right)) return false
    // Two snapshots of one state may differ, as in the order of a hash table or in a timestamp.
    const rightAgain = program.reprint(right)
    const foundAgain = program.reprint(found)
    if (foundAgain.equals(rightAgain)) return false
    for (let round = 1; round < CONFIRMATIONS[isSmall(journal) ? 'small' : 'large']; round++) {
      if (!program.reprint(right).equals(rightAgain)) return false
      if (!program.reprint(found).equals(foundAgain)) return false
    }
    return true
  }

  #refuse(what: string): Uint8Array {
    this.#suspect([what])
    return encodeAsciiJson({
      error: `${what} changed the state, which only a command may do; the change was undone`,
    })
  }

  #suspect(queries: readonly string[]): void {
    if (queries.length === 0) return
    this.#program.log('warn', 'machine.query-changed-state', { what: queries.join(' or ') })
    for (const what of queries) {
      const hasRoom = this.#checksLeft.has(what) || this.#checksLeft.size < NAMES_MAX
      if (hasRoom) this.#checksLeft.set(what, PROBATION_CALLS)
    }
  }
}

function isSmall({ snapshot }: Journal): boolean {
  return snapshot.length <= SMALL_SNAPSHOT_BYTES
}
