/**
 * The state of `defineMachine` at feature level 1: frozen JSON, changed by replaying immer's
 * patches. Pure.
 *
 * Logs and snapshots of level 1 must give the results and hashes that they gave in 0.1.0, so
 * nothing here may be corrected, and immer keeps its version. That includes the faults: a draft
 * that is also nested in a new object loses its change, key order is lost, and NODE_ENV decides
 * whether a named property of an array is refused or dropped.
 */
import { applyPatches, enablePatches, freeze, type Patch, produceWithPatches } from 'immer'
import { encodeAsciiJson } from '../../../base/pure/ascii-json.ts'
import { hashItem, MultisetHash } from '../hash.ts'
import {
  asJson,
  DEPTH_MAX,
  isJsonPrimitive,
  isPlain,
  type JsonState,
  kindOf,
  notJson,
  tooDeep,
} from './json-state.ts'

enablePatches()

const NO_BYTES = new Uint8Array()

export class PatchedState implements JsonState {
  #state: unknown
  /** The cached encoding of the state, or null after a change. */
  #encoded: Uint8Array | null = null

  constructor(json: unknown) {
    this.#state = freeze(asJson(json), true)
  }

  change(command: (state: unknown) => unknown): unknown {
    let value: unknown
    const [, patches] = produceWithPatches(this.#state, (draft) => {
      value = asJson(command(draft))
    })
    this.#patch(patches)
    return value
  }

  read(query: (state: unknown) => unknown): unknown {
    return asJson(query(this.#state))
  }

  encode(): Uint8Array {
    this.#encoded ??= encodeAsciiJson(this.#state)
    return this.#encoded
  }

  hash(): string {
    return new MultisetHash(hashItem(NO_BYTES, this.encode(), 0)).hex()
  }

  /**
   * Copies each changed value through JSON, so that -0 becomes 0 at once, not only after a restart.
   */
  #patch(patches: readonly Patch[]): void {
    if (patches.length === 0) return
    const plain = patches.map((patch) => {
      if (patch.op === 'remove') return patch
      check(patch.value, ['state', ...patch.path].join('.'), patch.path.length)
      return { ...patch, value: asJson(patch.value) }
    })
    this.#state = applyPatches(this.#state as object, plain)
    this.#encoded = null
  }
}

/** Throws when JSON would lose the value or a part of it. `where` names it. */
function check(value: unknown, where: string, depth: number): void {
  if (depth > DEPTH_MAX) throw tooDeep()
  if (isJsonPrimitive(value)) return
  if (!isPlain(value)) throw notJson(where, kindOf(value))
  for (const [key, item] of Object.entries(value)) check(item, `${where}.${key}`, depth + 1)
}
