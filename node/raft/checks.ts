/**
 * The invariants of one consensus core: of a state, and from one state to the next. Production
 * asserts the cheap ones once per event-loop turn; the simulator asserts all. Only a test can check
 * several nodes against each other (one leader a term, log matching).
 */
import { invariant } from '../../base/pure/assert.ts'
import type { RaftLog } from './log.ts'
import type { Tracker } from './tracker.ts'
import type { PeerId, Role, Term } from './types.ts'

/** The state of a Raft core, as these checks and the election code read it. */
export interface CoreView {
  readonly self: PeerId
  readonly role: Role
  readonly term: Term
  readonly vote: PeerId | null
  readonly leader: PeerId | null
  readonly log: RaftLog
  readonly tracker: Tracker
}

/** The values that later states are compared with. */
export function recordState(core: CoreView) {
  const { log } = core
  return {
    role: core.role,
    term: core.term,
    vote: core.vote,
    leader: core.leader,
    lastIndex: log.lastIndex,
    commitIndex: log.commitIndex,
    commitTerm: log.termAt(log.commitIndex) ?? 0,
    appliedIndex: log.appliedIndex,
    firstIndex: log.firstIndex,
    snapshotIndex: log.snapshotIndex,
  }
}

type RecordedState = Readonly<ReturnType<typeof recordState>>

/** Checks one state, and throws InvariantError. Cheap enough for every turn. */
export function checkState(core: CoreView): void {
  const { self, role, term, vote, leader, log } = core
  invariant(log.appliedIndex <= log.commitIndex, 'applied beyond the commit index')
  invariant(log.commitIndex <= log.lastIndex, 'committed beyond the end of the log')
  invariant(log.stableIndex <= log.lastIndex, 'stable beyond the end of the log')
  invariant(log.snapshotIndex >= log.base.index, 'there is a gap between the snapshot and the log')
  invariant(log.snapshotIndex <= log.appliedIndex, 'a snapshot beyond the applied index')
  invariant(
    log.stableIndex >= log.snapshotIndex || log.unsavedBase !== null,
    'a snapshot past the durable log',
  )
  invariant(log.unloadedIndex <= log.appliedIndex, 'unloaded beyond the applied index')
  invariant(log.lastTerm <= term, 'the log holds a term later than the current one')
  invariant(
    (role === 'leader') === (leader === self),
    'a leader, and no other role, follows itself',
  )
  if (role === 'leader' || role === 'candidate') {
    invariant(vote === self, 'a candidate has voted for itself in its term')
  }
  invariant(
    leader === null || role === 'leader' || role === 'follower',
    'a campaigning node has no leader',
  )
}

/**
 * Checks the change from `before` to `core`, and throws InvariantError. Any number of steps may lie
 * between them.
 */
export function checkTransition(before: RecordedState, core: CoreView): void {
  const { term, vote, leader, role, log } = core
  invariant(term >= before.term, 'terms never fall')
  invariant(log.commitIndex >= before.commitIndex, 'the commit index never falls')
  invariant(log.appliedIndex >= before.appliedIndex, 'the applied index never falls')
  invariant(log.firstIndex >= before.firstIndex, 'the log never reaches back again')
  invariant(log.snapshotIndex >= before.snapshotIndex, 'the snapshot index never falls')
  const commitTerm = log.termAt(before.commitIndex)
  invariant(
    commitTerm === undefined || commitTerm === before.commitTerm,
    'a committed entry has changed',
  )
  if (term > before.term) return
  invariant(before.vote === null || vote === before.vote, 'one vote a term')
  invariant(
    before.leader === null || leader === null || leader === before.leader,
    'one leader a term',
  )
  if (before.role === 'leader') {
    invariant(role !== 'candidate', 'a leader does not campaign in its own term')
    invariant(log.lastIndex >= before.lastIndex, 'a leader never shortens its own log')
  }
}

/** Throws InvariantError. Walks the log in memory and every follower: for tests. */
export function checkDeeply(core: CoreView): void {
  checkState(core)
  const { log, tracker, role } = core
  let previousTerm = log.termAt(log.unloadedIndex) ?? 0
  let configurations = 0
  for (let index = log.unloadedIndex + 1; index <= log.lastIndex; index++) {
    const entry = log.entryAt(index)
    invariant(entry !== undefined && entry.index === index, 'the log has a gap')
    invariant(entry.term >= previousTerm, 'terms in a log never fall')
    previousTerm = entry.term
    if (entry.kind === 'configuration') configurations = index
  }
  if (configurations > 0) {
    invariant(log.configuration?.index === configurations, 'the newest configuration is in force')
  }
  invariant((tracker.progress.size > 0 ? 'leader' : role) === role, 'only a leader keeps progress')
  for (const progress of tracker.progress.values()) {
    invariant(progress.matchIndex < progress.nextIndex, 'nextIndex must be greater than matchIndex')
    invariant(progress.matchIndex <= log.lastIndex, 'a follower matches beyond the end of the log')
    invariant(progress.nextIndex <= log.lastIndex + 1, 'nextIndex lies beyond the log')
  }
}

/** Asserts the cheap checks once a turn, against the turn before. */
export class InvariantChecker {
  #before: RecordedState | null = null

  check(core: CoreView): void {
    checkState(core)
    if (this.#before !== null) checkTransition(this.#before, core)
    // Keep the old record if nothing changed, as in most turns of an idle node.
    if (this.#before === null || !isUnchanged(this.#before, core)) this.#before = recordState(core)
  }
}

/** Compares every recorded value except `commitTerm`, which checkTransition has already checked. */
function isUnchanged(before: RecordedState, { role, term, vote, leader, log }: CoreView): boolean {
  return (
    before.role === role &&
    before.term === term &&
    before.vote === vote &&
    before.leader === leader &&
    before.lastIndex === log.lastIndex &&
    before.commitIndex === log.commitIndex &&
    before.appliedIndex === log.appliedIndex &&
    before.firstIndex === log.firstIndex &&
    before.snapshotIndex === log.snapshotIndex
  )
}
