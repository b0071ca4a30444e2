/**
 * A state machine from plain functions over a JSON state. A command changes the state in place, as
 * if it were an ordinary object; what it changed counts only when it returns, so a command that
 * throws changes nothing. Pure.
 *
 * All members run the same commands on the same state, and must get the same result. So whatever
 * differs between hosts, such as the time, must be passed to a command as an argument. What JSON
 * cannot hold is refused: it would be another value after a restart.
 */

import { decodeAsciiJson, encodeAsciiJson } from '../../../base/pure/ascii-json.ts'
import { MalformedError } from '../../../protocol/bytes.ts'
import { TREE_LEVEL } from '../../../protocol/levels.ts'
import type { Restorer, StateMachine } from '../machine.ts'
import { DEPTH_MAX, type JsonState } from './json-state.ts'
import { PatchedState } from './patched-state.ts'
import { TreeState } from './tree-state.ts'

// biome-ignore lint/suspicious/noExplicitAny: the functions of a program take and return what they like
type Functions<State> = Readonly<Record<string, (state: State, ...args: any[]) => unknown>>

export interface MachineDefinition<State> {
  /** The name of the machine. Members whose machines have different names do not form a cluster. */
  readonly name?: string
  /** Raise it when old and new code would differ in any result. */
  readonly version?: number | string
  /** The state before the first command. States, arguments and results must be JSON values. */
  readonly initial: State
  /** Each changes `state` and returns a result. */
  readonly commands: Functions<State>
  /** Each reads `state` and returns an answer. */
  readonly queries?: Functions<State>
}

/** The `name` of a StateMachine: `votes`, or `votes@2` with a version. */
export function versionedName(of: { readonly name?: string; readonly version?: unknown }): string {
  const { name = 'unnamed', version = null } = of
  return version === null ? name : `${name}@${version}`
}

/** Decodes a function call (protocol/calls.ts). Returns null if it is malformed. */
export function callIn(bytes: Uint8Array): { name: string; args: unknown[] } | null {
  const parts = isShallow(bytes) ? decodeAsciiJson(bytes) : undefined
  const [name, ...args] = Array.isArray(parts) ? parts : []
  return typeof name === 'string' ? { name, args } : null
}

type Answer = { readonly value: unknown } | { readonly error: string }

const PIECE_BYTES = 64 * 1024

/**
 * Runs a function with a fixed locale and time zone, and refuses random numbers in a command
 * (node/machines/fixed-globals.ts).
 */
export type Isolate = <T>(kind: 'command' | 'query', run: () => T) => T

export class DefinedMachine<State> implements StateMachine {
  readonly name: string
  readonly #definition: MachineDefinition<State>
  /** @internal */
  readonly allowsOverlappingClones = true
  readonly #isolate: Isolate
  /**
   * Whether the state is a TreeState. The default applies outside a cluster, where `useLevel` is
   * never called.
   */
  #isTree = true
  /** The state. It stays encoded until its first use, because a clone only needs the bytes. */
  #kept: JsonState | Uint8Array

  constructor(
    definition: MachineDefinition<State>,
    isolate: Isolate,
    kept: JsonState | Uint8Array = encodeAsciiJson(definition.initial ?? null),
  ) {
    this.name = versionedName(definition)
    this.#definition = definition
    this.#isolate = isolate
    this.#kept = kept
  }

  useLevel(level: number): void {
    const isTree = level >= TREE_LEVEL
    if (isTree === this.#isTree) return
    this.#isTree = isTree
    // The state is converted here and not lazily, or the conversion would count against the next
    // command's `--machine-timeout`.
    this.#kept = this.#stateOf(decodeAsciiJson(this.#bytes))
  }

  apply(operation: Uint8Array): Uint8Array {
    return this.#call('command', operation, this.#definition.commands)
  }

  query(query: Uint8Array): Uint8Array {
    return this.#call('query', query, this.#definition.queries ?? {})
  }

  hash(): string {
    return this.#state.hash()
  }

  clone(): DefinedMachine<State> {
    return this.#withState(this.#bytes)
  }

  *pieces(): Iterable<Uint8Array> {
    const bytes = this.#bytes
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
      yield bytes.subarray(at, at + PIECE_BYTES)
    }
  }

  restorer(): Restorer {
    const pieces: Uint8Array[] = []
    return {
      write: (piece) => void pieces.push(new Uint8Array(piece)),
      finish: () => {
        const bytes = joined(pieces)
        const state = isShallow(bytes) ? decodeAsciiJson(bytes) : undefined
        if (state === undefined)
          throw new MalformedError(
            `the snapshot cannot be restored: its state is not JSON, or is nested deeper than ${DEPTH_MAX} levels`,
          )
        return this.#withState(this.#stateOf(state))
      },
    }
  }

  #withState(kept: JsonState | Uint8Array): DefinedMachine<State> {
    const machine = new DefinedMachine(this.#definition, this.#isolate, kept)
    machine.#isTree = this.#isTree
    return machine
  }

  #stateOf(json: unknown): JsonState {
    return this.#isTree ? new TreeState(json) : new PatchedState(json)
  }

  get #state(): JsonState {
    if (this.#kept instanceof Uint8Array) this.#kept = this.#stateOf(decodeAsciiJson(this.#kept))
    return this.#kept
  }

  get #bytes(): Uint8Array {
    return this.#kept instanceof Uint8Array ? this.#kept : this.#kept.encode()
  }

  /** Runs the function that the bytes name (protocol/calls.ts). */
  #call(kind: 'command' | 'query', call: Uint8Array, functions: Functions<State>): Uint8Array {
    const { name, args = [] } = callIn(call) ?? {}
    const known = name !== undefined && Object.hasOwn(functions, name) ? functions[name] : undefined
    if (known === undefined) {
      return encodeAsciiJson({ error: `there is no function "${name}": ${CALL_OR_ASK}` })
    }
    const state = this.#state
    const run = (value: unknown): unknown => atOnce(known(value as State, ...args))
    const answer = (): Answer => {
      try {
        return { value: kind === 'command' ? state.change(run) : state.read(run) }
      } catch (error) {
        return { error: this.#isTree ? portableReasonOf(error) : reasonOf(error) }
      }
    }
    return encodeAsciiJson(this.#isTree ? this.#isolate(kind, answer) : answer())
  }
}

const CALL_OR_ASK = '`call` runs commands, `ask` runs queries'

/**
 * Refuses a promise as a result: an async function would resume after the state has changed.
 * Returns any other value.
 */
function atOnce(value: unknown): unknown {
  const later = value as { readonly then?: (done: undefined, failed: () => void) => void } | null
  if (typeof later?.then !== 'function') return value
  later.then(undefined, () => {})
  throw new Error('a function of a state machine cannot wait')
}

/** The byte values of JSON's punctuation. */
const QUOTE = 0x22
const BACKSLASH = 0x5c
const LIST = 0x5b
const LIST_END = 0x5d
const OBJECT = 0x7b
const OBJECT_END = 0x7d

/**
 * Whether the nesting depth of this JSON is at most DEPTH_MAX + 1. The extra level is the state
 * itself, or the array that holds a call.
 */
function isShallow(json: Uint8Array): boolean {
  let depth = 0
  let isText = false
  for (let at = 0; at < json.length && depth <= DEPTH_MAX + 1; at++) {
    const char = json[at]
    if (char === QUOTE) isText = !isText
    else if (isText) at += char === BACKSLASH ? 1 : 0
    else if (char === LIST || char === OBJECT) depth++
    else if (char === LIST_END || char === OBJECT_END) depth--
  }
  return depth <= DEPTH_MAX + 1
}

/** The messages of these errors differ between runtimes and their versions. */
const ERRORS_OF_RUNTIMES = [TypeError, RangeError, ReferenceError, SyntaxError, EvalError, URIError]

/**
 * Returns an error's message. If immer wrote it, or the error's class is one that runtimes throw,
 * returns a fixed text with the error's name instead, because a result must be the same on every
 * member.
 */
function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return `${error}`
  const isOwn = !ERRORS_OF_RUNTIMES.some((kind) => error instanceof kind)
  if (isOwn && !error.message.startsWith('[Immer]')) return error.message
  return `the function failed with a ${error.name}`
}

/**
 * Like `reasonOf`, but also hides the messages that a runtime generates for `atob`, `assert` and
 * the like, and accepts any thrown value.
 */
function portableReasonOf(error: unknown): string {
  try {
    const { name, generatedMessage, [Symbol.toStringTag]: tag } = Object(error)
    const isOfRuntime = tag === 'DOMException' || generatedMessage === true
    return isOfRuntime ? `the function failed with a ${name}` : `${reasonOf(error)}`
  } catch {
    return 'the function threw a value that is no Error'
  }
}

function joined(pieces: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(pieces.reduce((sum, piece) => sum + piece.length, 0))
  let at = 0
  for (const piece of pieces) {
    bytes.set(piece, at)
    at += piece.length
  }
  return bytes
}
