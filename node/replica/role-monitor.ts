/** Logs each change of a replica's role, leader and configuration, and calls the hooks. Pure. */
import type { Raft } from '../raft/raft.ts'
import type { Index, Member, PeerId, Role, Term } from '../raft/types.ts'
import type { EffectQueue } from './replica-effects.ts'

export interface RoleHooks {
  readonly memberOf: (peer: PeerId) => Member | null
  readonly leadershipEnded: () => void
  /** Called when the leader or the term changes, also when the leader is lost. */
  readonly leaderChanged: () => void
}

export class RoleMonitor {
  readonly #raft: Raft
  readonly #out: EffectQueue
  readonly #hooks: RoleHooks
  #seen: { role: Role; leader: PeerId | null; term: Term; configurationIndex: Index }
  /** The leader's member id. Null without a leader, or while this node does not know that id. */
  #leaderId: number | null = null

  constructor(raft: Raft, out: EffectQueue, hooks: RoleHooks) {
    const { role, leader, term } = raft
    this.#raft = raft
    this.#out = out
    this.#hooks = hooks
    this.#seen = { role, leader, term, configurationIndex: 0 }
  }

  note(): void {
    const { memberOf, leadershipEnded, leaderChanged } = this.#hooks
    const { role, leader, term, log } = this.#raft
    const at = log.configurationAt(log.appliedIndex)
    const configurationIndex = at?.index ?? 0
    const seen = this.#seen
    const isSame = role === seen.role && leader === seen.leader && term === seen.term
    if (isSame && configurationIndex === seen.configurationIndex) return
    this.#seen = { role, leader, term, configurationIndex }
    if (role !== seen.role) {
      this.#out.event('role.changed', 'info', { from: seen.role, to: role })
      if (seen.role === 'leader') leadershipEnded()
    }
    if (leader !== seen.leader || term !== seen.term) leaderChanged()
    const leaderId = leader === null ? null : (memberOf(leader)?.memberId ?? null)
    if (leaderId !== this.#leaderId) {
      this.#leaderId = leaderId
      this.#out.event('leader.changed', 'info', { leaderId })
    }
    if (configurationIndex !== seen.configurationIndex) {
      this.#out.event('config.changed', 'info', {
        index: configurationIndex,
        voters: at?.record.configuration.voters.length ?? 0,
        standBys: at?.record.configuration.learners.length ?? 0,
        // Include the reason, so that a joining node's own log output shows why it was admitted or
        // promoted.
        ...(at?.record.reason === undefined ? {} : { reason: at.record.reason }),
      })
    }
  }
}
