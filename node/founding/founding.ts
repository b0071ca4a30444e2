/**
 * How blank nodes agree on the first configuration of a cluster, and how a bound node tells them
 * about its cluster (docs/internals/founding.md). Pure: links, messages and time arrive as calls;
 * saves, messages and the outcome leave by drain(). rules.ts makes the decisions. This class tells
 * it which nodes are linked, what they said, and whether the timers allow an offer (F9 to F11).
 *
 * A node's record is its founding state on disk: its pledge, the offers that it refused, and its
 * cluster. This class must never send a record that is not durable, and never forget its own.
 */

import type { AccessRecord } from '../raft/types.ts'
import { Hold, type Outlook } from './hold.ts'
import { Knowledge, type Mode, type ModeOptions, type PeerHello } from './knowledge.ts'
import {
  blankConditions,
  type Condition,
  type LogLevel,
  type Notice,
  NoticeBoard,
  pledgeConditions,
  presentFounders,
  unlinkedFounders,
} from './notices.ts'
import {
  diskOf,
  entry1Bytes,
  type Founder,
  type FoundingMessage,
  type FoundingRecord,
  founderOf,
  foundersOf,
  hashFounders,
  type KnownRecord,
  LINKED_TO_MAX,
  RECORDS_MAX,
  type Settings,
  sameDisk,
} from './record.ts'
import { boundRecord, type Decision, decide, type View, visibleClusters } from './rules.ts'
import { invitedAmong } from './succession.ts'

/** A blank node repeats its message at this interval, so that a lost one does no lasting harm. */
const RESEND_MS = 500
/**
 * F9: an offer waits until no new node was heard of, and the set to offer stayed the same, for this
 * long.
 */
const STABLE_MS = 2_000
/** F9: a discovery source or a dial that hangs delays the offer by at most this long. */
const SWEEP_MS_MAX = 10_000
/**
 * F10: the initial back-off after this node's own offer was dropped. It doubles each time, up to
 * BACK_OFF_MS_MAX; ±50% jitter comes on top.
 */
const BACK_OFF_MS = 2_000
const BACK_OFF_MS_MAX = 30_000
/**
 * If pledges are still missing this long after this node's own, a notice tells the operator which
 * founders have not pledged.
 */
const PLEDGE_PATIENCE_MS = 10_000
/**
 * Caps the time that one tick counts for, because a stalled process did not observe the network.
 */
const TICK_MS_MAX = 500
const REVIEW_MS = 250

export interface FoundingOptions extends ModeOptions {
  readonly bootId: string
  /** The record recovered from disk, or blankRecord if there is none. */
  readonly record: FoundingRecord
  readonly settings: Settings
  /**
   * The access record of the first entry. All peers can read an offer, so it must hold no secret.
   */
  readonly access?: AccessRecord | undefined
  /**
   * The highest feature level that this build supports (docs/reference/compatibility.md);
   * default 1.
   */
  readonly featureLevel?: number
  /** A uniform integer from 0 to boundExclusive - 1. */
  readonly random: (boundExclusive: number) => number
  /** 32 hex digits, unpredictable. */
  readonly randomId: () => string
  /** Returns what discovery shows (F11). By default it shows nothing. */
  readonly outlook?: () => Outlook
  /** Replaces the rules, so that tests can run mutants of them. */
  readonly rules?: typeof decide
}

export type FoundingOutcome =
  /**
   * Write the log {entry1 at index 1, term 1; hard state term 1, commit 1}, then call logWritten().
   */
  | { readonly type: 'found'; readonly clusterId: string; readonly entry1: Uint8Array }
  /** The node is bound, and that is durable: ask the cluster for admission. */
  | { readonly type: 'join'; readonly clusterId: string }
  /** F8: end the process. */
  | { readonly type: 'fatal'; readonly code: 'rolled-back-or-cloned'; readonly detail: string }

export interface FoundingDrain {
  /** Replace the record file atomically and durably, then call recordSaved(save.seq). */
  readonly save: FoundingRecord | null
  readonly send: readonly { readonly to: string; readonly message: FoundingMessage }[]
  readonly outcome: FoundingOutcome | null
  readonly notices: readonly Notice[]
}

export interface FoundingStatus {
  readonly have: number
  readonly need: number
  readonly missing: readonly string[]
  /**
   * The names of up to three node pairs that cannot connect. Absent unless a missing link blocks
   * the founding.
   */
  readonly unlinked?: readonly (readonly string[])[]
  /** Why the node waits although enough founders are present (F11). */
  readonly heldBy?: string
}

export class Founding {
  readonly #options: FoundingOptions
  readonly #mode: Mode
  readonly #knowledge: Knowledge
  readonly #board = new NoticeBoard()
  readonly #hold = new Hold()
  /** Whether F11 has delayed the last decision of the rules. */
  #isHeld = false
  /**
   * This node's newest durable record. Messages carry this one, never the one that is still being
   * saved.
   */
  #record: FoundingRecord
  /** The one record that is being saved, if any. */
  #saving: FoundingRecord | null = null
  /**
   * The progress of writing the new cluster's first log entry. `asked` means that the runtime is
   * still writing it.
   */
  #log: 'none' | 'asked' | 'written' = 'none'
  #fatal = false
  #outcome: FoundingOutcome | null = null
  #notices: Notice[] = []
  readonly #sendTo = new Set<string>()

  #nowMs = 0
  #sinceSendMs = 0
  #sinceReviewMs = 0
  #pledgedMs = 0
  #stableMs = 0
  #sweepMs = 0
  #swept = false
  #backOffMs = 0
  #backOffExponent = 0
  #known = ''
  #freePeers = ''
  /**
   * The founders that this node may propose once the timers allow it. Null when there is no such
   * set, or another node in it has a lower key.
   */
  #candidates: readonly Founder[] | null = null
  /** The rules have new input since they were last asked. */
  #changed = true

  constructor(options: FoundingOptions) {
    const { self, expect, mayFound, inviteClusterId } = options
    const founders = options.founders === null ? null : [...new Set(options.founders)].sort()
    const foundersHash = founders === null ? null : hashFounders(founders)
    const size = founders?.length ?? expect
    this.#options = options
    this.#mode = { self, expect, founders, foundersHash, size, mayFound, inviteClusterId }
    this.#knowledge = new Knowledge(this.#mode)
    this.#record = options.record
  }

  /** The durable record. */
  get record(): FoundingRecord {
    return this.#record
  }

  /**
   * How many founders are present and how many are needed. `missing` names the absent ones, as far
   * as they are known.
   */
  get status(): FoundingStatus {
    const { pledge, bound } = this.#record
    const { size, mayFound, founders } = this.#mode
    if (bound !== null) return { have: size, need: size, missing: [] }
    if (pledge !== null) {
      const all = foundersOf(pledge)
      const missing = all.filter((founder) => !this.#knowledge.isHere(founder))
      const names = missing.map((founder) => founder.name || founder.nodeKey.slice(0, 8))
      return { have: all.length - missing.length, need: all.length, missing: names }
    }
    if (!mayFound) return { have: 0, need: 1, missing: ['a member of the cluster'] }
    const here = presentFounders(this.#mode, this.#knowledge).map((shown) => shown.nodeKey)
    const missing = (founders ?? []).filter((key) => !here.includes(key))
    const settled = this.#stableMs >= STABLE_MS
    const pairs = unlinkedFounders({ mode: this.#mode, knowledge: this.#knowledge, settled })
    const unlinked = pairs.map((pair) =>
      pair.map(({ name, nodeKey }) => name || nodeKey.slice(0, 8)),
    )
    const heldBy = this.#heldBy
    return {
      ...(unlinked.length > 0 && { unlinked }),
      ...(heldBy !== null && { heldBy }),
      have: Math.min(here.length, size),
      need: size,
      missing: missing.map((key) => key.slice(0, 8)),
    }
  }

  /** Call it every 20 to 50 ms. On a bound node it only counts time. */
  tick(elapsedMs: number): void {
    this.#nowMs += elapsedMs
    if (this.#fatal || this.#record.bound !== null) return
    const ms = Math.min(elapsedMs, TICK_MS_MAX)
    this.#refresh()
    this.#stableMs += ms
    this.#backOffMs = Math.max(0, this.#backOffMs - ms)
    if (!this.#swept) this.#sweepMs += ms
    if (this.#record.pledge !== null) this.#pledgedMs += ms
    if (this.#isHeld) {
      this.#hold.waited(ms)
      this.#changed = true
    }
    this.#sinceSendMs += ms
    if (this.#sinceSendMs >= RESEND_MS) this.#tellAll()
    this.#sinceReviewMs += ms
    if (this.#sinceReviewMs >= REVIEW_MS) this.#review()
    if (this.#mayPropose() || this.#invited() !== this.#mode.inviteClusterId) this.#changed = true
  }

  linkUp(nodeKey: string, hello: PeerHello): void {
    if (nodeKey === this.#mode.self.nodeKey) {
      const text = 'A node with the key of this one is running: one is a copy.'
      this.#notices.push({ level: 'alarm', kind: 'clone', text })
      return
    }
    this.#knowledge.linkUp(nodeKey, hello)
    if (hello.clusterId !== null) this.belongsTo(nodeKey, hello.clusterId)
    this.#knowledge.noteSeen(nodeKey, this.#nowMs)
    this.#sendTo.add(nodeKey)
    this.#changed = true
  }

  /** The last link to the peer closed. Its records stay valid. */
  linkDown(nodeKey: string): void {
    this.#knowledge.noteSeen(nodeKey, this.#nowMs)
    this.#knowledge.linkDown(nodeKey)
    this.#sendTo.delete(nodeKey)
    this.#changed = true
  }

  /**
   * `from` is the key the link was authenticated with; a message that names another sender is
   * dropped.
   */
  receive(from: string, message: FoundingMessage): void {
    const peer = this.#knowledge.peer(from)
    if (peer === undefined || this.#fatal || !sameDisk(message.self, peer)) return
    // Peers repeat their message twice a second. The same decoded message again gives the rules
    // nothing new.
    if (peer.message !== message) this.#changed = true
    peer.message = message
    this.#knowledge.noteSeen(from, this.#nowMs)
    const { pledge, bound } = this.#record
    const needed = pledge === null ? [] : foundersOf(pledge)
    for (const known of message.records) {
      if (this.#knowledge.learn(known, needed)) this.#changed = true
    }
    // A bound node does not repeat its message periodically, so it answers each message of a blank
    // node.
    if (bound !== null && message.records[0]?.record.bound === null) this.#sendTo.add(from)
  }

  /**
   * F9: every discovery source has finished its first search. `pendingDials` counts the discovered
   * addresses that are still being dialled.
   */
  discoverySwept(pendingDials: number): void {
    this.#swept = pendingDials === 0
    if (this.#swept) this.#sweepMs = 0
  }

  /** A linked peer says that it belongs to `clusterId`. */
  belongsTo(from: string, clusterId: string): void {
    const peer = this.#knowledge.peer(from)
    if (peer === undefined || this.#record.bound !== null) return
    if (this.#knowledge.claim(peer, clusterId)) this.#changed = true
  }

  /** The log of the `found` outcome is durable. */
  logWritten(): void {
    if (this.#log !== 'asked')
      throw new Error('bug: the founding log was written, but nothing had asked for it')
    this.#log = 'written'
    this.#changed = true
  }

  /** The record that `drain` returned as `save` is durable. */
  recordSaved(seq: number): void {
    const saved = this.#saving
    if (saved === null || saved.seq !== seq)
      throw new Error(
        `bug: the founding record ${seq} is reported as saved, but is not being saved`,
      )
    const before = this.#record
    this.#record = saved
    this.#saving = null
    if (saved.pledge !== before.pledge) this.#pledgedMs = 0
    this.#changed = true
    this.#tellAll()
    this.#announce(before, saved)
  }

  /** Whether drain() can be skipped, as in nearly every event-loop turn of a bound node. */
  get isIdle(): boolean {
    const nothing = this.#outcome === null && this.#notices.length === 0
    return nothing && !this.#changed && this.#sendTo.size === 0
  }

  drain(): FoundingDrain {
    this.#refresh()
    const save = this.#next()
    const message = this.#sendTo.size > 0 && !this.#fatal ? this.#message() : null
    const send =
      message === null ? [] : [...this.#sendTo].map((nodeKey) => ({ to: nodeKey, message }))
    const drained = { save, send, outcome: this.#outcome, notices: this.#notices }
    this.#sendTo.clear()
    this.#outcome = null
    this.#notices = []
    return drained
  }

  /**
   * Asks the rules for the next step, unless an effect is under way: the rules may only see durable
   * records.
   */
  #next(): FoundingRecord | null {
    if (this.#fatal || this.#saving !== null || this.#log === 'asked' || !this.#changed) return null
    this.#changed = false
    if (this.#log === 'written') {
      this.#log = 'none'
      this.#saving = boundRecord(this.#record)
      return this.#saving
    }
    const decision = (this.#options.rules ?? decide)(this.#record, this.#view())
    this.#isHeld = this.#mustHold(decision)
    if (!this.#isHeld) this.#follow(decision)
    return this.#saving
  }

  /**
   * Whether F11 delays this offer or pledge. It never does with `--founders`, because the operator
   * has then said which nodes form the one cluster.
   */
  #mustHold({ rule }: Decision): boolean {
    const { outlook, founders } = this.#options
    if ((rule !== 'F2' && rule !== 'F3') || outlook === undefined || founders !== null) return false
    this.#hold.observe(outlook(), this.#knowledge.knownKeys())
    if (this.#hold.delays(rule === 'F2' ? 'offer' : 'pledge')) return true
    if (rule === 'F2' && !this.#hasLooked()) return true
    const { warning } = this.#hold
    if (rule === 'F2' && warning !== null) this.#notify('warn', 'unheld', warning)
    return false
  }

  get #heldBy(): string | null {
    return this.#isHeld ? this.#hold.reason : null
  }

  #follow(decision: Decision): void {
    switch (decision.rule) {
      case 'none':
        return
      case 'F6': {
        const { offer } = decision
        this.#log = 'asked'
        const { clusterId } = offer
        this.#outcome = { type: 'found', clusterId, entry1: entry1Bytes(offer) }
        return
      }
      case 'F8':
        this.#fatal = true
        this.#outcome = { type: 'fatal', code: 'rolled-back-or-cloned', detail: decision.detail }
        return
      default:
        this.#saving = decision.record
    }
  }

  #view(): View {
    const { self, size, founders, mayFound } = this.#mode
    const { records, peers, claims } = this.#knowledge
    const { randomId, settings, access } = this.#options
    const offered = this.#mayPropose() ? this.#candidates : null
    return {
      self: { nodeKey: self.nodeKey, storageId: self.storageId },
      expect: size,
      founders,
      mayFound,
      inviteClusterId: this.#invited(),
      others: records,
      reachable: peers,
      claims,
      proposal:
        offered === null
          ? null
          : {
              clusterId: randomId(),
              founders: offered,
              settings,
              access,
              featureLevel: this.#levelOf(offered),
            },
    }
  }

  /** The highest feature level that all founders support. */
  #levelOf(founders: readonly Founder[]): number {
    const { self } = this.#mode
    let level = this.#options.featureLevel ?? 1
    for (const { nodeKey } of founders) {
      if (nodeKey === self.nodeKey) continue
      level = Math.min(level, this.#knowledge.levelOf(nodeKey))
    }
    return level
  }

  /**
   * Whether there is a set of founders to propose, and both the waiting period (F9) and the
   * back-off (F10) are over.
   */
  #mayPropose(): boolean {
    // While F11 waits for a node, that node is dialled again and again. Those pending dials would
    // restart the wait of F9, so it is not checked again.
    const isDue = this.#hasLooked() || this.#isHeld
    return this.#candidates !== null && this.#backOffMs === 0 && isDue
  }

  /** Whether the waiting period of F9 is over. */
  #hasLooked(): boolean {
    return this.#stableMs >= STABLE_MS && (this.#swept || this.#sweepMs >= SWEEP_MS_MAX)
  }

  /**
   * Returns the cluster that the invitation leads to. A successor (succession.ts) counts only after
   * the search for nodes has ended, because the invited cluster itself may still run.
   */
  #invited(): string | null {
    const { inviteClusterId } = this.#mode
    if (inviteClusterId === null || !this.#hasLooked()) return inviteClusterId
    const { records: others, claims } = this.#knowledge
    return invitedAmong(visibleClusters({ others, claims }), inviteClusterId)
  }

  #message(): FoundingMessage {
    const { bootId, settings } = this.#options
    const { self, expect, foundersHash, mayFound } = this.#mode
    const { nodeKey, storageId } = self
    const own: KnownRecord = { nodeKey, storageId, record: this.#record }
    return {
      records: [own, ...this.#knowledge.relayed(RECORDS_MAX - 1)],
      mayFound,
      expect,
      foundersHash,
      settings,
      linkedTo: this.#knowledge.peers.slice(0, LINKED_TO_MAX).map((peer) => peer.nodeKey),
      bootId,
      self: founderOf(self, { name: self.name, urls: self.urls() }),
    }
  }

  #tellAll(): void {
    this.#sinceSendMs = 0
    for (const { nodeKey } of this.#knowledge.peers) this.#sendTo.add(nodeKey)
  }

  /**
   * Finds the nodes that could found with this one. When the nodes change, the waiting period (F9)
   * restarts and the back-off (F10) is reset to its initial length for the next dropped offer.
   */
  #refresh(): void {
    if (!this.#changed || this.#record.bound !== null) return
    const agreeing = this.#knowledge.agreeing()
    const freePeers = agreeing.map((peer) => peer.nodeKey).join()
    if (freePeers !== this.#freePeers) {
      this.#freePeers = freePeers
      this.#backOffExponent = 0
    }
    const clique = this.#record.pledge === null ? this.#knowledge.possibleFounders(agreeing) : null
    this.#candidates = clique?.[0]?.nodeKey === this.#mode.self.nodeKey ? clique : null
    const disks = (clique ?? []).map(diskOf)
    const known = [...this.#knowledge.knownKeys(), 'candidates', ...disks].join()
    if (known === this.#known) return
    this.#known = known
    this.#stableMs = 0
  }

  #notify(level: LogLevel, kind: string, text: string): void {
    this.#notices.push({ level, kind, text })
  }

  /**
   * Reports a saved change of the record as a notice. Also emits the `join` outcome, or starts the
   * back-off after this node's offer was dropped.
   */
  #announce(before: FoundingRecord, now: FoundingRecord): void {
    const { bound, pledge } = now
    if (bound !== null && before.bound === null) {
      const { clusterId, how } = bound
      const ids = `cluster ${clusterId}`
      if (how === 'founded') {
        this.#notify('info', 'founded', `Founded ${ids} with ${bound.foundingSet.length} members.`)
        return
      }
      this.#outcome = { type: 'join', clusterId }
      this.#notify('info', 'joined', `Bound to ${ids}; this node waits until it is admitted.`)
      return
    }
    if (pledge !== null && before.pledge === null) {
      const own = pledge.proposer === this.#mode.self.nodeKey
      const what = own ? 'Offered' : 'Pledged'
      const names = foundersOf(pledge).map((founder) => founder.nodeKey.slice(0, 8))
      const text = `${what} to found cluster ${pledge.clusterId} with ${names.join(', ')}.`
      this.#notify('info', own ? 'offered' : 'pledged', text)
    } else if (before.pledge !== null && pledge === null) {
      this.#notify('info', 'dropped', `Cluster ${before.pledge.clusterId} can never be founded.`)
      if (before.pledge.proposer === this.#mode.self.nodeKey) this.#backOff()
    } else if (now.floor > before.floor) {
      this.#notify('info', 'refused', `Refused an offer up to round ${now.floor}.`)
    }
  }

  #backOff(): void {
    const base = Math.min(BACK_OFF_MS * 2 ** this.#backOffExponent, BACK_OFF_MS_MAX)
    this.#backOffMs = Math.floor(base / 2) + this.#options.random(base + 1)
    this.#backOffExponent = Math.min(this.#backOffExponent + 1, 10)
  }

  #review(): void {
    this.#sinceReviewMs = 0
    this.#notices.push(...this.#board.review(this.#conditions()))
  }

  /** Whether the search has ended without any sign of another node. */
  #isAlone(): boolean {
    if (!this.#hasLooked() || this.#knowledge.knownKeys().length > 0) return false
    const outlook = this.#options.outlook?.()
    return outlook !== undefined && !outlook.isSearching && outlook.sightings.length === 0
  }

  #conditions(): readonly Condition[] {
    if (this.#record.pledge !== null) {
      if (this.#pledgedMs < PLEDGE_PATIENCE_MS) return []
      return pledgeConditions(this.#record, this.#mode.self, this.#knowledge, this.#nowMs)
    }
    const settled = this.#stableMs >= STABLE_MS
    const { settings } = this.#options
    return blankConditions({
      mode: this.#mode,
      knowledge: this.#knowledge,
      view: this.#view(),
      settings,
      settled,
      heldBy: this.#heldBy,
      isAlone: this.#isAlone(),
    })
  }
}
