/**
 * Cuts what is written to a UDX stream into packets, paces them, and repeats the lost ones. A
 * packet is lost if a later one has arrived and its own acknowledgement is overdue (RFC 8985). If
 * nothing arrives at all, the oldest is repeated as a probe. Pure.
 */
import { Congestion, type Departure } from './congestion.ts'
import { DATA_BYTES_MAX, FLAGS, HEADER_BYTES, nextSeq, type Packet, seqDistance } from './packet.ts'
import { AHEAD_PACKETS_MAX, WINDOW_BYTES } from './receiver.ts'

/** The headers of IPv4 and UDP. */
const OVERHEAD_BYTES = 28
/** Timers are coarse, so the packets of this much time leave together. */
const BURST_MS = 2
/** A timer that is late by up to this much costs no throughput. */
const CREDIT_MS = 4
const PROBE_MS = { min: 25, backOffMax: 2000 }
/**
 * A stream times out only after both this time and this many probes, so a pause of this process
 * alone ends none.
 */
const GIVE_UP = { ms: 20_000, probes: 7 }

export interface Outgoing {
  readonly seq: number
  readonly flags: number
  /** The packet, which begins with space for the header. */
  readonly bytes: Buffer
}

interface Sent extends Outgoing, Departure {
  readonly isRepeated: boolean
}

export class Sender {
  /** The sequence number of the next new packet. */
  seq: number
  queuedBytes = 0
  hasTimedOut = false
  readonly #transmit: (packet: Outgoing) => void
  readonly #congestion = new Congestion()
  readonly #queue: Uint8Array[] = []
  #end: 'open' | 'queued' | 'sent' = 'open'
  /** The packets in flight, in the order of their last transmission. */
  readonly #flying = new Map<number, Sent>()
  readonly #lost = new Map<number, Sent>()
  #flyingBytes = 0
  #acked: number
  #peerWindowBytes = WINDOW_BYTES
  /** Of the acknowledged packets, the last to be sent. */
  #arrived = { sentMs: Number.NEGATIVE_INFINITY, rttMs: 0 }
  #sentMs = 0
  #paceMs = 0
  /** When the wait for an acknowledgement began, and when the last probe was sent. */
  #waitingMs = 0
  #probedMs = 0
  #probes = 0

  constructor(transmit: (packet: Outgoing) => void, firstSeq = 0) {
    this.#transmit = transmit
    this.seq = this.#acked = firstSeq
  }

  /** Whether all that was written is acknowledged. */
  get isFlushed(): boolean {
    return this.#acked === this.seq && this.queuedBytes === 0 && this.#end !== 'queued'
  }

  /** The data is not copied, so the writer must not reuse it. The encrypting stream never does. */
  write(data: Uint8Array): void {
    if (data.length > 0) this.#queue.push(data)
    this.queuedBytes += data.length
  }

  end(): void {
    this.#end = 'queued'
  }

  /** Ignores acknowledgements of packets that were never sent. */
  acknowledged(nowMs: number, { ack, sacks, windowBytes }: Packet): void {
    if (seqDistance(this.seq, ack) < 0 || seqDistance(ack, this.#acked) < 0) return
    this.#peerWindowBytes = windowBytes
    // A peer that does not read is alive all the same.
    if (windowBytes < DATA_BYTES_MAX) this.#waitingMs = nowMs
    const edges = [this.#acked, ack, ...sacks]
    let bytes = 0
    let newest = undefined as Sent | undefined
    // The ranges must ascend, so that one packet costs at most one pass over the window.
    for (let at = 0, seq = this.#acked; at < edges.length; at += 2) {
      const [start = 0, end = 0] = edges.slice(at, at + 2)
      const room = seqDistance(this.seq, seq)
      if ((start - seq) >>> 0 > room || (end - start) >>> 0 > seqDistance(this.seq, start)) break
      for (seq = start; seq !== end; seq = nextSeq(seq)) {
        const packet = this.#remove(seq)
        if (packet === undefined) continue
        bytes += sizeOf(packet)
        // An answer this soon after a retransmission belongs to an earlier transmission.
        const isStale = packet.isRepeated && nowMs - packet.sentMs < this.#congestion.minRttMs
        if (!isStale && packet.sentMs >= (newest?.sentMs ?? 0)) newest = packet
      }
    }
    this.#acked = ack
    if (bytes === 0) return
    this.#waitingMs = this.#probedMs = nowMs
    this.#probes = 0
    if (newest === undefined) return
    const rttMs = Math.max(0, nowMs - newest.sentMs)
    if (newest.sentMs >= this.#arrived.sentMs) this.#arrived = { sentMs: newest.sentMs, rttMs }
    if (!newest.isRepeated) this.#congestion.sampleRtt(nowMs, rttMs)
    this.#congestion.delivered(nowMs, bytes, newest, this.#flyingBytes)
  }

  /** Sends what is due, and returns when it must be called again at the latest. */
  send(nowMs: number): number {
    if (this.#acked === this.seq) this.#waitingMs = this.#probedMs = nowMs
    const lossMs = this.#findLosses(nowMs)
    if (this.#acked !== this.seq && nowMs >= this.#probeMs) this.#probe(nowMs)
    const paceMs = this.#sendPaced(nowMs)
    return Math.min(lossMs, paceMs, this.#acked === this.seq ? paceMs : this.#probeMs)
  }

  get #probeMs(): number {
    const { rttMs, jitterMs } = this.#congestion
    const firstMs = rttMs + 4 * jitterMs + PROBE_MS.min
    const waitMs = Math.min(firstMs * 2 ** this.#probes, Math.max(firstMs, PROBE_MS.backOffMax))
    return this.#probedMs + waitMs
  }

  #probe(nowMs: number): void {
    this.#probedMs = nowMs
    this.hasTimedOut = ++this.#probes > GIVE_UP.probes && nowMs > this.#waitingMs + GIVE_UP.ms
    const oldest = this.#remove(this.#acked)
    if (oldest !== undefined) this.#fly(nowMs, oldest, true)
  }

  /** Returns when the next packet will count as lost. */
  #findLosses(nowMs: number): number {
    const { sentMs, rttMs } = this.#arrived
    const reorderingMs = Math.max(1, this.#congestion.minRttMs / 4)
    for (const [seq, packet] of this.#flying) {
      if (packet.sentMs >= sentMs) break
      const dueMs = packet.sentMs + rttMs + reorderingMs
      if (nowMs < dueMs) return dueMs
      this.#remove(seq)
      this.#lost.set(seq, packet)
    }
    return Number.POSITIVE_INFINITY
  }

  /** Returns when the pace allows the next packet, if only the pace holds that back. */
  #sendPaced(nowMs: number): number {
    const congestion = this.#congestion
    while (this.#flyingBytes < congestion.windowBytes) {
      const [lost] = this.#lost.values()
      if (lost === undefined && this.queuedBytes === 0 && this.#end !== 'queued') {
        congestion.ranDry(this.#flyingBytes)
        break
      }
      // One packet may be in flight even if the peer's receive window is full. Repeating it as a
      // probe shows when that window opens again.
      const unacked = seqDistance(this.seq, this.#acked)
      const isFull =
        unacked >= AHEAD_PACKETS_MAX / 2 || (unacked + 1) * DATA_BYTES_MAX > this.#peerWindowBytes
      if (lost === undefined && unacked > 0 && isFull) break
      if (this.#paceMs > nowMs + BURST_MS) return this.#paceMs
      const packet = lost ?? this.#cut()
      this.#lost.delete(packet.seq)
      this.#fly(nowMs, packet, lost !== undefined)
      const startMs = Math.max(this.#paceMs, nowMs - CREDIT_MS)
      this.#paceMs = startMs + sizeOf(packet) / congestion.bytesPerMs
    }
    return Number.POSITIVE_INFINITY
  }

  #cut(): Outgoing {
    const size = Math.min(DATA_BYTES_MAX, this.queuedBytes)
    const bytes = Buffer.allocUnsafe(HEADER_BYTES + size)
    for (let at = HEADER_BYTES; at < bytes.length;) {
      const first = this.#queue[0] as Uint8Array
      const part = first.subarray(0, bytes.length - at)
      bytes.set(part, at)
      at += part.length
      if (part.length === first.length) this.#queue.shift()
      else this.#queue[0] = first.subarray(part.length)
    }
    this.queuedBytes -= size
    if (size === 0) this.#end = 'sent'
    const { seq } = this
    this.seq = nextSeq(seq)
    return { seq, flags: size === 0 ? FLAGS.end : FLAGS.data, bytes }
  }

  #fly(nowMs: number, { seq, flags, bytes }: Outgoing, isRepeated: boolean): void {
    // Packets of one burst get distinct times, so that their order shows a loss among them.
    this.#sentMs = Math.max(nowMs, this.#sentMs + 1e-4)
    const departure = this.#congestion.depart(this.#sentMs, this.#flyingBytes)
    const packet = { seq, flags, bytes, isRepeated, ...departure }
    this.#flying.set(seq, packet)
    this.#flyingBytes += sizeOf(packet)
    this.#transmit(packet)
  }

  #remove(seq: number): Sent | undefined {
    const packet = this.#flying.get(seq) ?? this.#lost.get(seq)
    if (packet !== undefined && this.#flying.delete(seq)) this.#flyingBytes -= sizeOf(packet)
    else this.#lost.delete(seq)
    return packet
  }
}

function sizeOf({ bytes }: Outgoing): number {
  return bytes.length + OVERHEAD_BYTES
}
