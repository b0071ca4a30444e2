/**
 * What must follow from a removal that revokes: the old secret opens no node that has applied the
 * removal or starts with it in its log, the removed member never holds the next secret, and
 * that secret comes, whichever node was asked and whichever leads.
 */
import type { Index, Term } from '../../node/raft/types.ts'
import type { SimProcess } from '../../node/testing/sim-machine.ts'
import type { KnownConfiguration } from './configurations.ts'
import { wrong } from './failure.ts'

/**
 * The operator gives this reason, so that the check does not rely on how the cluster notes the
 * intent.
 */
export const REVOKING_REASON = 'a theft'

interface Revocation {
  readonly index: Index
  readonly term: Term
  readonly storageId: string
  /** The last one that the removed member may know. */
  readonly epoch: number
}

export class Revocations {
  readonly #all: Revocation[] = []
  #epoch = 0
  /** The revocations that each process found in its log when it started. */
  readonly #found = new WeakMap<SimProcess, readonly Revocation[]>()

  committed({ index, term, record }: KnownConfiguration): void {
    this.#epoch = record.access?.epoch ?? 0
    if (record.reason !== REVOKING_REASON || record.configuration.votersOutgoing.length > 0) return
    this.#all.push({ index, term, storageId: record.removed?.at(-1) ?? '', epoch: this.#epoch })
  }

  look(process: SimProcess): void {
    const { runtime, storageId: own, machine } = process
    const log = runtime?.replica?.raft.log
    if (runtime === null || log === undefined) return
    if (!this.#found.has(process)) {
      const found = this.#all.filter(({ index, term }) => log.termAt(index) === term)
      this.#found.set(process, found)
    }
    for (const revocation of this.#all) {
      const { index, term, storageId, epoch } = revocation
      const { name } = machine.options
      // A deposed leader may have sent this node a secret that is never committed. That entry has
      // an earlier term than the removal.
      const held = log.configuration
      const isLater = held !== null && (log.termAt(held.index) ?? term) >= term
      if (own === storageId && isLater && (held.record.access?.epoch ?? 0) > epoch) {
        wrong('revoked', `${name} was removed at ${index}, and holds the next secret`)
      }
      const knows = log.appliedIndex >= index || this.#found.get(process)?.includes(revocation)
      if (knows && runtime.clientAccess.present.epoch <= epoch) {
        wrong('revoked', `${name} knows of the removal at ${index}, and takes the old tokens`)
      }
    }
  }

  /** Null when every revoked secret has been renewed. */
  get unfinished(): string | null {
    const open = this.#all.find(({ epoch }) => this.#epoch <= epoch)
    return open === undefined ? null : `the secret revoked at ${open.index} was not renewed`
  }
}
