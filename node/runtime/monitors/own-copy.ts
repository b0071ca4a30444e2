/**
 * Finds out that this node runs on a copy of a data directory, because members refuse its links for
 * that reason, and stops it from linking for good. Members forget a refusal when they restart, and
 * would not recognize the restarted copy. So the copy records in its identity file that it is a
 * copy.
 *
 * This node believes only a majority of the voters (of two, the other one), as with a removal
 * (rule 56). Example: n3 and its copy start at once, n1 accepts one and n2 the other. Neither takes
 * itself for the copy.
 */

import { advice, joined, onNode } from '../../../base/pure/advice.ts'
import { mark } from '../../../base/pure/marks.ts'
import { isConfirmed } from '../../members/removal-claims.ts'
import type { Replica } from '../../replica/replica.ts'
import type { Identity } from '../../storage/identity.ts'
import type { Refusal, Transport } from '../../transport/transport.ts'
import type { SideFiles } from '../side-files.ts'
import type { Alarms } from './alarms.ts'

const REFUSED_COPY = joined([
  'The members refuse this node: another process has taken part with its identity since this data directory was copied. ',
  advice`This directory may lack acknowledged writes. \`${onNode('rejoin')}\` archives it, and the next start enters as a new member.`,
])
/** The most refusing nodes that are remembered: twice the maximum number of members. */
const REFUSERS_MAX = 128

export interface OwnCopyParts {
  readonly identity: Identity
  readonly transport: Pick<Transport, 'withdrawAsCopy'>
  readonly alarms: Pick<Alarms, 'raise'>
  readonly sideFiles: Pick<SideFiles, 'write'>
}

export class OwnCopy {
  readonly #parts: OwnCopyParts
  /** The keys of the nodes that refuse this process as a copy. */
  readonly #refusers = new Set<string>()
  #isCopy = false

  constructor(parts: OwnCopyParts) {
    this.#parts = parts
    if (parts.identity.record.isCopy === true) this.#withdraw()
  }

  refused({ reason, nodeKey, isByPeer }: Refusal): void {
    if (reason !== 'clone' || !isByPeer || nodeKey === null) return
    if (nodeKey === this.#parts.identity.record.publicKey) return
    if (this.#refusers.size < REFUSERS_MAX) this.#refusers.add(nodeKey)
  }

  /**
   * Forgets a peer's refusal when its health report arrives. An open link would prove nothing: this
   * end sees it as up before a refusal arrives.
   */
  heardFrom(nodeKey: string): void {
    this.#refusers.delete(nodeKey)
  }

  tick(replica: Replica | null): void {
    if (replica === null || this.#isCopy || this.#refusers.size === 0) return
    const { tracker, self } = replica.raft
    const refuses = (voter: string): boolean =>
      this.#refusers.has(replica.memberOf(voter)?.nodeKey ?? '')
    if (!isConfirmed(tracker.quorum, self, refuses)) return
    mark('copies: this node learns that it is a copy')
    const { identity, sideFiles } = this.#parts
    sideFiles.write('the mark of a copy', () => identity.update({ isCopy: true }))
    this.#withdraw()
  }

  #withdraw(): void {
    this.#isCopy = true
    this.#parts.transport.withdrawAsCopy()
    this.#parts.alarms.raise('refused-copy', REFUSED_COPY)
  }
}
