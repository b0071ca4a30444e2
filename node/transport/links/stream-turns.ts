/**
 * A link's send queue for byte streams and snapshots, which is one of its *lanes* (send-queue.ts).
 * They take turns in it, as flows do in FQ-CoDel (RFC 8290). A stream that had nothing waiting is
 * *sparse*, and goes first for one quantum (QUANTUM_BYTES). After that it joins the round of the
 * *heavy* ones. The frames of one stream stay in order.
 */
import { frameBytes, type WireFrame } from './codec.ts'

const QUANTUM_BYTES = 64 * 1024
/**
 * Once the sparse streams have sent this many bytes while heavy ones waited, the heavy ones get a
 * quarter of the bytes.
 */
const SPARSE_BYTES_MAX = 3 * QUANTUM_BYTES
const OWN_PROTOCOL = new TextEncoder().encode('raft-p2p/')
/** The key of the frames that belong to no stream. */
const SNAPSHOTS = -1

/**
 * Which streams may send now: all, only the sparse ones, or none. A snapshot is never held back,
 * because a quorum may need it.
 */
export type Room = 'all' | 'sparse' | 'none'

interface Flow {
  readonly key: number
  readonly waiting: { frame: WireFrame; readonly order: number }[]
  turnBytes: number
}

export class StreamTurns {
  readonly #flows = new Map<number, Flow>()
  readonly #sparse = new Set<Flow>()
  readonly #heavy = new Set<Flow>()
  #sparseBytes = 0
  #pushed = 0

  push(frame: WireFrame): void {
    const key = frame.type === 'stream' ? 2 * frame.streamId + Number(frame.isOpener) : SNAPSHOTS
    let flow = this.#flows.get(key)
    if (flow === undefined) {
      flow = { key, waiting: [], turnBytes: 0 }
      this.#flows.set(key, flow)
      this.#sparse.add(flow)
    }
    flow.waiting.push({ frame, order: this.#pushed++ })
  }

  /** Returns the frame whose turn it is. */
  peek(room: Room): WireFrame | undefined {
    return this.#next(room)?.waiting[0]?.frame
  }

  /** Removes that frame, or puts `rest` in its place if only a piece of it has left. */
  shift(room: Room, sent: WireFrame, rest?: WireFrame): void {
    const flow = this.#next(room)
    const first = flow?.waiting[0]
    if (flow === undefined || first === undefined) return
    if (rest === undefined) flow.waiting.shift()
    else first.frame = rest
    const bytes = frameBytes(sent)
    flow.turnBytes += bytes
    const change = this.#sparse.has(flow) ? bytes : -3 * bytes
    this.#sparseBytes = this.#heavy.size === 0 ? 0 : Math.max(0, this.#sparseBytes + change)
    if (flow.waiting.length > 0 && flow.turnBytes < QUANTUM_BYTES) return
    this.#sparse.delete(flow)
    this.#heavy.delete(flow)
    flow.turnBytes = 0
    if (flow.waiting.length > 0) this.#heavy.add(flow)
    else this.#flows.delete(flow.key)
  }

  clear(): void {
    for (const all of [this.#flows, this.#sparse, this.#heavy]) all.clear()
  }

  #next(room: Room): Flow | undefined {
    if (this.#flows.size === 0) return undefined
    // A heavy stream that is owed a turn may send even when only the sparse ones could.
    const isOwed = this.#sparseBytes >= SPARSE_BYTES_MAX
    const heavy = this.#first(this.#heavy, room === 'all' || (isOwed && room === 'sparse'))
    return isOwed && heavy !== undefined
      ? heavy
      : (this.#first(this.#sparse, room !== 'none') ?? heavy)
  }

  #first(flows: ReadonlySet<Flow>, hasRoom: boolean): Flow | undefined {
    for (const flow of flows) {
      const [first] = flow.waiting
      if (first === undefined || !(hasRoom || flow.key === SNAPSHOTS)) continue
      if (!waitsForEarlier(first.frame)) return flow
      const all = [...this.#flows.values()]
      if (all.every(({ waiting }) => (waiting[0]?.order ?? 0) >= first.order)) return flow
    }
    return undefined
  }
}

/**
 * Whether the frame must wait until all frames that were queued before it are sent. A `leave` frame
 * must, because it tells the peer that this lane is empty (link-exit.ts). So must the `open` of a
 * stream of an embedding program: if it overtook the `end` frames of earlier streams, those would
 * still count against the other member's limit of open streams.
 */
function waitsForEarlier(frame: WireFrame): boolean {
  if (frame.type !== 'stream') return frame.type === 'leave'
  return frame.event === 'open' && OWN_PROTOCOL.some((byte, at) => frame.body[at] !== byte)
}
