/**
 * Notices when the router has a new outside address or new ports, and when its internet connection
 * returns. No interface of this machine changes then, and HyperDHT would leave the old address with
 * the DHT for five minutes. So, behind NAT, one DHT node is asked every 5 s from which address it
 * sees the request come.
 */
import { ownIPv4 } from './addresses.ts'
import type { HyperDhtNode } from './hyperdht-types.ts'
import { judgeNat, type NatFinding, type NatSample, NO_FINDING } from './nat.ts'

const ASK_MS = 5000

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

  constructor(client: HyperDhtNode, changed: () => void) {
    this.#client = client
    this.#changed = changed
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
    const { host, port } = reply?.to ?? witness.to
    const hasMoved = host !== witness.to.host || port !== witness.to.port
    if (hasMoved || wasSilent !== this.#isSilent) this.#changed()
  }
}
