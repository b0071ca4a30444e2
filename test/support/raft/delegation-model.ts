/**
 * An abstract model of Raft with delegated commits (rules 72 and 73), and a search of all its
 * states. Elections and the copying of entries are single steps. A delegation stays deliverable for
 * ever, which stands for any delay, loss or duplication. A member of an earlier release is one that
 * never gets a delegation, and a failed sync is one that never happens.
 */

/** The conditions of the two rules. A search may drop one, and must then find a violation. */
export const CONDITIONS = [
  'the leader has synced the entry',
  'the two are a quorum',
  'the follower has synced the entry',
  'the entry has the term of the delegation',
  'the follower is still in that term',
  'reads cover delegated entries',
] as const
export type Condition = (typeof CONDITIONS)[number]

export interface World {
  /** Each letter is a node. Those outside `voters` are stand-bys. */
  readonly nodes: string
  readonly voters: string
  /** The sets of voters to which a leader may change. */
  readonly targets: readonly string[]
  readonly termMax: number
  readonly entriesMax: number
}

/** An entry is two characters: its term, and the number of its configuration or `-`. */
type Log = string

interface Node {
  readonly term: number
  readonly log: Log
  readonly disk: Log
  /** The commit index while it leads, and otherwise -1. */
  readonly commit: number
  /** The furthest delegation to this node in each term. */
  readonly delegated: readonly number[]
}

interface State {
  readonly nodes: readonly Node[]
  /** All that anybody has committed, and the highest term in which that happened. */
  readonly committed: Log
  readonly committedIn: number
}

class Violation extends Error {}

const lengthOf = (log: Log): number => log.length / 2
const prefixOf = (log: Log, index: number): Log => log.slice(0, 2 * index)
const termAt = (log: Log, index: number): number => Number(log[2 * index - 2] ?? 0)
const rankOf = (log: Log): number => 100 * termAt(log, lengthOf(log)) + lengthOf(log)

function stableOf({ log, disk }: Node): number {
  let index = lengthOf(log)
  while (!disk.startsWith(prefixOf(log, index))) index--
  return index
}

function withNode(state: State, at: number, change: Partial<Node>): State {
  const nodes = state.nodes.map((node, other) => (other === at ? { ...node, ...change } : node))
  return { ...state, nodes }
}

function withCommit(state: State, log: Log, term: number): State {
  if (state.committed.startsWith(log)) return state
  if (!log.startsWith(state.committed)) throw new Violation('two entries at one index')
  return { ...state, committed: log, committedIn: Math.max(term, state.committedIn) }
}

class Model {
  readonly #world: World
  readonly #dropped: Condition | undefined
  /** Each configuration is one set of voters, or two if it is joint. A set is a bit mask. */
  readonly #configurations: number[][]

  /** Nodes that are in the same sets of voters have the same role, and are interchangeable. */
  readonly #roles: readonly string[]
  /** A small number for each state of a node that has occurred. */
  readonly #numbers = new Map<string, number>()
  readonly #numberOfNode = new WeakMap<Node, number>()

  constructor(world: World, dropped?: Condition) {
    this.#world = world
    this.#dropped = dropped
    const maskOf = (names: string): number =>
      [...names].reduce((mask, name) => mask | (1 << world.nodes.indexOf(name)), 0)
    const sets = [world.voters, ...world.targets].map(maskOf)
    const joint = sets.flatMap((from) => sets.filter((to) => to !== from).map((to) => [from, to]))
    this.#configurations = [...sets.map((set) => [set]), ...joint]
    this.#roles = [...world.nodes].map((_, at) => sets.map((set) => (set >> at) & 1).join(''))
  }

  /** Two states have the same key exactly if they are equal after interchanging nodes. */
  keyOf({ nodes, committed, committedIn }: State): string {
    const numbers = nodes.map((node, at) => this.#numberOf(node, at)).sort((a, b) => a - b)
    return [String.fromCharCode(...numbers), committed, committedIn].join()
  }

  #numberOf(node: Node, at: number): number {
    const known = this.#numberOfNode.get(node)
    if (known !== undefined) return known
    const text = [
      this.#roles[at],
      node.term,
      node.log,
      node.disk,
      node.commit,
      node.delegated,
    ].join()
    const number = this.#numbers.get(text) ?? this.#numbers.size
    if (number > 0xffff) throw new Error('a node must have at most 65,536 states')
    this.#numbers.set(text, number)
    this.#numberOfNode.set(node, number)
    return number
  }

  /** The first node leads term 1, and has committed its first entry, which the model leaves out. */
  get start(): State {
    const delegated = new Array<number>(this.#world.termMax + 1).fill(0)
    const nodes = [...this.#world.nodes].map((_, at) => {
      return { term: 1, log: '', disk: '', commit: at === 0 ? 0 : -1, delegated }
    })
    return { nodes, committed: '', committedIn: 0 }
  }

  *next(state: State): Iterable<State> {
    for (const [at, node] of state.nodes.entries()) {
      const isDirty = node.disk !== node.log
      if (isDirty) yield withNode(state, at, { disk: node.log })
      if (isDirty || node.commit >= 0) yield withNode(state, at, { log: node.disk, commit: -1 })
      yield* this.#elections(state, at, node)
      yield* this.#delegatedCommits(state, node)
      if (node.commit < 0) continue
      this.#checkReads(state, node)
      yield* this.#appends(state, at, node)
      yield* this.#copies(state, at, node)
      yield* this.#countedCommits(state, at, node)
      yield* this.#delegations(state, at, node)
    }
  }

  #unless(condition: Condition, holds: boolean): boolean {
    return holds || this.#dropped === condition
  }

  /** Returns the index and the halves of the newest configuration in the log. */
  #configurationOf(log: Log): { index: number; halves: readonly number[] } {
    let index = lengthOf(log)
    while (index > 0 && log[2 * index - 1] === '-') index--
    return { index, halves: this.#configurations[Number(log[2 * index - 1] ?? 0)] as number[] }
  }

  #isQuorum(log: Log, agrees: (at: number) => boolean): boolean {
    return this.#configurationOf(log).halves.every((half) => {
      let balance = 0
      for (let at = 0; half >> at > 0; at++) if ((half >> at) & 1) balance += agrees(at) ? 1 : -1
      return balance > 0
    })
  }

  #hasCommittedTerm({ term, log, commit }: Node): boolean {
    return term === 1 || termAt(log, commit) === term
  }

  *#elections(state: State, at: number, { log, term: own }: Node): Iterable<State> {
    if (own === this.#world.termMax) return
    for (let mask = 0; mask < 1 << state.nodes.length; mask++) {
      const isIn = (one: number): boolean => ((mask >> one) & 1) === 1
      if (!isIn(at) || !this.#isQuorum(log, isIn)) continue
      const voters = state.nodes.filter((_, one) => isIn(one))
      const term = 1 + Math.max(...voters.map((voter) => voter.term))
      if (term > this.#world.termMax || voters.some((one) => rankOf(one.log) > rankOf(log)))
        continue
      if (term > state.committedIn && !log.startsWith(state.committed))
        throw new Violation('a leader lacks a committed entry')
      const nodes = state.nodes.map((node, one) =>
        isIn(one) ? { ...node, term, commit: -1 } : node,
      )
      yield withNode({ ...state, nodes }, at, { commit: 0, disk: log })
    }
  }

  *#appends(state: State, at: number, leader: Node): Iterable<State> {
    const { term, log, commit } = leader
    if (lengthOf(log) === this.#world.entriesMax) return
    yield withNode(state, at, { log: `${log}${term}-` })
    const { index, halves } = this.#configurationOf(log)
    if (index > commit || !this.#hasCommittedTerm(leader)) return
    for (const [number, next] of this.#configurations.entries()) {
      const follows = next.length !== halves.length && next[0] === halves.at(-1)
      if (follows) yield withNode(state, at, { log: `${log}${term}${number}` })
    }
  }

  *#copies(state: State, from: number, { term, log }: Node): Iterable<State> {
    for (const [at, follower] of state.nodes.entries()) {
      if (at === from || follower.term > term) continue
      for (let index = 0; index <= lengthOf(log); index++) {
        const sent = prefixOf(log, index)
        const merged = follower.log.startsWith(sent) ? follower.log : sent
        if (term > follower.term || merged !== follower.log)
          yield withNode(state, at, { term, log: merged, commit: -1 })
      }
    }
  }

  *#countedCommits(state: State, at: number, { term, log, commit }: Node): Iterable<State> {
    for (let index = commit + 1; index <= lengthOf(log); index++) {
      const prefix = prefixOf(log, index)
      const holds = (one: number): boolean =>
        state.nodes[one]?.term === term && state.nodes[one].disk.startsWith(prefix)
      if (termAt(log, index) === term && this.#isQuorum(log, holds))
        yield withCommit(withNode(state, at, { commit: index }), prefix, term)
    }
  }

  *#delegations(state: State, from: number, leader: Node): Iterable<State> {
    const { term, log, commit } = leader
    for (const [at, { delegated }] of state.nodes.entries()) {
      const isQuorum = this.#isQuorum(log, (one) => one === from || one === at)
      if (at === from || !this.#unless('the two are a quorum', isQuorum)) continue
      const first = Math.max(commit, delegated[term] as number) + 1
      for (let index = first; index <= lengthOf(log); index++) {
        if (!this.#unless('the leader has synced the entry', index <= stableOf(leader))) break
        const further = delegated.map((before, one) => (one === term ? index : before))
        yield withNode(state, at, { delegated: further })
      }
    }
  }

  *#delegatedCommits(state: State, node: Node): Iterable<State> {
    for (const [term, delegated] of node.delegated.entries()) {
      if (!this.#unless('the follower is still in that term', term === node.term)) continue
      for (let index = 1; index <= Math.min(delegated, lengthOf(node.log)); index++) {
        const isOfTerm = termAt(node.log, index) === term
        if (!this.#unless('the follower has synced the entry', index <= stableOf(node))) break
        if (!this.#unless('the entry has the term of the delegation', isOfTerm)) continue
        const next = withCommit(state, prefixOf(node.log, index), node.term)
        if (next !== state) yield next
      }
    }
  }

  /** A read that a quorum would confirm now gets the lowest index that rule 73 allows. */
  #checkReads({ nodes, committed }: State, leader: Node): void {
    const { term, log, commit } = leader
    const confirms = (at: number): boolean => (nodes[at] as Node).term <= term
    if (!this.#hasCommittedTerm(leader) || !this.#isQuorum(log, confirms)) return
    const bounds = nodes.map((node) => {
      const delegated = node.delegated[term] as number
      return node.term === term ? Math.min(delegated, stableOf(node)) : delegated
    })
    const index =
      this.#dropped === 'reads cover delegated entries' ? commit : Math.max(commit, ...bounds)
    if (index < lengthOf(committed)) throw new Violation('a read misses a committed entry')
  }
}

/** Visits every reachable state, and compares states exactly. It stops at the first violation. */
export function search(
  world: World,
  dropped?: Condition,
): { states: number; violation: string | null } {
  const model = new Model(world, dropped)
  const seen = new Set([model.keyOf(model.start)])
  try {
    for (let level = [model.start]; level.length > 0;) {
      const next: State[] = []
      for (const state of level) {
        for (const successor of model.next(state)) {
          const before = seen.size
          if (seen.add(model.keyOf(successor)).size > before) next.push(successor)
        }
      }
      level = next
    }
  } catch (error) {
    if (error instanceof Violation) return { states: seen.size, violation: error.message }
    throw error
  }
  return { states: seen.size, violation: null }
}
