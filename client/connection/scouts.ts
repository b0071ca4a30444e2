/**
 * *Scouts* are extra connections to other nodes while the client's own node does not serve. They
 * carry no calls. Every node pushes each change of leader to its clients, so the client hears of an
 * election at once, even if its own node never does.
 */
import { type Addresses, namedUrl } from './addresses.ts'
import type { Connection } from './connection.ts'

/**
 * Dials start this far apart: a short stall costs one connection, and a silent address does not
 * hold up the others.
 */
const STAGGER_MS = 75
/** An address that could not be reached is dialled again after this time. */
const REDIAL_MS = 250
/**
 * Scouts stay this long after they were last needed, so that a cluster that stalls often is not
 * dialled each time.
 */
const LINGER_MS = 3_000

export interface ScoutParts {
  readonly addresses: Addresses
  /** Returns null when the address cannot be dialled. */
  readonly dial: (url: string) => Connection | null
  /**
   * Returns the client's current connection if it is silent, refusing or stalled, and null while it
   * works.
   */
  readonly troubled: () => Connection | null
}

export class Scouts {
  readonly #parts: ScoutParts
  /** The scout connections by address, including those that are still dialling. */
  readonly #connections = new Map<string, Connection>()
  /** When each address last failed. */
  readonly #failedMs = new Map<string, number>()
  #staggerTimer: ReturnType<typeof setTimeout> | null = null
  #lingerTimer: ReturnType<typeof setTimeout> | undefined

  constructor(parts: ScoutParts) {
    this.#parts = parts
  }

  has(connection: Connection): boolean {
    return this.#connections.get(connection.url) === connection
  }

  /**
   * Returns the scouts whose nodes have answered, in address order, starting after the address of
   * `own`.
   */
  ready(own: Connection): Connection[] {
    return this.#others(own)
      .flatMap((url) => this.#connections.get(url) ?? [])
      .filter(({ isIntroduced }) => isIntroduced)
  }

  /** Whether some other address has neither answered nor failed yet. */
  mayFindMore(own: Connection): boolean {
    return this.#others(own).some(
      (url) => !this.#failedMs.has(url) && this.#connections.get(url)?.isIntroduced !== true,
    )
  }

  /** Dials the other addresses one after the other, for as long as the trouble lasts. */
  search(): void {
    const own = this.#parts.troubled()
    if (own === null || this.#staggerTimer !== null) return
    clearTimeout(this.#lingerTimer)
    this.#lingerTimer = setTimeout(() => this.close(), LINGER_MS)
    const nowMs = performance.now()
    const free = this.#others(own).filter((url) => !this.#connections.has(url))
    // The leader is dialled first, because the fault may be in the client's own node alone. But if
    // that node has refused calls, the leader gets no priority: the refusals may have come from the
    // leader.
    const leaderUrl = own.refusals === 0 ? namedUrl(own.leader.leaderUrl) : null
    const fresh = free.filter((one) => !this.#failedMs.has(one))
    const url =
      fresh.find((one) => one === leaderUrl) ??
      fresh[0] ??
      free.find((one) => nowMs - (this.#failedMs.get(one) ?? 0) >= REDIAL_MS)
    if (url === undefined) return
    const connection = this.#parts.dial(url)
    if (connection === null) this.#failedMs.set(url, nowMs)
    else this.#connections.set(url, connection)
    this.#staggerTimer = setTimeout(() => this.#searchOn(), STAGGER_MS)
  }

  ended(connection: Connection): void {
    if (!this.has(connection)) return
    this.#connections.delete(connection.url)
    this.#noteFailure(connection)
  }

  /** Notes that a scout's dial is overdue, so that no call waits for it any longer. */
  failed(connection: Connection): void {
    if (this.has(connection)) this.#noteFailure(connection)
  }

  #noteFailure(connection: Connection): void {
    const isFirst = !this.#failedMs.has(connection.url)
    this.#failedMs.set(connection.url, performance.now())
    if (isFirst) this.#searchOn()
  }

  /** Closes all scouts except `kept`, which the caller takes over. */
  close(kept?: Connection): void {
    this.#stopStagger()
    clearTimeout(this.#lingerTimer)
    for (const connection of this.#connections.values()) if (connection !== kept) connection.close()
    this.#connections.clear()
    this.#failedMs.clear()
  }

  #searchOn(): void {
    this.#stopStagger()
    this.search()
  }

  #stopStagger(): void {
    if (this.#staggerTimer !== null) clearTimeout(this.#staggerTimer)
    this.#staggerTimer = null
  }

  #others(own: Connection): string[] {
    return this.#parts.addresses.round(own.url).filter((url) => url !== own.url)
  }
}
