/**
 * Requests that remove the very node which received them: `leave`, and `members remove` or
 * `replace` of itself. The node stops as soon as it learns that its removal is committed, and the
 * leader's answer may come later or never. So this node answers them itself at that moment.
 *
 * Example: n2 forwards its `leave` to n1, which appends the change and dies. n3 commits it and
 * tells n2, and the request succeeds.
 */
import type { ErrorBody } from '../../protocol/protocol.ts'
import type { ChangeRequest } from '../members/change-request.ts'
import { pick, reportOf } from '../members/membership.ts'
import type { ConfigurationAt } from '../raft/log.ts'
import type { ConfigurationRecord, Index, MemberId } from '../raft/types.ts'

/**
 * How long to keep waiting after a `timeout`: enough for an election, and for the next leader to
 * finish the change.
 */
const DOUBT_MS = 5000

export interface OwnRemovalParts {
  readonly memberId: () => MemberId | null
  readonly wakeIn: (delayMs: number, run: () => void) => () => void
  /**
   * Returns the configuration that is committed and applied here, with its index, or null before
   * there is one.
   */
  readonly config: () => { readonly index: Index; readonly record: ConfigurationRecord } | null
}

export class OwnRemoval {
  readonly #parts: OwnRemovalParts
  readonly #waiting = new Set<(newest: ConfigurationAt) => void>()

  constructor(parts: OwnRemovalParts) {
    this.#parts = parts
  }

  /**
   * Returns a promise that settles like `asked`, the leader's answer. If the request removes this
   * node, the promise also resolves as soon as the removal is committed, and a `timeout` error is
   * held back for DOUBT_MS in case that still happens.
   */
  follow(request: ChangeRequest, asked: Promise<unknown>): Promise<unknown> {
    const memberId = this.#parts.memberId()
    const before = this.#parts.config()?.record
    if (memberId === null || before === undefined || !removes(request, before, memberId))
      return asked
    return new Promise((resolve, reject) => {
      let cancelDoubt = (): void => {}
      const removed = ({ index, record }: ConfigurationAt): void => {
        // A request that also revokes the members' secret has not succeeded if another request
        // removed this node without revoking it.
        if (request.revoke !== undefined && record.access?.revoking === undefined) return
        cancelDoubt()
        resolve(reportOf(index, before, without(record, memberId), false))
      }
      const end = (settle: (outcome: unknown) => void, outcome: unknown): void => {
        this.#waiting.delete(removed)
        settle(outcome)
      }
      const failed = (error: ErrorBody): void => {
        if (error.code !== 'timeout' || !this.#waiting.has(removed)) end(reject, error)
        else cancelDoubt = this.#parts.wakeIn(DOUBT_MS, () => end(reject, error))
      }
      this.#waiting.add(removed)
      asked.then((report) => end(resolve, report), failed)
    })
  }

  /**
   * Reports that this node's removal is committed. `newest` is the newest configuration in its own
   * log, which may predate the removal.
   */
  committed(newest: ConfigurationAt): void {
    for (const removed of this.#waiting) removed(newest)
    this.#waiting.clear()
  }
}

function removes(request: ChangeRequest, record: ConfigurationRecord, memberId: MemberId): boolean {
  const { verb, id = '', dryRun } = request
  if ((verb !== 'remove' && verb !== 'replace') || dryRun === true) return false
  const meant = pick(record.configuration.members, id)
  return typeof meant !== 'string' && meant.memberId === memberId
}

function without(record: ConfigurationRecord, memberId: MemberId): ConfigurationRecord {
  const { configuration } = record
  const voters = configuration.voters.filter((id) => id !== memberId)
  const learners = configuration.learners.filter((id) => id !== memberId)
  return { ...record, configuration: { ...configuration, voters, learners } }
}
