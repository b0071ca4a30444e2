/**
 * Keeps one usable connection to the cluster. It dials the known nodes one after another, and
 * reconnects with back-off and jitter. In the background it moves to the leader, or away from a
 * node that cannot serve. A move first waits up to DRAIN_MS for the old connection's answers, to
 * avoid resending and reordering calls. It does not wait for a node that is silent (fails a
 * liveness probe) or stalled (completes no call that needs a majority). While its node is in
 * trouble, the client opens *scouts*: extra connections that look for a better node (scouts.ts).
 */

import type { Answer } from '../../protocol/protocol.ts'
import type { LeaderInfo } from '../../protocol/status.ts'
import type { Addresses } from './addresses.ts'
import type { ClientCall } from './call.ts'
import {
  Connection,
  type ConnectionFailure,
  type ConnectionOwner,
  type Introduction,
  notReached,
  type WebSocketConstructor,
} from './connection.ts'
import { Scouts } from './scouts.ts'

/** Dials start this far apart, so that one dead address does not hold up the others. */
const STAGGER_MS = 250
const BACKOFF_MS_MIN = 50
const BACKOFF_MS_MAX = 1_000
/**
 * How long a move waits for answers on the old connection before it sends the rest again on the new
 * one.
 */
const DRAIN_MS = 1_000
/**
 * Spreads out reconnects. When a leader with 5,000 idle clients dies and all reconnect at once, the
 * other nodes are blocked for more than a second. So an idle client waits a random time of up to
 * RETURN_MS per client of its node. A new call ends the wait.
 */
const RETURN_MS = 2
const RETURN_MS_MAX = 30_000
/**
 * After this many consecutive refusals the client tries another node. A single one may be due to a
 * brief election.
 */
const REFUSALS_MAX = 2

export interface ConnectorEvents {
  /** Whether the client has no open calls, not even watches. */
  readonly isIdle: boolean
  /** Calls go to another connection from now on. */
  connected(): void
  /**
   * A node has reported the leader of a new term, so refused calls can be retried without waiting
   * out their back-off.
   */
  elected(): void
  /** Requests can be sent again, possibly on another connection. */
  flushSoon(): void
  answered(connection: Connection, call: ClientCall, answer: Answer): void
  /** A connection ended with these calls unanswered: they may have run. */
  lost(calls: ClientCall[], failure: ConnectionFailure): void
  /** Every known node refused this client. The connector keeps trying. */
  refused(failure: ConnectionFailure): void
}

export interface ConnectorOptions {
  readonly WebSocket: WebSocketConstructor
  readonly protocols: readonly string[]
  readonly addresses: Addresses
  readonly followLeader: boolean
  /** The id of the cluster to talk to, or null to accept the first one reached. */
  readonly clusterId: string | null
  /** An address that is known to work. The first round begins with it. */
  readonly firstUrl?: string | undefined
}

export class Connector implements ConnectionOwner {
  readonly #options: ConnectorOptions
  readonly #events: ConnectorEvents
  #current: Connection | null = null
  /**
   * The connection that takes over once `#current` is drained. Its node has sent its status
   * already.
   */
  #next: Connection | null = null
  /** A connection to the leader that is still being opened. Meanwhile calls go to `#current`. */
  #candidate: Connection | null = null
  readonly #scouts: Scouts
  /**
   * A round dials each known address once. These are its open dials, and the addresses that it has
   * still to dial.
   */
  readonly #dials = new Set<Connection>()
  #round: string[] = []
  /**
   * Dials that no round waits for: those of earlier rounds that may still be waiting for a name
   * server, and those of nodes that have just appeared.
   */
  readonly #overdue = new Set<Connection>()
  #failures: ConnectionFailure[] = []
  #rounds = 0
  #timer: ReturnType<typeof setTimeout> | undefined
  #drainTimer: ReturnType<typeof setTimeout> | undefined
  #lastUrl: string | null = null
  /** How many clients the node had that this client was last connected to. */
  #clients = 0
  #returnTimer: ReturnType<typeof setTimeout> | null = null
  #clusterId: string | null
  #leader: LeaderInfo | null = null
  /** The term whose leader could not serve. The client does not go back to that leader. */
  #failedTerm = 0
  /** The highest term for which a leader is known. */
  #ledTerm = 0
  #problem: ConnectionFailure | null = null
  #closed = false
  #stopListening: (() => void) | undefined

  constructor(options: ConnectorOptions, events: ConnectorEvents) {
    this.#options = options
    this.#events = events
    this.#clusterId = options.clusterId
    this.#scouts = new Scouts({
      addresses: options.addresses,
      dial: (url) => this.#dial(url),
      troubled: () => this.#troubled,
    })
  }

  /** The connection to send on now; null while there is none or a move is under way. */
  get sendable(): Connection | null {
    return this.#next === null ? this.#current : null
  }

  get clusterId(): string | null {
    return this.#clusterId
  }

  get leaderInfo(): LeaderInfo | null {
    return this.#leader
  }

  /**
   * Why there is no connection, or null while there is one. A refusal is reported in preference to
   * an unreachable node.
   */
  get problem(): ConnectionFailure | null {
    return this.#current === null ? this.#problem : null
  }

  start(): void {
    this.#stopListening = this.#options.addresses.onAppeared((url) => this.#appeared(url))
    this.#startRound(this.#options.firstUrl)
  }

  /**
   * Ends an idle client's random delay (RETURN_MS), and reconnects or follows the leader at once.
   * Does nothing when no delay runs.
   */
  stopWaiting(): void {
    if (this.#returnTimer === null) return
    this.#stopReturnTimer()
    if (this.#current === null) this.#startRound()
    else this.#follow()
  }

  /** Moves to a new connection to the same node, which takes the credentials anew. */
  renew(): void {
    if (this.#current !== null && this.#next === null)
      this.#candidate ??= this.#dial(this.#current.url)
  }

  /**
   * Closes all connections, and returns the unanswered calls. `last` may add a final request to the
   * current connection.
   */
  close(last?: (connection: Connection) => void): ClientCall[] {
    if (this.#closed) return []
    this.#closed = true
    this.#stopListening?.()
    this.#stopReturnTimer()
    clearTimeout(this.#timer)
    clearTimeout(this.#drainTimer)
    this.#closeDials()
    this.#scouts.close()
    this.#candidate?.close()
    this.#next?.close()
    if (this.#current?.isBlank === false) last?.(this.#current)
    const unanswered = this.#current?.close() ?? []
    this.#candidate = this.#next = this.#current = null
    return unanswered
  }

  /**
   * Whether the client may still get another node: it is moving, has no connection, or has
   * addresses that have neither answered nor failed.
   */
  get isSearching(): boolean {
    return this.#next !== null || this.#current === null || this.#scouts.mayFindMore(this.#current)
  }

  /**
   * Records that a node refused a call for a reason that another node may not have. `forLong` means
   * that the node expects this to last.
   */
  noteRefusal(connection: Connection, forLong: boolean): void {
    connection.refusals = forLong ? REFUSALS_MAX : connection.refusals + 1
    if (connection === this.#current) this.#lookAround()
  }

  // --- what connections report -------------------------------------------------------------------

  identified(connection: Connection, clusterId: string): ConnectionFailure | null {
    this.#clusterId ??= clusterId
    if (clusterId === this.#clusterId) return null
    const message = `${connection.url} belongs to cluster ${clusterId}, not to ${this.#clusterId}`
    return { code: 'wrong-cluster', message, refused: true, tooBig: false }
  }

  introduced(connection: Connection, introduction: Introduction): void {
    for (const url of introduction.memberUrls) this.#options.addresses.learn(url)
    this.#options.addresses.noteMembers(introduction.nodeKeys)
    this.#dials.delete(connection)
    this.#overdue.delete(connection)
    if (this.#candidate === connection) this.#candidate = null
    if (this.#current !== null && this.#scouts.has(connection)) return this.#lookAround()
    if (this.#current === null) this.#adopt(connection)
    else if (this.#next === null) this.#moveTo(connection)
    else connection.close()
    if (introduction.leader !== null) this.leader(connection, introduction.leader)
  }

  overdue(connection: Connection, failure: ConnectionFailure): void {
    this.#scouts.failed(connection)
    if (!this.#dials.delete(connection)) return
    this.#overdue.add(connection)
    this.#failures.push(failure)
    this.#dialNext()
  }

  answered(connection: Connection, call: ClientCall, answer: Answer): void {
    this.#events.answered(connection, call, answer)
  }

  answersRead(connection: Connection): void {
    if (connection === this.#current && this.#next !== null && connection.idle) this.#switchToNext()
    if (connection === this.#current) this.#events.flushSoon()
  }

  leader(connection: Connection, leader: LeaderInfo): void {
    if (this.#scouts.has(connection)) return this.#lookAround()
    if (this.#noteLeader(leader)) this.#afterJitter(() => this.#follow())
  }

  /**
   * Records the leader. Returns false for a report from an older term, which a lagging node may
   * send.
   */
  #noteLeader(leader: LeaderInfo): boolean {
    if (this.#leader !== null && leader.term < this.#leader.term) return false
    this.#leader = leader
    this.#options.addresses.learn(leader.leaderUrl)
    if (leader.leaderId !== null && leader.term > this.#ledTerm) {
      this.#ledTerm = leader.term
      this.#events.elected()
    }
    return true
  }

  /**
   * Calls `run` at once if the client has calls. An idle client instead starts a random delay
   * (RETURN_MS), which ends in `stopWaiting`.
   */
  #afterJitter(run: () => void): void {
    this.#stopReturnTimer()
    const clients = this.#current?.clients ?? this.#clients
    const waitMs = Math.min(clients * RETURN_MS, RETURN_MS_MAX) * Math.random()
    if (!this.#events.isIdle || waitMs < 1) return run()
    this.#returnTimer = setTimeout(() => this.stopWaiting(), waitMs)
  }

  /**
   * Tries other nodes before the silent connection times out. A stopped process keeps its
   * connections open.
   */
  silent(connection: Connection): void {
    if (connection === this.#current) this.#lookAround()
  }

  stalled(connection: Connection): void {
    if (connection === this.#current) this.#lookAround()
  }

  ended(connection: Connection, failure: ConnectionFailure, unanswered: ClientCall[]): void {
    if (this.#closed) return
    this.#scouts.ended(connection)
    this.#overdue.delete(connection)
    if (this.#candidate === connection) this.#candidate = null
    if (this.#next === connection) {
      this.#next = null
      clearTimeout(this.#drainTimer)
      this.#events.flushSoon()
    }
    if (this.#dials.delete(connection)) {
      this.#failures.push(failure)
      this.#dialNext()
    }
    if (this.#current === connection) {
      this.#clients = connection.clients
      this.#current = null
      this.#lastUrl = connection.url
      this.#problem = failure
      this.#events.lost(unanswered, failure)
      if (this.#next !== null) this.#switchToNext()
      else this.#afterJitter(() => this.#startRound())
    }
  }

  // --- dialling ----------------------------------------------------------------------------------

  #startRound(firstUrl?: string): void {
    const urls = this.#options.addresses.round(this.#lastUrl)
    this.#round = firstUrl === undefined ? urls : [...new Set([firstUrl, ...urls])]
    this.#failures = []
    this.#dialNext()
  }

  #dialNext(): void {
    if (this.#closed || this.#current !== null) return
    clearTimeout(this.#timer)
    const url = this.#round.shift()
    if (url === undefined) {
      if (this.#dials.size === 0) this.#endRound()
      return
    }
    const connection = this.#dial(url)
    if (connection !== null) this.#dials.add(connection)
    this.#timer = setTimeout(() => this.#dialNext(), connection === null ? 0 : STAGGER_MS)
  }

  /**
   * Dials a node as soon as it has appeared, if the client has lost its connection. Waiting for the
   * next round of dials would be slow: a punch to an absent node fails at once, but the round lasts
   * until the dial of its private address has timed out.
   */
  #appeared(url: string): void {
    if (this.#current !== null || this.#lastUrl === null || this.#returnTimer !== null) return
    const connection = this.#dial(url)
    if (connection !== null) this.#overdue.add(connection)
  }

  #closeDials(): void {
    for (const connection of [...this.#dials, ...this.#overdue]) connection.close()
    this.#dials.clear()
    this.#overdue.clear()
  }

  #endRound(): void {
    const refusal = this.#failures.find((failure) => failure.refused)
    const full = this.#failures.find((failure) => failure.code === 'overloaded')
    this.#problem = refusal ?? full ?? this.#failures[0] ?? this.#problem
    if (refusal !== undefined && this.#failures.every((failure) => failure.refused)) {
      this.#events.refused(refusal)
    }
    if (this.#closed) return
    const delayMs = Math.min(BACKOFF_MS_MIN * 2 ** this.#rounds, BACKOFF_MS_MAX)
    this.#rounds = Math.min(this.#rounds + 1, 10)
    this.#timer = setTimeout(() => this.#startRound(), delayMs * (0.5 + Math.random()))
  }

  /**
   * Returns null when the runtime forbids the address outright, as a page served over https does
   * with ws://.
   */
  #dial(url: string): Connection | null {
    try {
      return new Connection(url, this.#options, this)
    } catch (error) {
      this.#failures.push(notReached(`${url}: ${error instanceof Error ? error.message : error}`))
      return null
    }
  }

  // --- moving ------------------------------------------------------------------------------------

  #adopt(connection: Connection): void {
    clearTimeout(this.#timer)
    this.#current = connection
    this.#problem = null
    this.#rounds = 0
    this.#round = []
    this.#scouts.close(connection)
    this.#candidate?.close()
    this.#candidate = null
    this.#closeDials()
    this.#events.connected()
    this.#events.flushSoon()
  }

  /**
   * Dials the leader if the client is connected to another node, unless that dial is already under
   * way.
   */
  #follow(): void {
    const leader = this.#leader
    const current = this.#current
    if (!this.#options.followLeader || leader === null || current === null) return
    if (this.#next !== null) return
    if (leader.leaderId === null || leader.leaderId === current.memberId) return
    if (leader.term === this.#failedTerm) return
    const url = this.#options.addresses.ofLeader(leader)
    if (url === null || url === current.url || url === this.#candidate?.url) return
    // The dial to an earlier leader may hang for seconds.
    this.#candidate?.close()
    this.#candidate = this.#dial(url)
  }

  /**
   * If this failed connection is to the leader, remembers the term, so that the client does not
   * return to that leader. The leader is recognised by its memberId or its URL, because after
   * losing its disk it may be back at the same URL without a memberId.
   */
  #noteFailure({ memberId, url }: Connection): void {
    const leader = this.#leader
    if (leader === null || leader.leaderId === null) return
    const isLeader =
      memberId === leader.leaderId || url === this.#options.addresses.ofLeader(leader)
    if (isLeader) this.#failedTerm = leader.term
  }

  /**
   * The current connection if it is silent, keeps refusing calls, or is stalled; otherwise null.
   */
  get #troubled(): Connection | null {
    const current = this.#current
    return current !== null && (hasFailed(current) || current.isStalled) ? current : null
  }

  /**
   * If the current node is in trouble, moves to a better one that a scout has found, or else keeps
   * searching.
   */
  #lookAround(): void {
    const current = this.#troubled
    if (current === null) return
    if (this.#next !== null) {
      if (isStuck(current)) this.#switchToNext()
      return
    }
    const ready = this.#scouts.ready(current)
    const better = ready.filter((scout) => this.#knowsBetter(scout, current))
    const best = better.find(({ leads }) => leads) ?? better[0]
    const scout = best ?? (hasFailed(current) ? ready[0] : undefined)
    if (scout === undefined) return this.#scouts.search()
    this.#scouts.close(scout)
    this.#moveTo(scout)
  }

  /**
   * Whether the scout's node is a better choice: it knows a leader while the current node knows
   * none or one of an older term, or it is itself the leader and has not failed this client. So a
   * client does not leave a leader that is merely busy.
   */
  #knowsBetter(scout: Connection, current: Connection): boolean {
    const { leaderId, term } = scout.leader
    if (leaderId === null) return false
    if (current.leader.leaderId === null || term > current.leader.term) return true
    return scout.leads && term === current.leader.term && term !== this.#failedTerm
  }

  #moveTo(connection: Connection): void {
    this.#next = connection
    const old = this.#current
    // The client leaves this leader because it cannot serve, and must not follow it back.
    if (old !== null && hasFailed(old)) this.#noteFailure(old)
    if (old === null || old.idle || isStuck(old)) {
      this.#switchToNext()
      return
    }
    this.#drainTimer = setTimeout(() => this.#switchToNext(), DRAIN_MS)
  }

  #switchToNext(): void {
    const next = this.#next
    if (next === null) return
    clearTimeout(this.#drainTimer)
    const old = this.#current
    this.#next = null
    this.#current = null
    if (old !== null) {
      const unanswered = old.close()
      if (unanswered.length > 0)
        this.#events.lost(
          unanswered,
          notReached(`the client has moved from ${old.url} to another node`),
        )
    }
    this.#adopt(next)
    this.#noteLeader(next.leader)
    // The leader may have changed while the move was under way.
    this.#follow()
  }

  #stopReturnTimer(): void {
    if (this.#returnTimer !== null) clearTimeout(this.#returnTimer)
    this.#returnTimer = null
  }
}

/** Whether the node is silent or keeps refusing, so that any other node is worth a try. */
function hasFailed(connection: Connection): boolean {
  return connection.isSilent || connection.refusals >= REFUSALS_MAX
}

/**
 * Whether draining the connection is pointless. An admin operation cannot be sent again, so its
 * answer is awaited unless the node is silent.
 */
function isStuck(connection: Connection): boolean {
  return connection.isSilent || (connection.isStalled && connection.isRepeatable)
}
