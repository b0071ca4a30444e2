/**
 * Repeats a link's last heartbeat, or answer to one, between its bulk data. A whole send window of
 * data (send-window.ts) is written in one instant and takes up to a second to arrive, more when the
 * link also carries the relayed links of other nodes. Without a heartbeat in between, the peer
 * would hear nothing for that long. To Raft this is a network that duplicates a message. It must
 * never repeat an old heartbeat: its sender may not lead any more.
 */
import type { WireFrame } from './codec.ts'

/**
 * A heartbeat or answer older than this is not repeated. The limit allows for a follower answering
 * only every third heartbeat.
 */
const AGE_MS_MAX = 400
const SPACING_BYTES_MIN = 16 * 1024

export class HeartbeatEcho {
  #last: WireFrame | null = null
  #lastMs = 0
  #bytesSince = 0

  /**
   * Call it for each high-priority frame that leaves. It remembers a heartbeat or its answer, and
   * forgets that at an election message.
   */
  note(frame: WireFrame, nowMs: number): void {
    if (frame.type !== 'raft') return
    const { type } = frame.message
    if (type === 'appendResponse' || type === 'installSnapshot') return
    // What is left besides heartbeats and their answers are the messages of an election or a
    // resignation, which end the repeating.
    this.#last = type === 'heartbeat' || type === 'heartbeatResponse' ? frame : null
    this.#lastMs = nowMs
    this.#bytesSince = 0
  }

  /**
   * Returns the frame to repeat after `bytes` more of data, or null. It repeats at most once per
   * `spacingBytes`.
   */
  after(bytes: number, spacingBytes: number, nowMs: number): WireFrame | null {
    this.#bytesSince += bytes
    if (this.#bytesSince < Math.max(spacingBytes, SPACING_BYTES_MIN)) return null
    this.#bytesSince = 0
    return nowMs - this.#lastMs <= AGE_MS_MAX ? this.#last : null
  }
}
