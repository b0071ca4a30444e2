/**
 * A network whose messages are late, lost, repeated, out of order or stuck, as its seeded random
 * numbers and the test decide. Its links behave like those of the production transport: one to each
 * peer, brought up by dialling, lost by a reset, by silence or by the death of a process. Frames of
 * a link that went down never arrive on the next one.
 */

import type { LinkDownReason, PeerFrame, RefusalReason } from '../transport/transport.ts'
import type { Dice } from './dice.ts'
import {
  type End,
  type EndpointOwner,
  otherEnd,
  ownEnd,
  SimLink,
  SimTransport,
  type Wire,
} from './sim-transport.ts'
import type { Timeline } from './timeline.ts'

/**
 * How the network behaves when nothing is cut. Chances in parts per million, times in microseconds.
 */
export interface Weather {
  /** The shortest delay of a message; default 50. */
  readonly delayUsMin: number
  /** The longest delay outside a spike; default 500. */
  readonly delayUsMax: number
  /** The longest delay of a message during a latency spike. */
  readonly spikeUsMax: number
  /** The chance of such a spike. */
  readonly spikePpm: number
  /** The chance that a message is lost. */
  readonly lossPpm: number
  /** The chance that a message arrives twice. */
  readonly duplicatePpm: number
  /** The chance that a message is held back, so that later ones overtake it. */
  readonly reorderPpm: number
}

export const CALM: Weather = {
  delayUsMin: 50,
  delayUsMax: 500,
  spikeUsMax: 0,
  spikePpm: 0,
  lossPpm: 0,
  duplicatePpm: 0,
  reorderPpm: 0,
}

/**
 * As in production: a link is dead after this long without a message, and is checked every BEAT_US.
 */
const LINK_TIMEOUT_US = 2_000_000
/** A changed hello that could not be delivered is sent again after this time. */
const RETELL_US = 50_000
const BEAT_US = 900_000
const REDIAL_US_MIN = 50_000
const REDIAL_US_MAX = 1_000_000
const IN_FLIGHT_MAX = 4096
const LATE_US_MAX = 5_000_000

export type Recoder = (
  clusterId: string | null,
  frames: readonly PeerFrame[],
) => readonly PeerFrame[]

export interface NetworkHooks {
  /** Passes what is sent through the production codec. Null skips that. */
  readonly recode: Recoder | null
  readonly sent?: (from: EndpointOwner, to: EndpointOwner, frames: readonly PeerFrame[]) => void
  /** The frames are on their way. They arrive at `dueUs`, unless the path is cut by then. */
  readonly carried?: (
    from: EndpointOwner,
    to: EndpointOwner,
    frames: readonly PeerFrame[],
    dueUs: number,
  ) => void
  readonly arrived?: (from: EndpointOwner, to: EndpointOwner, frames: readonly PeerFrame[]) => void
  readonly fault?: (kind: string) => void
  /**
   * Returns whether the process runs on a copy of a disk, beside the original. The network lets a
   * copy reach only nodes that will recognize and refuse it: a node that sees only the copy would
   * take it for the original, and no protocol could prevent that.
   */
  readonly isCopy?: (owner: EndpointOwner) => boolean
  /** Called when a link between two processes was refused, because one runs on a copy of a disk. */
  readonly refusedCopy?: (a: EndpointOwner, b: EndpointOwner) => void
}

/** The one-way path from one machine to another. */
interface Way {
  /**
   * While this is above 0, nothing arrives. Cuts are counted, so that overlapping cuts end
   * separately.
   */
  cuts: number
  /** Nothing that is sent arrives before this time. */
  cloggedUntilUs: number
  lastArrivalUs: number
  inFlight: number
}

export class SimNetwork {
  readonly #timeline: Timeline
  readonly #dice: Dice
  readonly #hooks: NetworkHooks
  weather: Weather
  /** The round trip that new links report. Null means that they have not measured one. */
  rttMs: number | null = null
  /** Whether new links report that their peer is beyond the LAN. */
  isDistant = false
  /**
   * Returns how many more bytes new links report that they can take. Without it they take any
   * amount.
   */
  room: (() => number) | null = null
  /** The transport of each machine's running process, by machine index. */
  readonly #endpoints = new Map<number, SimTransport>()
  readonly #ways = new Map<number, Way>()
  #nextLinkId = 1

  constructor(timeline: Timeline, dice: Dice, weather: Weather, hooks: NetworkHooks) {
    this.#timeline = timeline
    this.#dice = dice
    this.weather = weather
    this.#hooks = hooks
  }

  // --- for the owner of the world ----------------------------------------------------------------

  createTransport(owner: EndpointOwner): SimTransport {
    return new SimTransport(this, owner)
  }

  cut(from: number, to: number): void {
    this.#way(from, to).cuts++
    this.#listenForSilence(from, to)
  }

  mend(from: number, to: number): void {
    const way = this.#way(from, to)
    way.cuts = Math.max(0, way.cuts - 1)
  }

  isCut(from: number, to: number): boolean {
    return this.#way(from, to).cuts > 0
  }

  clog(from: number, to: number, durationUs: number): void {
    this.#way(from, to).cloggedUntilUs = this.#timeline.nowUs + durationUs
  }

  /** Ends all cuts and clogs. The random loss and delay of `weather` continue. */
  heal(): void {
    for (const way of this.#ways.values()) way.cuts = way.cloggedUntilUs = 0
  }

  /** The connection between two machines breaks; both ends notice soon. */
  reset(a: number, b: number): void {
    const wire = this.#endpoints.get(a)?.wireTo(b)
    if (wire !== undefined) this.#close(wire, null, 'reset')
  }

  hasLink(a: number, b: number): boolean {
    return this.#endpoints.get(a)?.wireTo(b)?.closed === false
  }

  /** Notes that the process is paused, so that its peers hear nothing. */
  stalled(index: number): void {
    for (const other of this.#endpoints.keys()) {
      if (other !== index) this.#listenForSilence(index, other)
    }
  }

  /** The process is dead. `silently`: its machine lost power, so its peers see no closed link. */
  died(index: number, silently: boolean): void {
    const endpoint = this.#endpoints.get(index)
    if (endpoint === undefined) return
    this.#endpoints.delete(index)
    for (const wire of endpoint.wires()) {
      if (silently) this.#abandon(wire, endpoint)
      else this.#close(wire, endpoint, 'closed-by-peer')
    }
  }

  // --- for transports ----------------------------------------------------------------------------

  joined(endpoint: SimTransport): void {
    const { index } = endpoint.owner
    for (const [other, peer] of this.#endpoints) {
      if (other === index) continue
      endpoint.undialled.add(other)
      peer.undialled.add(index)
      this.#dialLater(index, other, this.#dice.between(1000, REDIAL_US_MIN))
    }
    this.#endpoints.set(index, endpoint)
  }

  left(endpoint: SimTransport): void {
    if (this.#endpoints.get(endpoint.owner.index) === endpoint) {
      this.died(endpoint.owner.index, false)
    }
  }

  send(from: SimTransport, wire: Wire, frames: readonly PeerFrame[]): boolean {
    const to = otherEnd(wire, from)
    if (to.endpoint === from || frames.length === 0) return true
    if (!from.owner.boundary('send')) return true
    if (this.#way(from.owner.index, to.owner.index).inFlight >= IN_FLIGHT_MAX) return false
    this.#hooks.sent?.(from.owner, to.owner, frames)
    const { clusterId } = from.owner
    const { recode } = this.#hooks
    const carried = recode === null ? frames : recode(clusterId, frames)
    const { weather } = this
    if (this.#dice.chance(weather.lossPpm)) {
      this.#hooks.fault?.('loss')
      return true
    }
    this.#carry(wire, from, to, clusterId, carried)
    if (this.#dice.chance(weather.duplicatePpm)) {
      this.#hooks.fault?.('duplicate')
      // A repeated message may arrive very late.
      const lateUs = this.#dice.below(2) === 0 ? 0 : this.#dice.magnitude(1000, LATE_US_MAX)
      this.#carry(wire, from, to, clusterId, carried, lateUs)
    }
    return true
  }

  /** Whether a ping over the link between them would be answered now. */
  answers(a: EndpointOwner, b: EndpointOwner): boolean {
    return !this.isCut(a.index, b.index) && !this.isCut(b.index, a.index) && b.isRunning
  }

  clusterIdSet(from: SimTransport): void {
    for (const wire of from.wires()) {
      const to = otherEnd(wire, from)
      const hello = from.owner.hello
      const tell = (): void => {
        if (wire.closed) return
        // A link is a stream: the new hello arrives when the path is restored, or the link ends.
        if (to.link === null || this.isCut(from.owner.index, to.owner.index)) {
          this.#timeline.after(RETELL_US, tell)
          return
        }
        to.owner.run(() => {
          const { link } = to
          if (link === null) return
          link.hello = hello
          if (this.#refusesCluster(wire, from.owner, to.owner)) return
          to.endpoint.events?.helloChanged(link)
        })
      }
      this.#timeline.after(this.#delayUs(), tell)
    }
  }

  closeByUs(wire: Wire, endpoint: SimTransport): void {
    this.#down(ownEnd(wire, endpoint), 'protocol-error')
    this.#close(wire, endpoint, 'closed-by-peer')
  }

  // --- links -------------------------------------------------------------------------------------

  #dialLater(a: number, b: number, delayUs: number): void {
    const first = this.#endpoints.get(a)
    const second = this.#endpoints.get(b)
    this.#timeline.after(delayUs, () => {
      // If either machine has restarted meanwhile, its new process dials by itself.
      if (first !== undefined && this.#endpoints.get(a) !== first) return
      if (second !== undefined && this.#endpoints.get(b) !== second) return
      this.#dial(a, b)
    })
  }

  #dial(a: number, b: number): void {
    const first = this.#endpoints.get(a)
    const second = this.#endpoints.get(b)
    if (first === undefined || second === undefined || this.hasLink(a, b)) return
    const { isCopy } = this.#hooks
    const isKept = isCopy?.(first.owner) || isCopy?.(second.owner)
    const detail = first.copyOf(second) ?? second.copyOf(first)
    const open = first.owner.isRunning && this.answers(first.owner, second.owner)
    if (!open || (isKept && detail === null)) {
      if (first.owner.isRunning) first.undialled.delete(b)
      if (second.owner.isRunning) second.undialled.delete(a)
      return this.#dialLater(a, b, this.#dice.magnitude(REDIAL_US_MIN, REDIAL_US_MAX))
    }
    first.undialled.delete(b)
    second.undialled.delete(a)
    if (detail !== null) return this.#refuseCopy(first, second, detail)
    // A newer process replaces one that died without closing its links.
    first.forget(b)
    second.forget(a)
    const nowUs = this.#timeline.nowUs
    const wire: Wire = {
      a: { owner: first.owner, endpoint: first, link: null, heardUs: nowUs },
      b: { owner: second.owner, endpoint: second, link: null, heardUs: nowUs },
      closed: false,
    }
    if (this.#refusesCluster(wire, first.owner, second.owner)) return
    first.adopt(b, wire)
    second.adopt(a, wire)
    for (const end of [wire.a, wire.b]) {
      this.#timeline.after(this.#delayUs(), () =>
        end.owner.run(() => {
          if (wire.closed) return
          const peer = end === wire.a ? wire.b : wire.a
          end.link = new SimLink(this.#nextLinkId++, peer.owner.hello, wire)
          end.link.rttMs = this.rttMs
          end.link.isDistant = this.isDistant
          end.link.room = this.room
          end.heardUs = this.#timeline.nowUs
          end.endpoint.show(peer.owner.index, end)
        }),
      )
    }
  }

  /**
   * Refuses the link because one end runs on a copy of a disk, as link-table.ts does, and reports
   * the refusal at both ends.
   */
  #refuseCopy(first: SimTransport, second: SimTransport, detail: string): void {
    const ends = [
      [first, second],
      [second, first],
    ] as const
    for (const [own, peer] of ends) {
      const isByPeer = own.copyOf(peer) === null
      if (!isByPeer) own.refusedCopy(peer)
      const known = { url: null, nodeKey: peer.owner.nodeKey, detail, clusterId: null, isByPeer }
      own.owner.run(() => own.events?.refused({ reason: 'clone', ...known }))
    }
    this.#hooks.refusedCopy?.(first.owner, second.owner)
    const delayUs = this.#dice.magnitude(REDIAL_US_MIN, 5 * REDIAL_US_MAX)
    this.#dialLater(first.owner.index, second.owner.index, delayUs)
  }

  #refusesCluster(wire: Wire, a: EndpointOwner, b: EndpointOwner): boolean {
    const mine = a.clusterId
    const other = b.clusterId
    if (mine === null || other === null || mine === other) return false
    const reason: RefusalReason = 'wrong-cluster'
    for (const [end, peer] of [
      [wire.a, wire.b],
      [wire.b, wire.a],
    ] as const) {
      const { nodeKey, clusterId } = peer.owner.hello
      const detail = `this node belongs to another cluster than ${nodeKey.slice(0, 8)}`
      end.owner.run(() =>
        end.endpoint.events?.refused({
          reason,
          url: null,
          nodeKey,
          detail,
          clusterId,
          isByPeer: false,
        }),
      )
    }
    this.#close(wire, null, 'protocol-error')
    return true
  }

  /**
   * Closes the wire and notifies both ends, except `by`. An end behind a cut finds out only by a
   * ping timeout.
   */
  #close(wire: Wire, by: SimTransport | null, reason: LinkDownReason): void {
    if (wire.closed) return
    wire.closed = true
    wire.a.endpoint.drop(wire)
    wire.b.endpoint.drop(wire)
    for (const end of [wire.a, wire.b]) {
      if (end.endpoint === by) continue
      const peer = end === wire.a ? wire.b : wire.a
      const unheard = this.isCut(peer.owner.index, end.owner.index)
      const delayUs = unheard ? this.#silenceUs() : this.#delayUs()
      this.#timeline.after(delayUs, () => this.#down(end, unheard ? 'ping-timeout' : reason))
    }
    const pause = reason === 'protocol-error' ? 5 * REDIAL_US_MAX : REDIAL_US_MAX
    this.#dialLater(
      wire.a.owner.index,
      wire.b.owner.index,
      this.#dice.magnitude(REDIAL_US_MIN, pause),
    )
  }

  /** One end is gone without closing the link; the other end gets no more messages. */
  #abandon(wire: Wire, gone: SimTransport): void {
    if (wire.closed) return
    wire.closed = true
    const end = otherEnd(wire, gone)
    gone.drop(wire)
    this.#timeline.after(this.#silenceUs(), () => {
      end.endpoint.drop(wire)
      this.#down(end, 'ping-timeout')
    })
  }

  #down(end: End, reason: LinkDownReason): void {
    end.owner.run(() => {
      if (end.link === null) return
      this.#hooks.fault?.(`link down: ${reason}`)
      end.endpoint.hide(end, reason)
    })
  }

  #silenceUs(): number {
    return this.#dice.between(LINK_TIMEOUT_US, LINK_TIMEOUT_US + BEAT_US)
  }

  /**
   * Schedules the ping timeout at `to`: it closes the link if `from` is still cut off or paused by
   * then, and has stayed silent.
   */
  #listenForSilence(from: number, to: number): void {
    const wire = this.#endpoints.get(to)?.wireTo(from)
    if (wire === undefined) return
    const endpoint = this.#endpoints.get(to) as SimTransport
    const end = ownEnd(wire, endpoint)
    const peer = otherEnd(wire, endpoint)
    const startedUs = this.#timeline.nowUs
    this.#timeline.after(this.#silenceUs(), () => {
      if (wire.closed || (!this.isCut(from, to) && peer.owner.isRunning)) return
      if (!end.owner.isRunning || end.heardUs > startedUs + BEAT_US) {
        return this.#listenForSilence(from, to)
      }
      this.#down(end, 'ping-timeout')
      this.#close(wire, endpoint, 'closed-by-peer')
    })
  }

  // --- frames ------------------------------------------------------------------------------------

  #carry(
    wire: Wire,
    from: SimTransport,
    to: End,
    clusterId: string | null,
    frames: readonly PeerFrame[],
    lateUs = 0,
  ): void {
    const { weather } = this
    const way = this.#way(from.owner.index, to.owner.index)
    const { nowUs } = this.#timeline
    let atUs = nowUs + this.#delayUs()
    if (way.cloggedUntilUs > atUs) atUs = way.cloggedUntilUs + this.#dice.below(1000)
    if (lateUs > 0) atUs += lateUs
    else if (this.#dice.chance(weather.reorderPpm)) {
      this.#hooks.fault?.('reorder')
      atUs += this.#dice.magnitude(1000, 200_000)
    } else {
      // One stream: what was sent first arrives first.
      atUs = way.lastArrivalUs = Math.max(atUs, way.lastArrivalUs)
    }
    way.inFlight++
    this.#hooks.carried?.(from.owner, to.owner, frames, atUs)
    const arrive = (): void => this.#arrive({ wire, from, to, clusterId, frames })
    this.#timeline.after(atUs - nowUs, () => {
      way.inFlight--
      if (!wire.closed && way.cuts === 0) to.owner.run(arrive)
    })
  }

  #arrive(sent: {
    readonly wire: Wire
    readonly from: SimTransport
    readonly to: End
    readonly clusterId: string | null
    readonly frames: readonly PeerFrame[]
  }): void {
    const { wire, from, to, clusterId, frames } = sent
    const { link } = to
    // The link may come up at the receiver a moment later than at the sender. What arrives before
    // that is lost, as on any lossy network.
    if (link === null || wire.closed) return
    to.heardUs = this.#timeline.nowUs
    this.#hooks.arrived?.(from.owner, to.owner, frames)
    const own = to.owner.clusterId
    for (const frame of frames) {
      const belongs = own !== null && clusterId === own
      if (frame.type === 'founding' || belongs) to.endpoint.events?.frame(link, frame)
    }
  }

  #way(from: number, to: number): Way {
    const key = from * 1024 + to
    let way = this.#ways.get(key)
    if (way === undefined) {
      way = { cuts: 0, cloggedUntilUs: 0, lastArrivalUs: 0, inFlight: 0 }
      this.#ways.set(key, way)
    }
    return way
  }

  #delayUs(): number {
    const { delayUsMin, delayUsMax, spikePpm, spikeUsMax } = this.weather
    if (spikeUsMax > delayUsMax && this.#dice.chance(spikePpm)) {
      return this.#dice.magnitude(delayUsMax, spikeUsMax)
    }
    return this.#dice.between(delayUsMin, delayUsMax)
  }
}
