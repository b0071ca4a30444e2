/**
 * An encrypted stream of messages. The other end has proved its key, and has still to prove that it
 * knows the topic. A channel must never interpret what it carries. The layers, from the socket
 * upwards:
 *
 *   WebSocketByteStream    a WebSocket as a stream of bytes
 *   NoiseChannel           the Channel of production: Noise over these bytes. Tests have one in memory
 *   PeerLink               between two nodes: frames (node/transport/links/peer-link.ts)
 *   WebSocketOverChannel   between a client and a node: the client protocol, as over a plain WebSocket
 */

/** The size limit of the hello, in which each end describes itself right after the topic proof. */
export const HELLO_BYTES_MAX = 16 * 1024

export interface ChannelEvents {
  /**
   * The handshake is done, and has authenticated `nodeKey`. Only the two ends know `handshakeHash`.
   */
  open(nodeKey: string, handshakeHash: Uint8Array): void
  /** A decrypted message has arrived. The handler may keep `bytes` without copying them. */
  message(bytes: Uint8Array): void
  /** Written bytes were handed to the kernel, so `pendingBytes` has decreased. */
  sent?(): void
  /** The channel accepts writes again, after a write that returned false. */
  drain(): void
  /** The other end violated the framing or a size limit. */
  broken(detail: string): void
  /** The channel has ended. It is called at most once, and never after `close`. */
  closed(wasReset: boolean): void
}

export interface Channel {
  /**
   * Sets the event handlers. Call it before anything arrives. A second call hands the channel to
   * another owner, which gets all later events.
   */
  start(events: ChannelEvents): void
  /**
   * Returns a zeroed buffer for a `write` that follows at once. That write needs no copy, and may
   * encrypt the buffer in place.
   */
  allocate?(sizeBytes: number): Uint8Array
  /**
   * Queues a message, which is allowed only after `open`. Returns false for backpressure: wait for
   * `drain` before the next write.
   */
  write(bytes: Uint8Array): boolean
  /** The bytes that were written and not yet handed to the kernel. */
  readonly pendingBytes: number
  /** The bytes received on the raw stream so far, including those of an incomplete message. */
  readonly receivedBytes: number
  /**
   * Lifts the tight size limits that apply to an unauthenticated peer. Call it when the other end
   * has proved the topic.
   */
  trust(): void
  /** Reads nothing more from the other end until `resume`. */
  pause(): void
  resume(): void
  /** Closes the channel without waiting for pending data, which may be lost. Idempotent. */
  close(): void
}
