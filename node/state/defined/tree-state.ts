/**
 * The state of `defineMachine` from feature level 2 on. It is a tree of *branches*, its objects and
 * arrays (json-tree.ts). A function runs on *drafts*, proxies of branches that record its writes
 * (draft.ts), as it would on a deep copy. When a command returns, all that it touched is validated
 * first and written second. So the cost does not depend on the rest of the state, and a refused
 * command changes nothing. Pure.
 */
import { encodeAsciiJson } from '../../../base/pure/ascii-json.ts'
import { Draft, type DraftScope, draftOf, NAMED_ELEMENT, SYMBOL_KEY } from './draft.ts'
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
import { Branch, hexOfTree, type Tree, treeOf } from './json-tree.ts'
import { ABSENT, arrayIndexOf, type Commit } from './overlays.ts'

export class TreeState implements JsonState {
  readonly #root: Tree

  constructor(json: unknown) {
    this.#root = treeOf(json)
  }

  change(command: (state: unknown) => unknown): unknown {
    return this.#run({ phase: 'command', hasWritten: false }, command)
  }

  read(query: (state: unknown) => unknown): unknown {
    return this.#run({ phase: 'query', hasWritten: false }, query)
  }

  encode(): Uint8Array {
    return encodeAsciiJson(this.#root)
  }

  hash(): string {
    return hexOfTree(this.#root)
  }

  #run(call: DraftScope, run: (state: unknown) => unknown): unknown {
    const root = this.#root
    const state = root instanceof Branch ? new Draft(call, root, null, 'state').proxy : root
    try {
      const returned = run(state)
      call.phase = 'answering'
      const result = asJson(returned)
      if (call.hasWritten) new Settlement().commit(state)
      return result
    } finally {
      call.phase = 'ended'
    }
  }
}

/** Turns what a command left, a graph of drafts and new values, into a tree again. */
class Settlement {
  /**
   * The drafts whose branch is already in the new tree. A second occurrence of such a draft is
   * copied.
   */
  readonly #placed = new Set<Draft>()
  /** The pending writes into branches, children before their parents. */
  readonly #commits: Commit[] = []
  /** The keys that lead to the value at hand. */
  readonly #path: (string | number)[] = []

  commit(state: unknown): void {
    this.#settle(state, 'move')
    for (const commit of this.#commits) commit()
  }

  #settle(value: unknown, drafts: 'move' | 'copy'): Tree {
    if (this.#path.length > DEPTH_MAX) throw tooDeep()
    if (isJsonPrimitive(value)) return treeOf(value)
    if (!isPlain(value)) throw notJson(this.#where, describe(value))
    const draft = draftOf(value)
    if (draft === undefined) return this.#build(value, drafts)
    // A branch that moves deeper is copied too, because copying checks the nesting depth of
    // everything in it.
    if (drafts === 'copy' || this.#placed.has(draft) || this.#path.length > draft.depth) {
      return this.#build(value, 'copy')
    }
    this.#placed.add(draft)
    this.#commits.push(draft.overlay.prepare((key, item) => this.#settleAt(key, item, 'move')))
    return draft.branch
  }

  #settleAt(key: string | number, value: unknown, drafts: 'move' | 'copy'): Tree {
    this.#path.push(key)
    const tree = this.#settle(value, drafts)
    this.#path.pop()
    return tree
  }

  /**
   * Builds a new branch from a value. The holes of a new array, such as `new Array(3)`, become
   * null.
   */
  #build(value: object, drafts: 'move' | 'copy'): Branch {
    const isArray = Array.isArray(value)
    const keys = Object.keys(value)
    const last = keys.at(-1)
    if (isArray && last !== undefined && arrayIndexOf(last) === null) {
      throw notJson(`${this.#where}.${last}`, NAMED_ELEMENT)
    }
    const symbols = Object.getOwnPropertySymbols(value)
    if (symbols.some((key) => Object.prototype.propertyIsEnumerable.call(value, key))) {
      throw notJson(this.#where, SYMBOL_KEY)
    }
    const hole = draftOf(value) === undefined ? null : ABSENT
    const branch = new Branch(isArray ? 'array' : 'object')
    const settled = Array.from<string | number>(isArray ? value.keys() : keys).map((key) => {
      const item = key in value ? (value as Record<string, unknown>)[key] : hole
      return [key, this.#settleAt(key, item, drafts)] as const
    })
    this.#commits.push(() => {
      for (const [key, tree] of settled) branch.put(key, tree)
    })
    return branch
  }

  get #where(): string {
    return ['state', ...this.#path].join('.')
  }
}

/**
 * Describes a value for an error message. It omits a function's source, which a runtime may have
 * rewritten.
 */
function describe(value: unknown): string {
  if (value === ABSENT) return 'a hole in an array'
  return ['function', 'symbol', 'bigint'].includes(typeof value)
    ? `a ${typeof value}`
    : kindOf(value)
}
