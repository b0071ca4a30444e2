/** The effects that the replica asks the runtime to perform, once a turn. Pure. */

import type { ForwardReply, PeerFrame } from '../frames.ts'
import type { AutopilotAlarm } from '../members/autopilot.ts'
import type { RaftEvent, Ready, Save } from '../raft/ready.ts'
import type { SnapshotOffer } from '../raft/snapshots.ts'
import { type Member, type PeerId, URGENT_IDS } from '../raft/types.ts'
import type { Pending, ServiceAnswer } from './request-table.ts'

export interface ReplicaEffects {
  /** The frames to send to each peer, in order. All of one peer's frames leave in one write. */
  readonly frames: ReadonlyMap<PeerId, readonly PeerFrame[]>
  /**
   * What to write to the log. At most one save is in flight: none is offered before `saved` or
   * `saveFailed`.
   */
  readonly save: Save | null
  readonly loads: Ready['loads']
  /** Snapshots that this node may fetch from a leader. Pass a loaded one to `installed`. */
  readonly offers: readonly SnapshotOffer[]
  readonly answers: readonly GivenAnswer[]
  readonly events: readonly ReplicaEvent[]
  /**
   * Call `raft.wake` after this many ms, instead of the time given before. Null leaves the earlier
   * time in effect.
   */
  readonly wakeInMs: number | null
  /**
   * All active alarms of the autopilot, which changes the members automatically, or null if they
   * did not change.
   */
  readonly alarms: readonly AutopilotAlarm[] | null
  /** There is more to apply: drain again soon, after yielding to the event loop. */
  readonly more: boolean
}

export type UrgentEffects = Pick<ReplicaEffects, 'frames' | 'save'>

export interface GivenAnswer extends Pick<Pending, 'requestId' | 'position'> {
  readonly answer: ServiceAnswer
}

export interface ReplicaEvent {
  readonly event: string
  readonly level: 'debug' | 'info' | 'warn' | 'error'
  readonly fields: Readonly<Record<string, unknown>>
}

/** Turns an event of the Raft core into a log event, with member ids in place of peer ids. */
export function replicaEventOf(
  event: RaftEvent,
  memberOf: (peer: PeerId) => Member | null,
): ReplicaEvent {
  const { type, ...rest } = event
  const fields: Record<string, unknown> = { ...rest }
  if ('candidate' in event) {
    fields.candidate = memberOf(event.candidate)?.memberId ?? event.candidate.slice(0, 8)
  }
  if (event.type === 'member.regressed') {
    const { memberId = null, name = null } = memberOf(event.member) ?? {}
    return { event: type, level: 'error', fields: { ...fields, member: memberId, name } }
  }
  if (event.type !== 'resigned') return { event: type, level: 'info', fields }
  return { event: 'leader.resigned', level: 'warn', fields }
}

/** Once a frame of replies reaches this size, the next reply starts a new frame. */
const REPLIES_BYTES_MAX = 512 * 1024

/** Most turns send nothing and share this map. */
const NO_FRAMES: ReplicaEffects['frames'] = new Map()

/** What one turn has collected so far. */
export class EffectQueue {
  #frames = new Map<PeerId, PeerFrame[]>()
  /**
   * For each peer, the reply list of the frame that is being filled. That frame is already in
   * `#frames`.
   */
  #replies = new Map<string, { readonly replies: ForwardReply[]; bytes: number }>()
  #answers: GivenAnswer[] = []
  #events: ReplicaEvent[] = []

  send(to: PeerId, frame: PeerFrame): void {
    const frames = this.#frames.get(to)
    if (frames === undefined) this.#frames.set(to, [frame])
    else frames.push(frame)
  }

  /**
   * Queues a reply to a forwarded request. A turn's replies to one peer share a frame, up to
   * REPLIES_BYTES_MAX. Urgent ones have a frame of their own.
   */
  reply(to: PeerId, reply: ForwardReply): void {
    const key = reply.requestId >= URGENT_IDS ? `${to} urgent` : to
    let frame = this.#replies.get(key)
    if (frame === undefined || frame.bytes >= REPLIES_BYTES_MAX) {
      frame = { replies: [], bytes: 0 }
      this.#replies.set(key, frame)
      this.send(to, { type: 'forwardReply', replies: frame.replies })
    }
    frame.replies.push(reply)
    frame.bytes += reply.body.length
  }

  answer({ requestId, position }: Pending, answer: ServiceAnswer): void {
    this.#answers.push({ requestId, position, answer })
  }

  event(event: string, level: ReplicaEvent['level'], fields: ReplicaEvent['fields']): void {
    this.#events.push({ event, level, fields })
  }

  core(event: RaftEvent, memberOf: (peer: PeerId) => Member | null): void {
    this.#events.push(replicaEventOf(event, memberOf))
  }

  takeFrames(): ReplicaEffects['frames'] {
    const frames = this.#frames
    if (frames.size === 0) return NO_FRAMES
    this.#frames = new Map()
    if (this.#replies.size > 0) this.#replies = new Map()
    return frames
  }

  /** Returns the effects of this turn and begins a new one. */
  take(ready: Ready, alarms: ReplicaEffects['alarms'], more: boolean): ReplicaEffects {
    const { save, loads, offers, wakeInMs } = ready
    // Written out field by field: this runs every turn, and spreading objects is slow.
    const taken = {
      frames: this.takeFrames(),
      save,
      loads,
      offers,
      answers: this.#answers,
      events: this.#events,
      wakeInMs,
      alarms,
      more,
    }
    this.#answers = []
    this.#events = []
    return taken
  }
}
