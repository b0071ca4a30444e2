/**
 * Notices links that flap. A *flap* is a link that ends with an unanswered ping, after which the
 * first dial reaches the same process over the same carrier. So the peer and the path were up, and
 * only this connection was stuck, as behind a packet that is too large for the path. After a
 * restart another process answers, and after an outage or a sleep the link returns later.
 */
import { STEADY_MS } from '../carriers/dialer.ts'
import { dropOldest } from './known-starts.ts'
import type { Route } from './link-addresses.ts'
import type { PeerLink } from './peer-link.ts'

const FLAPS_MIN = 3
const WINDOW_MS = 10 * 60_000
const UNANSWERED_MS = 800
/**
 * A stalled link that returns within this time, plus some round trips, counts as a flap. That is
 * how long the first dial after the stall takes.
 */
const RETURN_MS = 750
/** The same for a punched link, or when dials back off because the last link was short-lived. */
const LATE_RETURN_MS = 3500
const CALM_MS_MIN = 20_000
const PEERS_MAX = 256

type Watched = Pick<PeerLink, 'hello' | 'carrier' | 'upMs' | 'rttMs' | 'unansweredMs'>

export interface FlappingLink extends Route {
  readonly nodeKey: string
  readonly name: string
}

interface History {
  readonly link: FlappingLink
  /** The process and the carrier whose return by `dueMs` makes a flap. */
  awaited: string | null
  readonly dueMs: number
  /** The times of the last FLAPS_MIN flaps. */
  flapsMs: readonly number[]
}

export class Flaps {
  readonly #peers = new Map<string, History>()

  down(link: Watched, route: Route, nowMs: number): void {
    // A relayed link is ignored. It stalls when one of the two links to its relay does, and the
    // nodes at the ends of that link report the flap.
    if (link.carrier === 'relayed' || link.unansweredMs < UNANSWERED_MS) return
    const { nodeKey, name } = link.hello
    const isLate = link.carrier === 'punched' || nowMs - link.upMs < STEADY_MS
    this.#peers.set(nodeKey, {
      link: { ...route, nodeKey, name },
      awaited: wayOf(link),
      dueMs: nowMs + (isLate ? LATE_RETURN_MS : RETURN_MS) + 8 * (link.rttMs ?? 0),
      flapsMs: this.#peers.get(nodeKey)?.flapsMs ?? [],
    })
    dropOldest(this.#peers, PEERS_MAX)
  }

  up(link: Watched): void {
    const history = this.#peers.get(link.hello.nodeKey)
    if (history?.awaited !== wayOf(link) || link.upMs > history.dueMs) return
    history.awaited = null
    history.flapsMs = [...history.flapsMs, link.upMs].slice(-FLAPS_MIN)
  }

  /**
   * Returns the links that flap. A link is listed until it has been calm for as long as its last
   * flaps took together. Otherwise one that carries a large packet once a minute would seem fixed
   * each time.
   */
  list(nowMs: number): FlappingLink[] {
    return [...this.#peers.values()].flatMap(({ link, flapsMs }) => {
      const lastMs = flapsMs.at(-1) ?? 0
      const spanMs = lastMs - (flapsMs[0] ?? 0)
      const isOften = flapsMs.length === FLAPS_MIN && spanMs <= WINDOW_MS
      return isOften && nowMs - lastMs < Math.max(CALM_MS_MIN, spanMs) ? link : []
    })
  }
}

function wayOf({ hello, carrier }: Watched): string {
  return `${hello.bootId} ${carrier}`
}
