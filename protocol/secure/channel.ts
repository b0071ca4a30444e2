/**
 * An encrypted stream of messages. The other end has proved its key, and has still to prove that it knows the topic. A channel must never
 * interpret what it carries. The layers, from the socket upwards:
 *
 *   WebSocketByteStream    a WebSocket as a stream of bytes
 *   NoiseChannel           the Channel of production: Noise over these bytes. Tests have one in memory
 *   PeerLink               between two nodes: frames (node/transport/links/peer-link.ts)
 *   WebSocketOverChannel   between a client and a node: the client protocol, as over a plain WebSocket
 */

/** Of what each end says about itself right after the proof. */
export const HELLO_BYTES_MAX = 16 * 1024

export interface ChannelEvents {
  /** `nodeKey` is proved. Only the two ends know `handshakeHash`. */
  open(nodeKey: string, handshakeHash: Uint8Array): void
  /** The bytes are the receiver's to keep. */
  message(bytes: Uint8Array): void
  /** Something that was written has left: `pendingBytes` is smaller. */
  sent?(): void
  /** Room again after a write that returned false. */
  drain(): void
  /** The other end broke the rules below messages. */
  broken(detail: string): void
  /** At most once, and never after `close`. */
  closed(wasReset: boolean): void
}

export interface Channel {
  /** Called before anything arrives. A second call hands the channel to another owner, which gets all later events. */
  start(events: ChannelEvents): void
  /** Zeros for a `write` that follows at once, which then needs no copy and may change them. */
  allocate?(sizeBytes: number): Uint8Array
  /** Only after `open`. False: taken, but wait for `drain` before the next one. */
  write(bytes: Uint8Array): boolean
  /** Written, and not yet handed to the system. */
  readonly pendingBytes: number
  /** Of the raw stream, so far: a large message that is still on its way counts too. */
  readonly receivedBytes: number
  /** The other end has proved that it belongs here: from now on it may send large messages. */
  trust(): void
  /** Reads nothing more from the other end until `resume`. */
  pause(): void
  resume(): void
  /** At once and for good; what is pending is lost. Idempotent. */
  close(): void
}
