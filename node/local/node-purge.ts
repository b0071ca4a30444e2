/**
 * Removes from this node's log and snapshots all data that was deleted before `snapshot purge`. The
 * request is a note, so a member that is down, or restarts meanwhile, does its part later.
 */

import { randomBytes } from 'node:crypto'
import type { PURGE_OPERATIONS } from '../../protocol/admin/features.ts'
import type { Handlers } from '../../protocol/admin/row.ts'
import { noteValue } from '../../protocol/notes.ts'
import { isPurge, PURGE_NOTE, type Purge } from '../../protocol/purge.ts'
import type { Feature } from '../features.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { backupAfterRead } from '../snapshots/snapshot-backup.ts'
import type { PurgeNeed } from '../snapshots/snapshot-driver.ts'

export class NodePurge implements Feature {
  readonly #runtime: Runtime
  readonly #memberId: () => number
  #begun: { readonly id: string; readonly advance: () => PurgeNeed } | null = null
  #isNoting = false

  constructor(runtime: Runtime, memberId: () => number) {
    this.#runtime = runtime
    this.#memberId = memberId
  }

  readonly operations: Handlers<typeof PURGE_OPERATIONS> = {
    'snapshot.purge': () => this.#begin(),
    'snapshot.purge-pending': async () => ({ pending: this.#purge?.pending ?? [] }),
  }

  tick(): void {
    const runtime = this.#runtime
    const purge = this.#purge
    if (purge === null || this.#isNoting || !runtime.readiness().ready) return
    const self = this.#memberId()
    if (!purge.pending.includes(self)) return
    if (this.#begun?.id !== purge.id) this.#begun = { id: purge.id, advance: runtime.purge() }
    const need = this.#begun.advance()
    if (need === 'time') return
    const next: Purge =
      need === 'entry'
        ? { ...purge, entries: purge.entries + 1 }
        : { ...purge, pending: purge.pending.filter((one) => one !== self) }
    this.#isNoting = true
    // If another member has changed the note meanwhile, the next tick tries again.
    void runtime
      .setNote({
        name: PURGE_NOTE,
        text: JSON.stringify(next),
        ifText: runtime.notes[PURGE_NOTE] ?? '',
      })
      .catch(() => {})
      .finally(() => {
        this.#isNoting = false
      })
  }

  get #purge(): Purge | null {
    return noteValue(this.#runtime.notes[PURGE_NOTE] ?? '', isPurge)
  }

  async #begin(): Promise<object> {
    const runtime = this.#runtime
    // A linearizable read comes first, so that the purge's revision covers every delete that was
    // acknowledged before.
    await new Promise<void>((resolve, reject) =>
      backupAfterRead(
        (request, given) => runtime.request(request, given),
        () => {
          resolve()
          return () => {}
        },
        (error) => reject(Object.assign(new Error(), error)),
      ),
    )
    const { members } = runtime.status()
    const purge: Purge = {
      id: randomBytes(8).toString('hex'),
      revision: runtime.replica?.keyHistory?.revision ?? 0,
      pending: members.map(({ memberId }) => memberId),
      entries: 0,
    }
    await runtime.setNote({ name: PURGE_NOTE, text: JSON.stringify(purge) })
    return {}
  }
}
