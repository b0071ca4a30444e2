/**
 * Dials nodes by key over one carrier: every node that the carrier *offers* (reports as reachable),
 * for as long as there is no link to it over that carrier or a better one. It must never trust an
 * offer: the handshake shows which node answers.
 */
import type { Clock } from '../clock.ts'
import type { TransportLimits } from '../limits.ts'
import type { DialResult } from '../links/peer-link.ts'
import { redialPauseMs, STEADY_MS } from './dialer.ts'

export interface KeyDialerOptions
  extends Pick<
    TransportLimits,
    'redialMsMin' | 'redialMsMax' | 'upgradeMsMax' | 'refusedMs' | 'hintsMax'
  > {
  /** Returns a random number in [0, 1). */
  readonly random: () => number
  readonly clock: Clock
  /** Starts a dial. It must call `ended` exactly once, asynchronously. */
  readonly dial: (nodeKey: string, ended: (result: DialResult) => void) => void
  /** Returns true while that node has no link over this carrier or a better one. */
  readonly isWanted: (nodeKey: string) => boolean
  /**
   * Offers of members are accepted even beyond `hintsMax`, the limit of offers that are remembered.
   */
  readonly isMember: (nodeKey: string) => boolean
}

interface Offer {
  failures: number
  /** True until its first dial has finished. */
  isNew: boolean
  /** Null while no dial is scheduled. */
  cancel: (() => void) | null
  dueMs: number
}

export class KeyDialer {
  readonly #options: KeyDialerOptions
  readonly #offers = new Map<string, Offer>()
  readonly #dialling = new Set<string>()
  #running = false

  constructor(options: KeyDialerOptions) {
    this.#options = options
  }

  /** The offered nodes whose first dial has not finished. */
  get untried(): string[] {
    return [...this.#offers].flatMap(([nodeKey, { isNew }]) => (isNew ? [nodeKey] : []))
  }

  start(): void {
    this.#running = true
    for (const nodeKey of this.#offers.keys()) this.#schedule(nodeKey, 0)
  }

  stop(): void {
    this.#running = false
    for (const nodeKey of [...this.#offers.keys()]) this.withdraw(nodeKey)
  }

  /**
   * Schedules a dial of the node. Call it again when there is a new route to an offered node: that
   * resets the back-off.
   */
  offer(nodeKey: string, delayMs = 0): void {
    const known = this.#offers.get(nodeKey)
    const { clock, hintsMax, isMember } = this.#options
    if (known !== undefined) known.failures = 0
    else if (this.#offers.size >= hintsMax && !isMember(nodeKey)) return
    else this.#offers.set(nodeKey, { failures: 0, isNew: true, cancel: null, dueMs: 0 })
    const isDueSooner = known?.cancel != null && known.dueMs <= clock.nowMs() + delayMs
    if (!isDueSooner) this.#schedule(nodeKey, delayMs)
  }

  withdraw(nodeKey: string): void {
    this.#offers.get(nodeKey)?.cancel?.()
    this.#offers.delete(nodeKey)
  }

  /**
   * Schedules a redial with back-off, because a dial failed, or the link to the peer has ended or
   * has moved to a worse carrier.
   */
  lost(nodeKey: string, livedMs: number): void {
    const offer = this.#offers.get(nodeKey)
    if (offer === undefined) return
    offer.failures = livedMs >= STEADY_MS ? 0 : offer.failures + 1
    this.#schedule(nodeKey, this.#jittered(redialPauseMs(this.#options, offer.failures)))
  }

  /** Postpones dials of a node that has refused this one, or was refused by it. */
  refused(nodeKey: string): void {
    this.#schedule(nodeKey, this.#jittered(this.#options.refusedMs))
  }

  #jittered(pauseMs: number): number {
    return pauseMs * (0.5 + this.#options.random())
  }

  #schedule(nodeKey: string, delayMs: number): void {
    const offer = this.#offers.get(nodeKey)
    if (offer === undefined || !this.#running) return
    offer.cancel?.()
    offer.dueMs = this.#options.clock.nowMs() + delayMs
    offer.cancel = this.#options.clock.later(delayMs, () => {
      offer.cancel = null
      if (this.#dialling.has(nodeKey)) return
      if (!this.#options.isWanted(nodeKey)) {
        offer.isNew = false
        return
      }
      this.#dialling.add(nodeKey)
      this.#options.dial(nodeKey, (result) => this.#ended(nodeKey, result))
    })
  }

  #ended(nodeKey: string, result: DialResult): void {
    this.#dialling.delete(nodeKey)
    const offer = this.#offers.get(nodeKey)
    if (offer === undefined) return
    offer.isNew = false
    // The failure count is updated in `lost`, when the link's lifetime is known.
    if (result === 'linked' || offer.cancel !== null) return
    if (result === 'failed') this.lost(nodeKey, 0)
    else this.refused(nodeKey)
  }
}
