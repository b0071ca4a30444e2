/**
 * Notices a firewall that appears in front of a reachable machine. dht-rpc, the library under
 * HyperDHT, probes for one only at its start. If that probe passes, HyperDHT tells every peer to
 * connect without a punch, and refuses to punch.
 *
 * A firewall lets in what comes from a DHT node that the same socket has just written to. So the
 * probe asks DHT nodes to answer to a new socket, which has never sent anything.
 */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import type { Endpoint } from './addresses.ts'
import type { HyperDhtNode } from './hyperdht-types.ts'

const PROBE_MS = 10_000
/** How many DHT nodes must fail to get through. A single one may just have died. */
const WITNESSES = 5
/** dht-rpc's request to send the reply to another port. */
const PING_NAT = 1
/** The first byte of a reply in dht-rpc's protocol. */
const REPLY = 0b1_0011

export interface FirewallMonitorOptions {
  readonly node: HyperDhtNode
  /**
   * Whether the user chose the node's port, and so may have opened only that one. The probe uses
   * another port, so its failure then counts only if an earlier probe has passed.
   */
  readonly hasChosenPort: boolean
  /** The interval between probes. The default is 10 s. */
  readonly probeMs?: number
  /**
   * Called when a firewall has appeared. The DHT node punches holes from now on, and uses another
   * socket, so this node must be announced again.
   */
  appeared(): void
}

export class FirewallMonitor {
  readonly #options: FirewallMonitorOptions
  readonly #timer: ReturnType<typeof setInterval>
  #isProbeValid: boolean
  #isChecking = false

  constructor(options: FirewallMonitorOptions) {
    this.#options = options
    this.#timer = setInterval(() => void this.#check(), options.probeMs ?? PROBE_MS)
    this.#isProbeValid = !options.hasChosenPort
  }

  close(): void {
    clearInterval(this.#timer)
  }

  async #check(): Promise<void> {
    const { node, appeared } = this.#options
    if (node.firewalled || this.#isChecking) return
    this.#isChecking = true
    // A machine that has no socket to spare is probed again at the next interval.
    const isShut = await this.#isShut().catch(() => false)
    this.#isChecking = false
    if (!isShut || node.destroyed) return
    node.firewalled = node.io.firewalled = true
    appeared()
  }

  async #isShut(): Promise<boolean> {
    const { node } = this.#options
    const witnesses = node.toArray().slice(0, WITNESSES)
    // Silence proves nothing while the uplink is down, so the machine must be online before and
    // after the probe.
    const isOnline = () => anyPasses(witnesses.map((one) => node.ping(one)))
    if (await this.#getsThrough(witnesses.slice(0, 1))) return false
    if (!this.#isProbeValid) {
      if (!(await this.#getsThrough(witnesses))) this.close()
      return false
    }
    return (await isOnline()) && !(await this.#getsThrough(witnesses)) && (await isOnline())
  }

  async #getsThrough(witnesses: readonly Endpoint[]): Promise<boolean> {
    const { node } = this.#options
    const socket = createSocket('udp4').on('error', () => {})
    // dht-rpc gets only replies. It would answer a request from this socket, which would then have
    // sent something, and it would expect a socket of UDX for that.
    socket.on('message', (bytes, { address, port }) => {
      if (bytes[0] === REPLY) node.onmessage(null, bytes, { host: address, port })
    })
    try {
      await once(socket.bind(0), 'listening')
      const port = Buffer.alloc(2)
      port.writeUInt16LE(socket.address().port)
      const ask = (witness: Endpoint) =>
        new Promise<void>((resolve, reject) => {
          const to = { ...witness, id: null }
          const sent = node._request(to, false, true, PING_NAT, null, port, null, resolve, reject)
          if (sent === null) reject(new Error('the DHT node is destroyed'))
        })
      const hasPassed = await anyPasses(witnesses.map(ask))
      this.#isProbeValid ||= hasPassed
      return hasPassed
    } finally {
      socket.close()
    }
  }
}

function anyPasses(requests: readonly Promise<unknown>[]): Promise<boolean> {
  return Promise.any(requests).then(
    () => true,
    () => false,
  )
}
