/**
 * A state machine from plain functions over a JSON state. A command changes the state in place, as if it were an ordinary object; what it
 * changed counts only when it returns, so a command that throws changes nothing. Pure.
 *
 * All members run the same commands on the same state, and must get the same result. So a command is given everything that differs between
 * machines, such as the time, as an argument. What JSON cannot hold is refused: it would be another value after a restart.
 */
import { applyPatches, enablePatches, freeze, type Patch, produceWithPatches } from 'immer'
import { MalformedError } from '../../client/bytes.ts'
import { decodeAsciiJson, encodeAsciiJson } from '../raft/ascii-json.ts'
import { hashItem, MultisetHash } from './hash.ts'
import type { Restorer, StateMachine } from './machine.ts'

enablePatches()

// biome-ignore lint/suspicious/noExplicitAny: the functions of a program take and return what they like
type Functions<State> = Readonly<Record<string, (state: State, ...args: any[]) => unknown>>

export interface MachineDefinition<State> {
  /** Of StateMachine. */
  readonly name?: string
  /** Raise it when old and new code would differ in any result. */
  readonly version?: number | string
  /** Before the first command. All that a state, an argument and a result hold is JSON. */
  readonly initial: State
  /** Each changes `state` and returns a result. */
  readonly commands: Functions<State>
  /** Each reads `state` and returns an answer. */
  readonly queries?: Functions<State>
}

/** Makes the machines of such a definition: one for each node. Clients use `call` and `ask`. */
export function defineMachine<State>(definition: MachineDefinition<State>): () => StateMachine {
  return () => new DefinedMachine(definition)
}

const METHODS = ['apply', 'query', 'hash', 'clone', 'pieces', 'restorer'] as const

/**
 * From what `defineMachine` takes or returns, or from a StateMachine. For anything else it returns
 * the name of a method that is missing.
 */
export function machineOf(given: unknown): StateMachine | string {
  const { commands, apply } = (given ?? {}) as Record<string, unknown>
  const isDefinition = typeof commands === 'object' && commands !== null && apply === undefined
  const make = isDefinition ? defineMachine(given as MachineDefinition<unknown>) : given
  const machine = (typeof make === 'function' ? make() : make) as Partial<StateMachine> | null
  return METHODS.find((name) => typeof machine?.[name] !== 'function') ?? (machine as StateMachine)
}

/** The `name` of a StateMachine: `votes`, or `votes@2` with a version. */
export function versionedName(of: { readonly name?: string; readonly version?: unknown }): string {
  const { name = 'unnamed', version = null } = of
  return version === null ? name : `${name}@${version}`
}

/** Null when the bytes are no call of a function (client/calls.ts). */
export function callIn(bytes: Uint8Array): { name: string; args: unknown[] } | null {
  const parts = isShallow(bytes) ? decodeAsciiJson(bytes) : undefined
  const [name, ...args] = Array.isArray(parts) ? parts : []
  return typeof name === 'string' ? { name, args } : null
}

type Answer = { readonly value: unknown } | { readonly error: string }

const PIECE_BYTES = 64 * 1024
const NO_BYTES = new Uint8Array()

class DefinedMachine<State> implements StateMachine {
  readonly name: string
  readonly #definition: MachineDefinition<State>
  #state: State
  /** Of the state; null when it has changed since. */
  #encoded: Uint8Array | null = null

  constructor(definition: MachineDefinition<State>, state = frozen(definition.initial)) {
    this.#definition = definition
    this.name = versionedName(definition)
    this.#state = state
  }

  apply(operation: Uint8Array): Uint8Array {
    return resultOf(operation, this.#definition.commands, (run) => {
      let value: unknown
      const [, patches] = produceWithPatches(this.#state, (draft) => {
        value = asJson(run(draft as State))
      })
      this.#change(patches)
      return value
    })
  }

  query(query: Uint8Array): Uint8Array {
    const { queries = {} } = this.#definition
    return resultOf(query, queries, (run) => asJson(run(this.#state)))
  }

  hash(): string {
    const sum = new MultisetHash()
    sum.add(hashItem(NO_BYTES, this.#bytes, 0))
    return sum.hex()
  }

  clone(): DefinedMachine<State> {
    const copy = new DefinedMachine(this.#definition, this.#state)
    copy.#encoded = this.#encoded
    return copy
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
      write: (piece) => void pieces.push(piece.slice()),
      finish: () => {
        const bytes = joined(pieces)
        const state = isShallow(bytes) ? decodeAsciiJson(bytes) : undefined
        if (state === undefined) throw new MalformedError('the state is not JSON')
        return new DefinedMachine(this.#definition, frozen(state as State))
      },
    }
  }

  get #bytes(): Uint8Array {
    this.#encoded ??= encodeAsciiJson(this.#state)
    return this.#encoded
  }

  /** What was changed goes through JSON: -0 is 0 from now on, not only after a restart. */
  #change(patches: readonly Patch[]): void {
    if (patches.length === 0) return
    const plain = patches.map((patch) => {
      if (patch.op === 'remove') return patch
      check(patch.value, ['state', ...patch.path].join('.'), patch.path.length)
      return { ...patch, value: asJson(patch.value) }
    })
    this.#state = applyPatches(this.#state as object, plain) as State
    this.#encoded = null
  }
}

const WHICH_VERB = '`call` runs commands, `ask` runs queries'

/** Of the function that the bytes name (client/calls.ts). */
function resultOf<State>(
  call: Uint8Array,
  functions: Functions<State>,
  answer: (run: (state: State) => unknown) => unknown,
): Uint8Array {
  const { name, args = [] } = callIn(call) ?? {}
  const known = name !== undefined && Object.hasOwn(functions, name) ? functions[name] : undefined
  let result: Answer
  try {
    if (known === undefined) throw new Error(`there is no function "${name}": ${WHICH_VERB}`)
    result = { value: answer((state) => atOnce(known(state, ...args))) }
  } catch (error) {
    result = { error: reasonOf(error) }
  }
  return encodeAsciiJson(result)
}

/** A function that waits would go on when its state is another one. */
function atOnce(value: unknown): unknown {
  const later = value as { readonly then?: (done: undefined, failed: () => void) => void } | null
  if (typeof later?.then !== 'function') return value
  later.then(undefined, () => {})
  throw new Error('a function of a state machine cannot wait')
}

/** A deeper value could exhaust the stack of one member and not of another. */
const DEPTH_MAX = 64

/** Of JSON, as bytes. */
const [QUOTE, BACKSLASH] = [0x22, 0x5c]
const [LIST, LIST_END, OBJECT, OBJECT_END] = [0x5b, 0x5d, 0x7b, 0x7d]

/** Whether at most DEPTH_MAX + 1 lists and objects of this JSON lie in each other. The one more is the state itself, or the list of a call. */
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

/** The texts of these differ between runtimes and their versions. */
const ERRORS_OF_RUNTIMES = [TypeError, RangeError, ReferenceError, SyntaxError, EvalError, URIError]

/** A result is part of the replicated state, so it must be the same on every member. */
function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return `${error}`
  const isOwn = !ERRORS_OF_RUNTIMES.some((kind) => error instanceof kind)
  if (isOwn && !error.message.startsWith('[Immer]')) return error.message
  return `the function failed with a ${error.name}`
}

/** A copy, as it comes back from a snapshot. */
function asJson(value: unknown): unknown {
  return JSON.parse(JSON.stringify(value ?? null))
}

function frozen<State>(state: State): State {
  return freeze(asJson(state) as State, true)
}

/** Throws when JSON would lose the value or a part of it. `where` names it. */
function check(value: unknown, where: string, depth = 0): void {
  if (depth > DEPTH_MAX) throw new Error(`a state has at most ${DEPTH_MAX} levels`)
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return
  if (typeof value === 'number' && Number.isFinite(value)) return
  if (typeof value === 'object' && isPlain(value)) {
    for (const [key, item] of Object.entries(value)) check(item, `${where}.${key}`, depth + 1)
    return
  }
  const kind = typeof value === 'object' ? 'an object with a class of its own' : `${value}`
  throw new Error(`${where} would be ${kind}, which JSON cannot hold`)
}

function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  return Array.isArray(value) || prototype === Object.prototype || prototype === null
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
