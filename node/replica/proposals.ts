/**
 * The commands that this leader gathers and then proposes as one entry, each with the requesters
 * that wait for it. They get their answer when the entry of that index *and term* is applied: its
 * outcomes have the order of its commands. Pure.
 *
 * A request that is repeated before its entry is applied joins its first copy instead of entering
 * the log twice. Otherwise a slow cluster would get more work for being slow.
 */

import { ChurnMap } from '../../base/churn-map.ts'
import { mark } from '../../base/pure/marks.ts'
import { equalBytes } from '../../protocol/bytes.ts'
import type { Command } from '../../protocol/protocol.ts'
import type { EntryId, Index, Term } from '../raft/types.ts'
import { bytesInBatch } from '../state/command-batch.ts'
import type { EndedLease } from '../state/machine.ts'

export interface Proposal<Requester> {
  readonly bytes: Uint8Array
  readonly command: Command
  readonly key: number
  /**
   * How many keys the command touches besides those that it names, as a delete by prefix does
   * (StateMachine.extraWork).
   */
  readonly extraWork: number
  readonly ends: EndedLease
  readonly requesters: Requester[]
}

const REQUESTERS_MAX = 32

export class Proposals<Requester> {
  /** The commands that are about to enter the log. */
  #gathered: Proposal<Requester>[] = []
  #gatheredBytes = 0
  #gatheredWork = 0
  readonly #byIndex = new ChurnMap<
    Index,
    { readonly term: Term; readonly proposals: readonly Proposal<Requester>[] }
  >()
  readonly #byKey = new ChurnMap<number, Proposal<Requester>>()
  #extraWork = 0
  /** How many commands that are not applied yet may end each lease. */
  readonly #endings = new Map<EndedLease, number>()

  mayEnd(lease: number): boolean {
    return this.#endings.has(lease) || this.#endings.has('any')
  }

  /** The total `extraWork` of all commands that are not applied yet. */
  get extraWork(): number {
    return this.#extraWork
  }

  get gatheredBytes(): number {
    return this.#gatheredBytes
  }

  /** The part of `extraWork` that is not in the log yet. */
  get gatheredWork(): number {
    return this.#gatheredWork
  }

  get gathered(): readonly Uint8Array[] {
    return this.#gathered.map(({ bytes }) => bytes)
  }

  /**
   * Returns true when the same request is already gathered or in the log. The requester then waits
   * for that copy.
   */
  join(bytes: Uint8Array, command: Command, requester: Requester): boolean {
    const known = this.#byKey.get(keyOf(command))
    // A retry is byte-identical. Different bytes with the same hash (`keyOf`) are another request,
    // which must not get this one's answer.
    if (known === undefined || !equalBytes(known.bytes, bytes)) return false
    mark('proposals: a repeated request waits for its first entry')
    known.requesters.push(requester)
    // Bound the list by dropping the oldest requester. It needs no answer, because a peer that
    // retries has abandoned its earlier attempt.
    if (known.requesters.length > REQUESTERS_MAX) known.requesters.shift()
    return true
  }

  gather(
    bytes: Uint8Array,
    command: Command,
    requester: Requester,
    extraWork = 0,
    ends: EndedLease = null,
  ): void {
    const key = keyOf(command)
    const proposal = { bytes, command, key, extraWork, ends, requesters: [requester] }
    this.#countEnding(ends, 1)
    this.#gathered.push(proposal)
    this.#extraWork += extraWork
    this.#gatheredWork += extraWork
    this.#gatheredBytes += bytesInBatch(bytes)
    if (key !== 0) this.#byKey.set(key, proposal)
  }

  /** Records that the gathered commands were appended as this entry, and returns them. */
  entered({ index, term }: EntryId): readonly Proposal<Requester>[] {
    const proposals = this.#gathered
    this.#byIndex.set(index, { term, proposals })
    this.#forgetGathered()
    return proposals
  }

  /** Drops the gathered commands, which could not be appended. Returns their requesters. */
  giveUp(): Requester[] {
    const requesters = this.#gathered.flatMap((proposal) => this.#close(proposal))
    this.#forgetGathered()
    return requesters
  }

  /** Returns the decoded commands of the entry, if this leader proposed it. */
  commandsOf({ index, term }: EntryId): Command[] | undefined {
    const proposed = this.#byIndex.get(index)
    return proposed?.term === term ? proposed.proposals.map(({ command }) => command) : undefined
  }

  /**
   * Removes and returns what this leader proposed at this index, or null. `same` is false when
   * another leader's entry replaced it.
   */
  applied({ index, term }: EntryId): {
    readonly proposals: readonly Proposal<Requester>[]
    readonly same: boolean
  } | null {
    const proposed = this.#byIndex.get(index)
    if (proposed === undefined) return null
    this.#byIndex.delete(index)
    const { proposals } = proposed
    for (const proposal of proposals) this.#close(proposal)
    return { proposals, same: proposed.term === term }
  }

  /** Forgets all commands and returns their requesters. */
  abandon(): Requester[] {
    const entries = this.#byIndex.values().flatMap(({ proposals }) => proposals)
    const requesters = [...entries, ...this.#gathered].flatMap((one) => one.requesters)
    this.#byIndex.clear()
    this.#byKey.clear()
    this.#endings.clear()
    this.#extraWork = 0
    this.#forgetGathered()
    return requesters
  }

  #forgetGathered(): void {
    this.#gathered = []
    this.#gatheredBytes = 0
    this.#gatheredWork = 0
  }

  #close(proposal: Proposal<Requester>): Requester[] {
    if (this.#byKey.get(proposal.key) === proposal) this.#byKey.delete(proposal.key)
    this.#extraWork -= proposal.extraWork
    this.#countEnding(proposal.ends, -1)
    return proposal.requesters
  }

  #countEnding(ends: EndedLease, change: number): void {
    if (ends === null) return
    const count = (this.#endings.get(ends) ?? 0) + change
    if (count > 0) this.#endings.set(ends, count)
    else this.#endings.delete(ends)
  }
}

/**
 * Returns a hash that is equal for all copies of one request. After a rare collision, a retry of
 * the first request may enter the log again, where its session recognizes it. Returns 0 for a
 * command without a sequence number or idempotency key, which is never deduplicated.
 */
function keyOf({ kind, session, sequence, operation }: Command): number {
  if (kind === 'operation') return (Math.imul(session | 0, 0x9e3779b1) + sequence) | 0 || 1
  if (kind !== 'keyed') return 0
  const [a = 0, b = 0, c = 0, d = 0] = operation
  return (a << 24) | (b << 16) | (c << 8) | d || 1
}
