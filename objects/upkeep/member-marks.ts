/**
 * Keeps the members' marks in the catalog up to date. Each node reports its own full disk, and the
 * leader the rest.
 */
import { CHUNK_BYTES, type Mark, type StoreRecord } from '../catalog/records.ts'
import { type Host, propose } from '../host.ts'

/**
 * A member that is still there this long after it was marked as leaving stays: its removal has
 * failed.
 */
const LEAVING_MS_MAX = 60_000

export class MemberMarks {
  readonly #host: Host
  /**
   * Since when this node has seen each condition hold without a break. Followers keep track too, so
   * an election loses no time.
   */
  readonly #sinceMs = new Map<string, number>()

  constructor(host: Host) {
    this.#host = host
  }

  async run(store: StoreRecord): Promise<void> {
    const host = this.#host
    const { self, isLeader, members } = host.view()
    const set = async (member: number, mark: Mark, isSet: boolean): Promise<void> => {
      if (store[mark].includes(member) !== isSet)
        await propose(host, { type: 'mark', member, mark, isSet })
    }
    for (const { memberId, isReachable } of members) {
      const isAway = this.#lastedMs(`away ${memberId}`, !isReachable) >= host.settings().awayMs
      const hasStayed =
        this.#lastedMs(`leaving ${memberId}`, store.leaving.includes(memberId)) >= LEAVING_MS_MAX
      if (isLeader && (isAway || isReachable)) await set(memberId, 'away', isAway)
      if (isLeader && hasStayed) await set(memberId, 'leaving', false)
    }
    // The mark ends at a higher threshold than it begins, so that it does not flap.
    await set(
      self,
      'full',
      (await host.disk.roomBytes()) < (store.full.includes(self) ? 4 : 1) * CHUNK_BYTES,
    )
  }

  #lastedMs(condition: string, holds: boolean): number {
    const nowMs = this.#host.nowMs()
    if (!holds) this.#sinceMs.delete(condition)
    else if (!this.#sinceMs.has(condition)) this.#sinceMs.set(condition, nowMs)
    return nowMs - (this.#sinceMs.get(condition) ?? nowMs)
  }
}
