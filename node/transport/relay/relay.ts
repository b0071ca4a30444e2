/**
 * This node as a relay: forwards the frames of circuits between two of its neighbours (nodes to
 * which it has a link that is not relayed). It bounds the number of circuits, the bytes that each
 * has in flight, and their total bandwidth. It must never look into a body, and never hold data
 * back: it slows senders by delaying the flow-control credit that their receivers grant.
 */
import type { Clock } from '../clock.ts'
import type { TransportLimits } from '../limits.ts'
import type { RelayLoad } from '../transport.ts'
import {
  CIRCUIT_WINDOW_BYTES,
  type CircuitFrame,
  type CircuitMessage,
  DATA_COST_BYTES,
  FIRST_WINDOW_BYTES,
  type Neighbours,
  refusalOf,
  signal,
} from './relay-frames.ts'

export interface RelayOptions
  extends Pick<
    TransportLimits,
    'relayBytesPerSecond' | 'circuitsMax' | 'strangerCircuitsMax' | 'circuitsPerNodeMax'
  > {
  readonly clock: Clock
  readonly neighbours: Neighbours
}

/** How often credit is passed on while the bandwidth limit is exceeded. */
const PACE_MS = 20
/** Unused bandwidth accumulates for at most this long (the burst of the token bucket). */
const BURST_MS = 100
/**
 * A circuit's window is what the bandwidth limit allows in this time, clamped to FIRST_WINDOW_BYTES
 * and CIRCUIT_WINDOW_BYTES. With a larger window, a link would write so much at once that its
 * heartbeats are delayed.
 */
const WINDOW_MS = 500
/**
 * A new circuit's first window bypasses the bandwidth limit. So a node cannot open another circuit
 * while its closed ones have left more than this many windows of uncredited bytes. That debt
 * shrinks at the rate of the bandwidth limit.
 */
const DEBT_WINDOWS_MAX = 4

/** One end of a circuit, as the relay sees it. */
interface End {
  readonly nodeKey: string
  /** Sent by this end, and not yet credited to it. */
  sentBytes: number
  /**
   * The part of `sentBytes` that the other end has credited, and whose credit the bandwidth limit
   * still holds back.
   */
  dueBytes: number
}

interface Passage {
  readonly circuitId: number
  readonly opener: End
  readonly target: End
  readonly isOfMembers: boolean
}

export class Relay {
  readonly #options: RelayOptions
  readonly #windowBytes: number
  readonly #passages = new Map<string, Passage>()
  /** The circuit ends whose credit is being held back. */
  readonly #due = new Map<End, Passage>()
  /**
   * For each opener, when the bandwidth limit will have paid off the bytes that its closed circuits
   * left uncredited.
   */
  readonly #paidMs = new Map<string, number>()
  #allowedBytes = 0
  #countedMs = Number.NEGATIVE_INFINITY
  #cancelTimer: (() => void) | null = null
  #forwardedBytes = 0
  #refusedCircuits = 0

  constructor(options: RelayOptions) {
    this.#options = options
    const bytes = Math.floor((options.relayBytesPerSecond * WINDOW_MS) / 1000)
    this.#windowBytes = Math.max(FIRST_WINDOW_BYTES, Math.min(bytes, CIRCUIT_WINDOW_BYTES))
  }

  get load(): RelayLoad {
    return {
      circuits: this.#passages.size,
      forwardedBytes: this.#forwardedBytes,
      refusedCircuits: this.#refusedCircuits,
    }
  }

  receive(from: string, frame: CircuitFrame): void {
    const { peerKey, circuitId, isOpener, event, body } = frame
    const id = isOpener ? idOf(from, peerKey, circuitId) : idOf(peerKey, from, circuitId)
    const passage = this.#passages.get(id)
    if (passage === undefined) {
      if (this.#open(from, frame)) return
      const refusal = refusalOf(frame)
      if (refusal !== null) this.#options.neighbours.send(from, refusal)
      return
    }
    const { opener, target } = passage
    const [sender, receiver] = isOpener ? [opener, target] : [target, opener]
    if (event === 'credit') return this.#credit(passage, receiver, frame.creditBytes)
    if (event === 'close' || event === 'break') return this.#end(passage, event, [receiver])
    if (event === 'open') return this.#end(passage, 'break', [sender, receiver])
    sender.sentBytes += body.length + DATA_COST_BYTES
    // The body is copied, because a view would retain the whole receive buffer while it waits in
    // the send queue.
    const message = { event, creditBytes: 0, body: body.slice() }
    if (sender.sentBytes > this.#windowBytes || !this.#tell(passage, receiver, message)) {
      return this.#end(passage, 'break', [sender, receiver])
    }
    this.#forwardedBytes += body.length
  }

  /**
   * Ends a neighbour's circuits, because frames may be lost with its link. `isGone` means that it
   * closed its last link, or stopped answering.
   */
  linkLost(nodeKey: string, isGone: boolean): void {
    for (const passage of this.#passages.values()) {
      const ends = [passage.opener, passage.target]
      if (ends.some((end) => end.nodeKey === nodeKey)) {
        this.#end(passage, isGone ? 'close' : 'break', ends)
      }
    }
    this.#paidMs.delete(nodeKey)
  }

  close(): void {
    this.#cancelTimer?.()
  }

  #open(from: string, { event, isOpener, peerKey, circuitId }: CircuitFrame): boolean {
    const { neighbours } = this.#options
    if (event !== 'open' || !isOpener || peerKey === from || !neighbours.has(peerKey)) return false
    const isOfMembers = neighbours.isMember(from) && neighbours.isMember(peerKey)
    if (!this.#hasRoom(from, isOfMembers)) {
      this.#refusedCircuits++
      return false
    }
    const passage = {
      circuitId,
      opener: { nodeKey: from, sentBytes: 0, dueBytes: 0 },
      target: { nodeKey: peerKey, sentBytes: 0, dueBytes: 0 },
      isOfMembers,
    }
    this.#passages.set(idOf(from, peerKey, circuitId), passage)
    const { opener, target } = passage
    const more = signal('credit', this.#windowBytes - FIRST_WINDOW_BYTES)
    const isOpen =
      this.#tell(passage, target, signal('open')) &&
      [opener, target].every((end) => this.#tell(passage, end, more))
    if (!isOpen) this.#end(passage, 'break', [opener, target])
    return true
  }

  #hasRoom(opener: string, isOfMembers: boolean): boolean {
    const { clock, relayBytesPerSecond, circuitsMax, strangerCircuitsMax, circuitsPerNodeMax } =
      this.#options
    const all = [...this.#passages.values()]
    const debtMs = (this.#paidMs.get(opener) ?? 0) - clock.nowMs()
    return (
      relayBytesPerSecond > 0 &&
      debtMs <= this.#msFor(DEBT_WINDOWS_MAX * this.#windowBytes) &&
      all.length < circuitsMax &&
      all.filter((one) => one.opener.nodeKey === opener).length < circuitsPerNodeMax &&
      (isOfMembers || all.filter((one) => !one.isOfMembers).length < strangerCircuitsMax)
    )
  }

  #end(passage: Passage, event: 'close' | 'break', told: readonly End[]): void {
    const { opener, target, circuitId } = passage
    this.#passages.delete(idOf(opener.nodeKey, target.nodeKey, circuitId))
    this.#due.delete(opener)
    this.#due.delete(target)
    const fromMs = Math.max(this.#paidMs.get(opener.nodeKey) ?? 0, this.#options.clock.nowMs())
    this.#paidMs.set(opener.nodeKey, fromMs + this.#msFor(opener.sentBytes + target.sentBytes))
    for (const end of told) this.#tell(passage, end, signal(event))
  }

  #tell({ opener, target, circuitId }: Passage, to: End, message: CircuitMessage): boolean {
    const isOpener = to === target
    const peerKey = (isOpener ? opener : target).nodeKey
    const frame = { type: 'fromRelay', peerKey, circuitId, isOpener, ...message } as const
    return this.#options.neighbours.send(to.nodeKey, frame)
  }

  #credit(passage: Passage, to: End, bytes: number): void {
    to.dueBytes += bytes
    if (bytes === 0 || to.dueBytes > to.sentBytes) {
      return this.#end(passage, 'break', [passage.opener, passage.target])
    }
    this.#due.set(to, passage)
    if (this.#cancelTimer === null) this.#passCredit()
  }

  /**
   * Passes on credit in equal shares, so that a snapshot on one circuit does not stop the
   * heartbeats on another.
   */
  #passCredit(): void {
    const { clock, relayBytesPerSecond } = this.#options
    const nowMs = clock.nowMs()
    const earned = ((nowMs - this.#countedMs) * relayBytesPerSecond) / 1000
    const burstBytes = (BURST_MS * relayBytesPerSecond) / 1000
    this.#allowedBytes = Math.min(burstBytes, this.#allowedBytes + earned)
    this.#countedMs = nowMs
    const shareBytes = Math.floor(this.#allowedBytes / Math.max(1, this.#due.size))
    for (const [end, passage] of this.#due) {
      const bytes = Math.min(end.dueBytes, shareBytes)
      if (bytes === 0) continue
      this.#allowedBytes -= bytes
      end.sentBytes -= bytes
      end.dueBytes -= bytes
      if (end.dueBytes === 0) this.#due.delete(end)
      if (!this.#tell(passage, end, signal('credit', bytes))) {
        this.#end(passage, 'break', [passage.opener, passage.target])
      }
    }
    this.#cancelTimer = this.#due.size === 0 ? null : clock.later(PACE_MS, () => this.#passCredit())
  }

  #msFor(bytes: number): number {
    return (1000 * bytes) / this.#options.relayBytesPerSecond
  }
}

function idOf(opener: string, target: string, circuitId: number): string {
  return `${opener} ${target} ${circuitId}`
}
