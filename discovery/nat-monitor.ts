/**
 * Notices when the router has a new outside address or new ports, and when its internet connection
 * returns. No interface of this machine changes then, and HyperDHT would leave the old address with
 * the DHT for five minutes. So, behind NAT, one DHT node is asked every 5 s from which address it
 * sees the request come.
 */
import { ownIPv4 } from './addresses.ts'
import type { HyperDhtNode } from './hyperdht-types.ts'
import { isInternal } from './internet-hosts.ts'
import { judgeNat, type NatFinding, type NatSample, NO_FINDING } from './nat.ts'

const ASK_MS = 5000
/**
 * The machine counts as offline after this long without an answer from a DHT node beyond its
 * router. A single silent DHT node is replaced sooner, by the next query.
 */
const OFFLINE_MS = 2.5 * ASK_MS

export class NatMonitor {
  /**
   * What the last successful DHT query showed of this machine's NAT. It is kept while the internet
   * connection is down.
   */
  finding: NatFinding = NO_FINDING
  readonly #client: HyperDhtNode
  readonly #changed: () => void
  readonly #timer = setInterval(() => void this.#ask(), ASK_MS)
  #isSilent = false
  #wasTranslated = false
  /** When a DHT node beyond the router last answered, or when this monitor began. */
  #outsideMs = performance.now()

  constructor(client: HyperDhtNode, changed: () => void) {
    this.#client = client
    this.#changed = changed
  }

  /**
   * Whether the DHT nodes beyond the router have fallen silent. With `expectsOutside` it also holds
   * if none has ever answered, as after a restart without a connection.
   */
  isOffline(expectsOutside: boolean): boolean {
    const isAwaited = this.#wasTranslated || (expectsOutside && this.finding.address === null)
    return isAwaited && performance.now() - this.#outsideMs > OFFLINE_MS
  }

  /**
   * Classifies the NAT by the replies to a DHT query. Returns whether any came from another
   * machine.
   */
  observe(samples: readonly NatSample[]): boolean {
    const found = judgeNat(samples, { hosts: ownIPv4(), port: this.#client.address()?.port ?? 0 })
    if (found.address === null) return false
    const before = this.finding
    this.finding = found
    if (found.isTranslated) this.#outsideMs = performance.now()
    // While the internet connection is down, a DHT node on the same LAN still answers, and sees
    // this machine's internal address. That does not show that the NAT is gone.
    if (found.isTranslated || !isInternal(found.address)) this.#wasTranslated = found.isTranslated
    const isNews = found.address !== before.address || found.kind !== before.kind
    if (isNews && (found.isTranslated || before.isTranslated)) this.#changed()
    return true
  }

  close(): void {
    clearInterval(this.#timer)
  }

  async #ask(): Promise<void> {
    const { witnesses, isTranslated } = this.finding
    const [witness] = witnesses
    if (!isTranslated || witness === undefined) return
    const reply = await this.#client.ping(witness.from).catch(() => null)
    const wasSilent = this.#isSilent
    this.#isSilent = reply === null
    if (reply !== null) this.#outsideMs = performance.now()
    const { host, port } = reply?.to ?? witness.to
    const hasMoved = host !== witness.to.host || port !== witness.to.port
    if (hasMoved || wasSilent !== this.#isSilent) this.#changed()
  }
}
