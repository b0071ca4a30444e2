/**
 * Checks three properties of the Raft paper's figure 3 after each turn of each node: election
 * safety, leader completeness and state machine safety.
 */
import type { Entry, Index, Term } from '../../raft/types.ts'
import type { StageNode } from './stage-node.ts'

export type Sight = Pick<
  StageNode,
  'name' | 'role' | 'term' | 'baseIndex' | 'commitIndex' | 'entryAt'
>

export class Safety {
  readonly leaders = new Map<Term, string>()
  /** The first broken property. */
  violation: string | null = null
  /**
   * The committed entries by index. `inTerm` is the current term of the first node that was seen to
   * commit the entry, at that moment.
   */
  readonly #committed = new Map<Index, { readonly entry: Entry; readonly inTerm: Term }>()
  readonly #checkedIndex = new Map<string, Index>()

  get committedEntries(): number {
    return this.#committed.size
  }

  check(node: Sight): void {
    const { name, term, commitIndex } = node
    if (node.role === 'leader' && this.leaders.get(term) !== name) this.#checkNewLeader(node)
    for (let index = (this.#checkedIndex.get(name) ?? 0) + 1; index <= commitIndex; index++) {
      const entry = node.entryAt(index)
      if (entry === null) continue
      const known = this.#committed.get(index)
      if (known === undefined) this.#committed.set(index, { entry, inTerm: term })
      else if (!isSame(known.entry, entry))
        this.violation ??= `${name} committed another entry ${index}`
    }
    this.#checkedIndex.set(name, commitIndex)
  }

  #checkNewLeader(node: Sight): void {
    const { name, term, baseIndex } = node
    if (this.leaders.has(term)) this.violation ??= `term ${term} has two leaders`
    this.leaders.set(term, name)
    for (const [index, { entry, inTerm }] of this.#committed) {
      if (index <= baseIndex || inTerm > term || isSame(entry, node.entryAt(index))) continue
      this.violation ??= `${name} leads without the committed entry ${index}`
    }
  }
}

function isSame(one: Entry, other: Entry | null): boolean {
  return one.term === other?.term && Buffer.compare(one.payload, other.payload) === 0
}
