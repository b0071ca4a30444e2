/**
 * Every client's write enters the leader's log here. Decides whether it may enter, gathers writes
 * into batches of one entry each, and remembers which requests wait for them. A refused write is
 * not in the log. Pure.
 */

import type { Text } from '../../base/pure/advice.ts'
import { mark } from '../../base/pure/marks.ts'
import type { Command } from '../../protocol/protocol.ts'
import { FEATURE_LEVEL_MIN, featureLevelOf } from '../members/feature-level.ts'
import type { Raft } from '../raft/raft.ts'
import type { ConfigurationRecord, EntryId } from '../raft/types.ts'
import { type AppliedState, type Renewal, readCommand } from '../state/applied-state.ts'
import {
  BATCH_BYTES_MAX,
  bytesInBatch,
  COMMAND_BYTES_MAX,
  encodeCommandBatch,
} from '../state/command-batch.ts'
import { type LogClock, STAMP_AGE_MS_MAX } from '../state/log-clock.ts'
import { StateQuota, type StateQuotaParts } from '../state/state-quota.ts'
import type { Requester } from './answers.ts'
import type { EarlyAnswers } from './early-answers.ts'
import type { LeaseRenewals } from './lease-renewals.ts'
import { Proposals } from './proposals.ts'

/**
 * Why a write was refused. After `not-leader` the request is retried, here or on another node; the
 * other reasons go to the client.
 */
export type WriteRefusal = 'not-leader' | 'overloaded' | 'too-large' | 'quota'

export interface Write {
  readonly bytes: Uint8Array
  readonly command: Command
  readonly requester: Requester
}

interface UnfitCommand {
  readonly code: 'bad-request' | 'too-large' | 'unsupported'
  readonly message: string
}

/**
 * Backpressure for commands that touch keys which they do not name, such as a delete by prefix.
 * Such a command is refused while those that are not applied yet touch this many keys in total. A
 * member takes about 0.1 s to apply that backlog, including the last command admitted.
 */
const EXTRA_WORK_MAX = 20_000
/**
 * A command whose extra work is at most this many keys, such as the release of a lock, is exempt
 * from EXTRA_WORK_MAX.
 */
const SMALL_WORK_MAX = 16
/**
 * Reads wait while an entry is applied, so a batch ends once its extra work reaches this many keys,
 * which take about 10 ms.
 */
const BATCH_WORK_MAX = 2000

interface WriteIntakeParts extends Pick<StateQuotaParts, 'memoryLimit'> {
  readonly raft: Pick<Raft, 'propose' | 'proposalRefusal' | 'log' | 'term'>
  readonly committed: () => ConfigurationRecord | null
  readonly applied: () => Pick<
    AppliedState,
    | 'size'
    | 'growthOf'
    | 'machineBytes'
    | 'reserveShareOf'
    | 'levelOf'
    | 'needsLogTime'
    | 'extraWorkOf'
    | 'renewalOf'
    | 'leaseEndedBy'
  >
  readonly clock: Pick<LogClock, 'stamp' | 'estimateMs'>
  readonly renewals: Pick<LeaseRenewals, 'renew'>
  readonly earlyAnswers: Pick<EarlyAnswers, 'proposed' | 'mayBeAhead' | 'pause'>
  /**
   * Called for a write that was accepted but did not enter the log, because this node is
   * transferring its leadership.
   */
  readonly retryLater: (requester: Requester) => void
}

export class WriteIntake {
  readonly #parts: WriteIntakeParts
  readonly #proposals = new Proposals<Requester>()
  /**
   * Until this log time, further writes can share the time entry that precedes the gathered ones.
   */
  #stampedUntilMs = 0
  /** The index of the last entry that `endTurn` proposed. */
  #proposedIndex = 0
  /** The renewals that wait until this turn has applied what is committed. */
  readonly #early: Write[] = []
  readonly quota: StateQuota

  constructor(parts: WriteIntakeParts) {
    this.#parts = parts
    this.quota = new StateQuota(parts)
  }

  /**
   * Decodes the command, or says why no leader may append it. The node that takes the request from
   * a client asks this, and the leader again for what its peers forward. Example: n1 runs a new
   * version and n2, the leader, an old one. n2 would append an operation that it does not know, and
   * the states of n1 and n2 would differ from then on. So n1 refuses it until the cluster uses the
   * level of the operation.
   */
  read(bytes: Uint8Array, decoded?: Command): Command | UnfitCommand {
    if (bytes.length > COMMAND_BYTES_MAX) return { code: 'too-large', message: tooLarge(bytes) }
    const command = decoded ?? readCommand(bytes)
    if (command === null) return { code: 'bad-request', message: 'the command is malformed' }
    const { applied, committed } = this.#parts
    // Below FEATURE_LEVEL_MIN the command waits for that level (`Replica.awaitsLevel`).
    const level = Math.max(featureLevelOf(committed()), FEATURE_LEVEL_MIN)
    if (applied().levelOf(command) <= level) return command
    return {
      code: 'unsupported',
      message:
        'not every member runs a version that supports this write: upgrade all members first',
    }
  }

  /**
   * Returns the refusal, or null if the command is accepted. The command then enters the log with
   * its batch (see `endTurn`), and the requester is answered when it is applied. Most renewals of
   * leases are answered without the log.
   */
  gather(
    bytes: Uint8Array,
    command: Command,
    requester: Requester,
    mayWait = true,
  ): WriteRefusal | null {
    const proposals = this.#proposals
    if (proposals.join(bytes, command, requester)) return null
    const size = bytesInBatch(bytes)
    const isFull = proposals.gatheredBytes + size > BATCH_BYTES_MAX
    if (isFull || proposals.gatheredWork >= BATCH_WORK_MAX) this.propose()
    const refused = this.quota.refusal(command, size, proposals.gatheredBytes)
    if (refused !== null) return refused === 'quota' ? this.#refusalWhenFull() : refused
    const reason = this.#parts.raft.proposalRefusal(proposals.gatheredBytes)
    if (reason !== null) return reason === 'transferring' ? 'not-leader' : reason
    const extraWork = this.#parts.applied().extraWorkOf(command)
    if (extraWork > SMALL_WORK_MAX && proposals.extraWork >= EXTRA_WORK_MAX) return 'overloaded'
    const needsTime = this.#parts.applied().needsLogTime(command)
    const renewal = needsTime ? this.#parts.applied().renewalOf(command) : null
    if (renewal !== null && this.#renewsUnlogged(renewal, requester)) return null
    const { log } = this.#parts.raft
    if (renewal !== null && mayWait && log.appliedIndex < log.commitIndex) {
      // A renewal can stay out of the log only when all committed entries are applied, so it waits
      // for that. Otherwise it would be logged, perhaps behind a large value.
      this.#early.push({ bytes, command, requester })
      return null
    }
    if (needsTime && !this.#stamp()) return 'not-leader'
    const ends = this.#parts.applied().leaseEndedBy(command)
    proposals.gather(bytes, command, requester, extraWork, ends)
    return null
  }

  /**
   * A follower may have acknowledged a delete that this node has not applied yet. The write may fit
   * after that delete, so its client is told to retry, as when in-flight writes take the last room.
   */
  #refusalWhenFull(): WriteRefusal {
    const { earlyAnswers } = this.#parts
    earlyAnswers.pause()
    return earlyAnswers.mayBeAhead ? 'overloaded' : 'quota'
  }

  /**
   * Takes the renewals that waited for committed entries to be applied. Call it in each turn after
   * applying, and gather them again without `mayWait`.
   */
  takeEarlyRenewals(): Write[] {
    return this.#early.splice(0)
  }

  isRenewal(command: Command): boolean {
    const applied = this.#parts.applied()
    return applied.needsLogTime(command) && applied.renewalOf(command) !== null
  }

  get gatheredBytes(): number {
    return this.#proposals.gatheredBytes
  }

  /** A renewal overtakes no write that may revoke its lease or its user's grant (rule 60). */
  #renewsUnlogged(renewal: Renewal, requester: Requester): boolean {
    if (renewal.needsLog || this.#proposals.mayEnd(renewal.lease)) return false
    return this.#parts.renewals.renew(renewal, requester)
  }

  /**
   * Ensures that a recent time entry precedes the gathered writes, and returns false if none can be
   * proposed. A batch reuses its time entry for at most STAMP_AGE_MS_MAX, because a lease's TTL
   * counts from that entry, and must not start long before the lease was requested.
   */
  #stamp(): boolean {
    const { clock } = this.#parts
    const { estimateMs } = clock
    if (estimateMs < this.#stampedUntilMs) return true
    if (!clock.stamp()) return false
    this.#stampedUntilMs = estimateMs + STAMP_AGE_MS_MAX
    return true
  }

  /**
   * Proposes the gathered writes, or holds them until the previous batch of writes is saved or
   * committed. The disks are busy with that batch, so waiting costs little, and more writes share
   * one Append. They are held only while that batch is the last entry of the log.
   */
  endTurn(): void {
    const { log } = this.#parts.raft
    const isUnderWay = Math.max(log.stableIndex, log.commitIndex) < this.#proposedIndex
    const hasWrites = this.#proposals.gatheredBytes > 0
    if (hasWrites && isUnderWay && log.lastIndex === this.#proposedIndex) {
      return mark('writes: they wait for the entry before them')
    }
    this.propose()
    if (hasWrites) this.#proposedIndex = log.lastIndex
  }

  /** Makes one entry of all writes since the last call. */
  propose(): void {
    this.#stampedUntilMs = 0
    const { gathered } = this.#proposals
    if (gathered.length === 0) return
    const result = this.#parts.raft.propose('command', encodeCommandBatch(gathered))
    if (result.ok)
      return this.#parts.earlyAnswers.proposed(result.id, this.#proposals.entered(result.id))
    mark('writes: what was gathered does not enter the log')
    for (const requester of this.#proposals.giveUp()) this.#parts.retryLater(requester)
  }

  commandsOf(id: EntryId): Command[] | undefined {
    return this.#proposals.commandsOf(id)
  }

  /**
   * Removes and returns what this leader proposed at this index, or null. `same` is false when
   * another leader's entry replaced it.
   */
  applied(id: EntryId): ReturnType<Proposals<Requester>['applied']> {
    return this.#proposals.applied(id)
  }

  /** This node is no longer the leader. Returns every requester that waits. */
  abandon(): Requester[] {
    return this.#proposals.abandon()
  }

  /** Returns the error message for the client. */
  explain(refusal: Exclude<WriteRefusal, 'not-leader'>, command: Uint8Array): Text {
    switch (refusal) {
      case 'too-large':
        return tooLarge(command)
      case 'quota':
        return this.quota.explain()
      case 'overloaded':
        return 'too many writes are waiting to be saved by a quorum or to be applied: retry later'
    }
  }
}

function tooLarge(command: Uint8Array): string {
  return `a write must be at most ${COMMAND_BYTES_MAX} bytes, but is ${command.length} bytes`
}
