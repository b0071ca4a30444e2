/**
 * The state machine whose functions run in another program. Only an answer of the program decides
 * what a command does. A crash or a timeout may happen on one member alone, so it must not skip the
 * command. The program is restarted once, and if that fails too, the node stops.
 */

import { decodeJsonObject } from '../../base/json.ts'
import { encodeAsciiJson } from '../../base/pure/ascii-json.ts'
import { MalformedError } from '../../protocol/bytes.ts'
import { callIn } from '../state/defined/defined-machine.ts'
import { hashItem, lanesOfHex, MultisetHash } from '../state/hash.ts'
import type { Restorer, StateMachine } from '../state/machine.ts'
import type { Journal, Program } from './program.ts'
import { QueryGuard } from './query-guard.ts'

const PIECE_BYTES = 64 * 1024
const HASH_CHARS = 16
const NAME_CHARS_MAX = 64
const NO_CALL = encodeAsciiJson({ error: 'this is no call of a function' })
/**
 * A restart of the program replays the journal: the commands since its last snapshot. To keep that
 * short, a new snapshot is taken once their execution times add up to this.
 */
const JOURNAL_MS = 100
/**
 * Extends JOURNAL_MS to this many times the duration of the last snapshot, if that is longer, so
 * that a large state is written less often.
 */
const JOURNAL_PER_SNAPSHOT = 5

export class ProgramMachine implements StateMachine {
  readonly name: string
  readonly #program: Program
  readonly #guard: QueryGuard
  readonly #journal: Journal
  /**
   * The hash of all commands and their results. Snapshots are not hashed, because two of one state
   * may differ, for example in key order.
   */
  readonly #hash: MultisetHash
  #journalMsLeft = JOURNAL_MS

  constructor(
    program: Program,
    snapshot = program.initial,
    hash = new MultisetHash(),
    guard = new QueryGuard(program),
  ) {
    this.name = program.name
    this.#program = program
    this.#guard = guard
    this.#journal = { snapshot, commands: [] }
    this.#hash = hash
  }

  apply(operation: Uint8Array): Uint8Array {
    const call = callIn(operation)
    if (call === null) return NO_CALL
    const request = encodeAsciiJson({ type: 'apply', ...call })
    const startedMs = performance.now()
    const what = `the command ${quoted(call.name)}`
    const result = this.#program.apply(this.#journal, request, what)
    const isUndone = this.#journal.commands.at(-1)?.request !== request
    if (!isUndone) this.#guard.applied(this.#journal, what)
    this.#hash.add(hashItem(operation, result, this.#hash.lanes.a >>> 0))
    this.#journalMsLeft -= performance.now() - startedMs
    if (this.#journalMsLeft < 0) this.#compact()
    return result
  }

  /** A query changes nothing, so its failure concerns only its caller. */
  query(query: Uint8Array): Uint8Array {
    const call = callIn(query)
    if (call === null) return NO_CALL
    const request = encodeAsciiJson({ type: 'query', ...call })
    try {
      return this.#guard.answer(this.#journal, request, `the query ${quoted(call.name)}`)
    } catch (error) {
      return encodeAsciiJson({ error: (error as Error).message })
    }
  }

  hash(): string {
    return this.#hash.hex()
  }

  clone(): ProgramMachine {
    this.#compact()
    const hash = new MultisetHash(this.#hash.lanes)
    return new ProgramMachine(this.#program, this.#journal.snapshot, hash, this.#guard)
  }

  /** Yields the hash, then the snapshot of the program. */
  *pieces(): Iterable<Uint8Array> {
    this.#compact()
    const { snapshot } = this.#journal
    yield Buffer.from(this.hash())
    for (let at = 0; at < snapshot.length; at += PIECE_BYTES) {
      yield snapshot.subarray(at, at + PIECE_BYTES)
    }
  }

  /**
   * Restoring only keeps the snapshot. It is sent to the program when the restored machine first
   * needs the program.
   */
  restorer(): Restorer {
    const pieces: Buffer[] = []
    return {
      write: (piece) => void pieces.push(Buffer.from(piece)),
      finish: () => {
        const bytes = Buffer.concat(pieces)
        const lanes = lanesOfHex(bytes.toString('latin1', 0, HASH_CHARS))
        const snapshot = bytes.subarray(HASH_CHARS)
        const isAnswer = !snapshot.includes('\n') && decodeJsonObject(snapshot)?.value !== undefined
        if (lanes === null || !isAnswer) {
          throw new MalformedError(
            'the state in the snapshot is damaged, or was not written by a --machine-exec program',
          )
        }
        return new ProgramMachine(this.#program, snapshot, new MultisetHash(lanes), this.#guard)
      },
    }
  }

  #compact(): void {
    const startedMs = performance.now()
    this.#program.compact(this.#journal)
    const tookMs = performance.now() - startedMs
    this.#journalMsLeft = Math.max(JOURNAL_MS, JOURNAL_PER_SNAPSHOT * tookMs)
  }
}

/**
 * Truncates and quotes a function name, because a client chooses it and the node's log shows it.
 */
function quoted(name: string): string {
  return JSON.stringify(name.slice(0, NAME_CHARS_MAX))
}
