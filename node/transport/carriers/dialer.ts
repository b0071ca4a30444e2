/**
 * Decides which addresses are dialled, and when. *Hints*, the addresses that discovery finds, are
 * given up after some failures. The addresses of members are dialled again for as long as they are
 * members, and those that the operator gave for ever. The dialer must never trust a hint about who
 * is at an address: the handshake shows which node answers.
 *
 * A target is an address *and* the node expected there. Example: one source says that n1 has an
 * address, a newer one says n2. Both are tried.
 */
import { namesPrivate } from '../../../discovery/hint-rules.ts'
import { parsePeerUrl } from '../../../options/addresses.ts'
import type { Clock } from '../clock.ts'
import type { TransportLimits } from '../limits.ts'
import type { DialResult } from '../links/peer-link.ts'
import type { DialHint } from '../transport.ts'

export interface DialerOptions
  extends Pick<
    TransportLimits,
    | 'redialMsMin'
    | 'redialMsMax'
    | 'upgradeMsMax'
    | 'refusedMs'
    | 'hintsMax'
    | 'dialsMax'
    | 'hintFailuresMax'
  > {
  /** Returns a random number in [0, 1). */
  readonly random: () => number
  readonly clock: Clock
  /** This node's own addresses, which show the private networks that it is on. */
  readonly urls: () => readonly string[]
  /** Starts a dial. Each call must cause exactly one call of `ended`, asynchronously. */
  readonly dial: (target: DialTarget) => void
  /** Returns whether a link to that node is up, or the key is this node's own. */
  readonly isLinked: (nodeKey: string) => boolean
  /** Like `isLinked`, but only a direct link counts. */
  readonly isLinkedDirectly: (nodeKey: string) => boolean
}

export interface DialTarget {
  readonly url: string
  /** The node that is expected there; null accepts any node. */
  readonly expectedKey: string | null
  /**
   * Whether the address came from the operator or from this machine. Then its host name may resolve
   * to this machine.
   */
  readonly isTrusted: boolean
}

interface Target extends DialTarget {
  isTrusted: boolean
  /** The node that answered there the last time. */
  foundKey: string | null
  isMember: boolean
  /** The operator gave it with `--peer`. */
  isConfigured: boolean
  /** A dial of it has reached the right node. */
  hasWorked: boolean
  /**
   * When mDNS last reported this target. `listedMs` is when the DHT last reported it, not counting
   * the report that created the target.
   */
  heardMs: number
  listedMs: number
  failures: number
  nextMs: number
  dialling: boolean
  /** True until its first dial has finished. */
  isNew: boolean
}

/**
 * Hints are dialled only while fewer than `dialsMax` dials are in flight. For member and `--peer`
 * addresses that limit is multiplied by this factor, so that a flood of hints cannot keep members
 * apart.
 */
const MEMBER_DIALS_FACTOR = 4
/** A link that lived this long counts as stable: its loss resets the back-off. */
export const STEADY_MS = 5000
/**
 * A token bucket for the dials that strangers can cause: the burst size, and the refill per second.
 * Addresses of members, and those from the operator or from this machine, do not count.
 */
const STRANGER_DIALS_MAX = 256
const STRANGER_DIALS_PER_SECOND = 20
const TRUSTED_SOURCES: ReadonlySet<string> = new Set(['seeds', 'dns', 'local'])
/**
 * An address at which this node reached itself may be dialled again after this time, because it can
 * pass to another node, as among containers.
 */
const OWN_URL_MS = 30_000
/** After this many failures in a row, the pause of an unpromising address grows further. */
const QUICK_FAILURES = 8
/** The longest pause for a private address of a network that this machine is not on. */
const FOREIGN_MS_MAX = 10 * 60_000
/** A node that mDNS has named within this time is running on this network. */
const HEARD_MS = 10_000
/**
 * The DHT repeats its hints within this time. A hint that it has repeated is not given up for this
 * long, because the next repetition would add it again, without its back-off.
 */
const LISTED_MS = 8 * 60_000

export class Dialer {
  readonly #options: DialerOptions
  readonly #targets = new Map<string, Target>()
  /** Addresses under which this node itself answers, each with the time at which it last did. */
  readonly #ownUrls = new Map<string, number>()
  readonly #busyUrls = new Set<string>()
  #cancelTimer: (() => void) | null = null
  #timerMs = 0
  #running = false
  #hasPeerAnswered = false
  #strangerDials = STRANGER_DIALS_MAX
  #countedMs: number

  constructor(options: DialerOptions) {
    this.#options = options
    this.#countedMs = options.clock.nowMs()
  }

  /**
   * The number of targets whose first dial has not finished, except those of nodes that are linked
   * already.
   */
  get pending(): number {
    let count = 0
    for (const target of this.#targets.values()) {
      if (!target.isNew) continue
      // Do not wait for a dial of a node that is linked already: it cannot find a new node, and
      // behind NAT it may take seconds to fail.
      const { expectedKey } = target
      if (expectedKey !== null && this.#options.isLinked(expectedKey)) target.isNew = false
      else if (target.dialling || this.#wants(target)) count++
      else target.isNew = false
    }
    return count
  }

  /** The addresses from `--peer`, as long as no node has answered at any, not even this one. */
  get silentPeers(): string[] {
    if (this.#hasPeerAnswered) return []
    return [...this.#targets.values()].flatMap(({ isConfigured, url }) =>
      isConfigured ? [url] : [],
    )
  }

  start(): void {
    this.#running = true
    this.#schedule()
  }

  stop(): void {
    this.#running = false
    this.#cancelTimer?.()
    this.#cancelTimer = null
  }

  hint({ url: text, nodeKey, source }: DialHint): void {
    const url = parsePeerUrl(text)
    if (url === null) return
    const isTrusted = TRUSTED_SOURCES.has(source)
    const isConfigured = source === 'seeds'
    const known = this.#targets.get(targetId(url, nodeKey))
    const isFull = known === undefined && !isConfigured && this.#hints >= this.#options.hintsMax
    if (isFull && !this.#evictHint()) return
    const target = known ?? this.#add(url, nodeKey)
    target.isTrusted ||= isTrusted
    target.isConfigured ||= isConfigured
    const nowMs = this.#options.clock.nowMs()
    if (source === 'dht' && known !== undefined) target.listedMs = nowMs
    if (source === 'lan') this.#heard(target, nowMs)
    const ownMs = nowMs - (this.#ownUrls.get(url) ?? Number.NaN)
    if (!isConfigured && ownMs >= OWN_URL_MS) {
      this.#ownUrls.delete(url)
      target.foundKey = null
    } else if (known !== undefined && !isConfigured) return
    this.#schedule()
  }

  /** Replaces the list of the members' addresses. */
  keep(peers: readonly { readonly nodeKey: string; readonly urls: readonly string[] }[]): void {
    for (const target of this.#targets.values()) target.isMember = false
    for (const { nodeKey, urls } of peers) {
      for (const text of urls) {
        const url = parsePeerUrl(text)
        if (url === null) continue
        const target = this.#targets.get(targetId(url, nodeKey)) ?? this.#add(url, nodeKey)
        target.isMember = true
      }
    }
    this.#schedule()
  }

  /**
   * Reports that a dial has finished. `nodeKey` is the node that answered, if the Noise handshake
   * got that far.
   */
  ended({ url, expectedKey }: DialTarget, result: DialResult, nodeKey: string | null): void {
    const target = this.#targets.get(targetId(url, expectedKey))
    this.#busyUrls.delete(url)
    const { clock, hintsMax } = this.#options
    if (result === 'self' && this.#ownUrls.size < hintsMax) this.#ownUrls.set(url, clock.nowMs())
    if (target !== undefined) this.#note(target, result, nodeKey)
    this.#schedule()
  }

  /**
   * Reports a lost link. The peer's addresses are tried again after the shortest pause, or with a
   * growing back-off if its links keep breaking.
   */
  lost(nodeKey: string, livedMs: number): void {
    for (const target of this.#targetsOf(nodeKey)) {
      target.failures = livedMs >= STEADY_MS ? 0 : target.failures + 1
      this.#postpone(target, this.#pause(target.failures))
    }
    this.#schedule()
  }

  /** Postpones dials of a node that has refused this one, or was refused by it. */
  refused(nodeKey: string): void {
    for (const target of this.#targetsOf(nodeKey)) {
      this.#postpone(target, this.#jittered(this.#options.refusedMs))
    }
    this.#schedule()
  }

  #heard(target: Target, nowMs: number): void {
    const isBack = nowMs - target.heardMs > HEARD_MS && target.failures > QUICK_FAILURES
    target.heardMs = nowMs
    if (!isBack) return
    target.nextMs = nowMs
    this.#schedule()
  }

  #note(target: Target, result: DialResult, nodeKey: string | null): void {
    target.dialling = false
    target.isNew = false
    if (nodeKey !== null) target.foundKey = nodeKey
    this.#hasPeerAnswered ||= target.isConfigured && (result !== 'failed' || nodeKey !== null)
    target.hasWorked ||= result === 'linked' || (nodeKey !== null && nodeKey === target.expectedKey)
    // The failure count is updated in `lost`, when the link's lifetime is known.
    if (result === 'linked') return
    if (result === 'self') {
      if (!isKept(target)) return
      target.foundKey = null
      this.#postpone(target, this.#jittered(OWN_URL_MS))
      return
    }
    target.failures++
    const isListed = this.#options.clock.nowMs() - target.listedMs < LISTED_MS
    if (!isKept(target) && !isListed && target.failures >= this.#options.hintFailuresMax) {
      this.#targets.delete(targetId(target.url, target.expectedKey))
    } else if (result === 'refused') {
      this.#postpone(
        target,
        this.#jittered(Math.max(this.#options.refusedMs, this.#restMs(target))),
      )
    } else {
      const key = keyOf(target)
      const isUpgrade = key !== null && this.#options.isLinked(key)
      const usualMs = redialPauseMs(this.#options, target.failures, isUpgrade)
      this.#postpone(target, this.#jittered(Math.max(usualMs, this.#restMs(target))))
    }
  }

  /**
   * Returns the longer pause of an address that keeps failing, or 0. An address that has worked
   * gets none, because only a dial can notice that a partition has healed.
   */
  #restMs({ url, failures, hasWorked, isTrusted, heardMs }: Target): number {
    const { clock, redialMsMax, upgradeMsMax, urls } = this.#options
    const isPromising = hasWorked || isTrusted || clock.nowMs() - heardMs <= HEARD_MS
    if (isPromising || failures <= QUICK_FAILURES) return 0
    const isForeign = namesPrivate(url) && !urls().some((own) => networkOf(own) === networkOf(url))
    const msMax = isForeign ? FOREIGN_MS_MAX : upgradeMsMax
    return Math.min(msMax, redialMsMax * 2 ** (failures - QUICK_FAILURES))
  }

  *#targetsOf(nodeKey: string): Iterable<Target> {
    for (const target of this.#targets.values()) {
      if (keyOf(target) === nodeKey) yield target
    }
  }

  #add(url: string, expectedKey: string | null): Target {
    const target: Target = {
      url,
      expectedKey,
      isTrusted: false,
      foundKey: null,
      isMember: false,
      isConfigured: false,
      hasWorked: false,
      heardMs: Number.NEGATIVE_INFINITY,
      listedMs: Number.NEGATIVE_INFINITY,
      failures: 0,
      nextMs: 0,
      dialling: false,
      isNew: true,
    }
    this.#targets.set(targetId(url, expectedKey), target)
    return target
  }

  /**
   * Counts the hints. Member and `--peer` addresses do not count: if all of those are stale, hints
   * are the only way to find a peer.
   */
  get #hints(): number {
    let count = 0
    for (const target of this.#targets.values()) if (!isKept(target)) count++
    return count
  }

  /**
   * Evicts the hint with the most failures, and the oldest among equals. Returns false when none
   * can be evicted.
   */
  #evictHint(): boolean {
    let worst: Target | null = null
    for (const target of this.#targets.values()) {
      if (isKept(target) || target.dialling) continue
      if (worst === null || target.failures > worst.failures) worst = target
    }
    if (worst === null) return false
    return this.#targets.delete(targetId(worst.url, worst.expectedKey))
  }

  #pause(failures: number): number {
    return this.#jittered(redialPauseMs(this.#options, failures))
  }

  #jittered(pauseMs: number): number {
    return pauseMs * (0.5 + this.#options.random())
  }

  #postpone(target: Target, pauseMs: number): void {
    target.nextMs = this.#options.clock.nowMs() + pauseMs
  }

  #wants(target: Target): boolean {
    if (target.dialling || (this.#ownUrls.has(target.url) && !isKept(target))) return false
    const key = keyOf(target)
    return key === null || !this.#options.isLinkedDirectly(key)
  }

  /**
   * Sets the timer for the next due dial. None is set while every target is linked directly; `lost`
   * calls this again.
   */
  #schedule(): void {
    if (!this.#running) return
    let nextMs = Number.POSITIVE_INFINITY
    for (const target of this.#targets.values()) {
      if (this.#wants(target) && !this.#busyUrls.has(target.url)) {
        nextMs = Math.min(nextMs, target.nextMs)
      }
    }
    if (this.#cancelTimer !== null) {
      if (this.#timerMs <= nextMs) return
      this.#cancelTimer()
      this.#cancelTimer = null
    }
    if (nextMs === Number.POSITIVE_INFINITY) return
    this.#timerMs = nextMs
    const delayMs = Math.max(0, nextMs - this.#options.clock.nowMs())
    this.#cancelTimer = this.#options.clock.later(delayMs, () => {
      this.#cancelTimer = null
      this.#dialDue()
    })
  }

  #mayDialStranger(nowMs: number): boolean {
    const earned = ((nowMs - this.#countedMs) / 1000) * STRANGER_DIALS_PER_SECOND
    this.#strangerDials = Math.min(STRANGER_DIALS_MAX, this.#strangerDials + earned)
    this.#countedMs = nowMs
    if (this.#strangerDials < 1) return false
    this.#strangerDials--
    return true
  }

  #dialDue(): void {
    const { clock, dial, dialsMax } = this.#options
    const nowMs = clock.nowMs()
    let full = false
    for (const target of [...this.#targets.values()]) {
      if (target.nextMs > nowMs || this.#busyUrls.has(target.url) || !this.#wants(target)) continue
      if (this.#busyUrls.size >= (isKept(target) ? MEMBER_DIALS_FACTOR : 1) * dialsMax) {
        full = true
        continue
      }
      if (!target.isMember && !target.isTrusted && !this.#mayDialStranger(nowMs)) {
        this.#postpone(target, this.#jittered(1000))
        continue
      }
      target.dialling = true
      this.#busyUrls.add(target.url)
      dial(target)
    }
    // At the limit of concurrent dials no timer is needed: `ended` schedules again when a dial
    // finishes.
    if (!full) this.#schedule()
  }
}

/**
 * Returns the exponential back-off. `isUpgrade` means that the node is already linked over a worse
 * carrier, so the cap is higher.
 */
export function redialPauseMs(
  limits: Pick<TransportLimits, 'redialMsMin' | 'redialMsMax' | 'upgradeMsMax'>,
  failures: number,
  isUpgrade = false,
): number {
  const msMax = isUpgrade ? limits.upgradeMsMax : limits.redialMsMax
  return Math.min(msMax, limits.redialMsMin * 2 ** Math.max(0, failures - 1))
}

/**
 * Guesses the private network of a URL's address: the first two groups, because the subnets of one
 * site are routed to each other. Overlay networks such as Tailscale spread over all of 100.64/10.
 */
function networkOf(url: string): string | undefined {
  return /\/\/(100\.|\d+\.\d+\.|\[\w+:\w*:)/.exec(url)?.[1]
}

/** Returns whether the target is exempt from being given up or evicted. */
function isKept({ isMember, isConfigured }: Target): boolean {
  return isMember || isConfigured
}

function keyOf(target: Target): string | null {
  return target.expectedKey ?? target.foundKey
}

function targetId(url: string, expectedKey: string | null): string {
  return `${url} ${expectedKey ?? '*'}`
}
