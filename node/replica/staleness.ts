/**
 * How stale local reads are, in ticks. On a follower it is the time since this node last heard a
 * leader and had applied all that the leader had committed. Pure. Heartbeats alone do not make a
 * follower fresh: one that is behind hears them too.
 */

import type { Raft } from '../raft/raft.ts'
import type { LeaderView } from './leader-view.ts'

export class Staleness {
  readonly #raft: Raft
  #freshTick: number | null = null

  constructor(raft: Raft) {
    this.#raft = raft
  }

  /** Returns null if this node was never up to date. */
  lagTicks(tick: number): number | null {
    return this.#freshTick === null ? null : Math.max(0, tick - this.#freshTick)
  }

  /** Call every turn, after applying. */
  note(tick: number, view: LeaderView | null): void {
    const { role, leader, log, leaderCommit, termCommitted, ticksSinceLeader } = this.#raft
    if (role === 'leader') {
      if (termCommitted && log.appliedIndex === log.commitIndex) this.#freshTick = tick
      return
    }
    const known = Math.max(leaderCommit, view?.commitIndex ?? 0)
    if (leader === null || view === null || log.appliedIndex < known) return
    this.#freshTick = Math.max(this.#freshTick ?? 0, tick - ticksSinceLeader)
  }
}
