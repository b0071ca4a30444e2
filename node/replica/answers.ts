/** Sends the result to the client or peer that made the request. Pure. */

import { advice, onCluster, type Text } from '../../base/pure/advice.ts'
import { encodeAsciiJson } from '../../base/pure/ascii-json.ts'
import { invalidRequestText, MalformedError } from '../../protocol/bytes.ts'
import { type ErrorCode, errorBody, UNCHANGED } from '../../protocol/protocol.ts'
import { DeniedError } from '../../protocol/users.ts'
import type { ForwardReply } from '../frames.ts'
import { type ChangeAnswer, encodeChangeAnswer } from '../members/change-request.ts'
import type { Index, PeerId } from '../raft/types.ts'
import type { AppliedState } from '../state/applied-state.ts'
import type { EffectQueue } from './replica-effects.ts'
import type { Pending, RequestTable, ServiceAnswer } from './request-table.ts'

/** Where a request came from: a client of this node, or a peer that forwarded it. */
export type Requester = Pending | ForwardedRequest

export interface ForwardedRequest {
  readonly type: 'peer'
  readonly peer: PeerId
  readonly requestId: number
  readonly position: number
}

const NOTHING = new Uint8Array(0)

/**
 * The message for a write that has timed out while it waited for a full link. Its code is not
 * `overloaded`, because a client would then send one call at a time, and its lease renewals would
 * queue behind this write.
 */
const LINE_FULL = 'earlier writes still fill the line between the members: retry later'

type ForwardRefusal = Exclude<ForwardReply['outcome'], 'done' | 'not-leader'>

const REFUSALS: Readonly<Record<ForwardRefusal, Text>> = {
  'bad-request': 'the leader cannot decode the forwarded request',
  'too-large': 'the leader cannot take a write of this size',
  quota: advice`the state has reached its limit (max-state, or the memory of a voter): delete keys, or see \`${onCluster('status')}\``,
  overloaded: 'the leader is overloaded',
  'disk-full': 'the disk of the leader is full',
  closing: 'the leader is stopping',
}

export function failed(code: ErrorCode, message: Text): ServiceAnswer {
  return { ok: false, error: errorBody(code, message) }
}

export function answerOf(
  state: Pick<AppliedState, 'index' | 'query'>,
  query: Uint8Array,
  logTimeMs: number,
): ServiceAnswer {
  try {
    return { ok: true, index: state.index, body: state.query(query, logTimeMs) }
  } catch (error) {
    if (error instanceof MalformedError) return failed('bad-request', invalidRequestText(error))
    if (error instanceof DeniedError) return failed('unauthorised', DeniedError.TEXT)
    throw error
  }
}

export class Answers {
  readonly #requests: RequestTable
  readonly #out: EffectQueue
  /** The requests that were open at the last call of `failStalled`, while a disk was full. */
  #waiting: readonly Pending[] = []
  #fullVoters: string | null = null

  constructor(requests: RequestTable, out: EffectQueue) {
    this.#requests = requests
    this.#out = out
  }

  /**
   * Answers the request and closes it. Does nothing if it is closed already, because its client has
   * stopped waiting.
   */
  finish(pending: Pending, answer: ServiceAnswer): void {
    if (!pending.isOpen) return
    this.#requests.close(pending)
    this.#out.answer(pending, answer)
  }

  fail(pending: Pending, code: ErrorCode, message: Text, maybeApplied = false): void {
    const isQuery = pending.request.type === 'query'
    // While the voters' disks are full, the leader commits nothing and soon reaches its limit of
    // uncommitted entries. Report the real cause.
    if (code === 'overloaded' && !isQuery && this.#fullVoters !== null)
      return this.#failAsFull(pending, maybeApplied)
    this.finish(pending, { ok: false, error: errorBody(code, message, maybeApplied && !isQuery) })
  }

  /**
   * Fails a forwarded request that the leader refused, and tells the client whether it may have
   * been applied anyway.
   */
  refused(pending: Pending, outcome: ForwardRefusal): void {
    // Every leader refuses a malformed or oversized command, so no copy of it can have been
    // applied.
    const isUnfit = outcome === 'bad-request' || outcome === 'too-large'
    // After `quota` the write is certainly not applied, unless it was sent more than once.
    const isCertain = outcome === 'quota' && !pending.hasCopies
    this.fail(pending, outcome, REFUSALS[outcome], !isUnfit && !isCertain)
  }

  timeOut(pending: Pending): void {
    if (pending.dispatched) this.fail(pending, 'timeout', 'no answer from a quorum in time', true)
    else if (pending.isHeld) this.fail(pending, 'timeout', LINE_FULL)
    else this.fail(pending, 'no-leader', 'no node leads the cluster')
  }

  /**
   * With no leader known, fails the request if the quorum is lost, or if this node's disk is
   * full. Returns whether it did.
   */
  withoutLeader(
    pending: Pending,
    why: {
      readonly diskFull: boolean
      readonly quorumLost: Text | null
      readonly areVotersFull: boolean
    },
  ): boolean {
    const { request, dispatched } = pending
    const isRead = request.type === 'query'
    if (why.diskFull && (request.type === 'command' || (isRead && why.quorumLost === null))) {
      const message = 'the disk of this node is full and no other node leads'
      const error = errorBody(isRead ? 'no-leader' : 'disk-full', message, dispatched && !isRead)
      this.finish(pending, { ok: false, error: { ...error, ...(isRead && { diskFull: true }) } })
      return true
    }
    if (why.quorumLost === null) return false
    const fate = dispatched && !isRead ? 'it may have been applied' : UNCHANGED
    const error = errorBody(
      'no-leader',
      advice`no majority: ${why.quorumLost}; ${fate}`,
      dispatched && !isRead,
    )
    const cause = { quorumLost: true, ...(why.areVotersFull && { diskFull: true }) }
    this.finish(pending, { ok: false, error: { ...error, ...cause } })
    return true
  }

  /**
   * Suppose that n1 leads, and the disks of n2 and n3 are full. They still answer heartbeats, so n1
   * stays the leader, but commits nothing. This fails the requests that have been open since the
   * last call, so that they name that cause instead of timing out. If only this node's disk is
   * full, its reads stall, because it cannot apply what the others commit.
   */
  failStalled(fullVoters: string | null, isOwnFull: boolean): void {
    const stalled = this.#waiting
    this.#fullVoters = fullVoters
    const cause = fullVoters ?? (isOwnFull ? 'the disk of this node is full' : null)
    this.#waiting = cause === null ? [] : [...this.#requests.open]
    if (cause === null) return
    for (const pending of stalled) {
      if (pending.request.type === 'query') {
        const error = errorBody('no-leader', `this node cannot catch up: ${cause}`)
        this.finish(pending, { ok: false, error: { ...error, quorumLost: true, diskFull: true } })
      } else if (fullVoters !== null) this.#failAsFull(pending, pending.dispatched)
    }
  }

  /** Without a leader `failStalled` is not called, so the disks may get free space unnoticed. */
  forgetFullVoters(): void {
    this.#fullVoters = null
  }

  #failAsFull(pending: Pending, maybeApplied: boolean): void {
    this.fail(
      pending,
      'disk-full',
      `no majority can store a write: ${this.#fullVoters}`,
      maybeApplied,
    )
  }

  close(): void {
    for (const pending of [...this.#requests.open]) {
      this.fail(pending, 'closing', 'this node is stopping', pending.dispatched)
    }
  }

  reply(
    { peer, requestId, position }: ForwardedRequest,
    outcome: ForwardReply['outcome'],
    index: Index = 0,
    body: Uint8Array = NOTHING,
  ): void {
    this.#out.reply(peer, { requestId, position, outcome, index, body })
  }

  /** Answers a request whose entry has been applied. */
  done(requester: Requester, index: Index, body: Uint8Array): void {
    if (requester.type === 'peer') this.reply(requester, 'done', index, body)
    else this.finish(requester, { ok: true, index, body })
  }

  change(requester: Requester, answer: ChangeAnswer): void {
    if (requester.type === 'peer') this.reply(requester, 'done', 0, encodeChangeAnswer(answer))
    else this.finishChange(requester, answer)
  }

  finishChange(pending: Pending, answer: ChangeAnswer): void {
    if (!answer.ok) return this.finish(pending, answer)
    const { report } = answer
    this.finish(pending, { ok: true, index: report.configIndex, body: encodeAsciiJson(report) })
  }
}
