/**
 * The packets of UDX, HyperDHT's reliable transport, as in src/udx.c of libudx. Pure.
 *
 *   u8 255   u8 version 1   u8 flags   u8 offset of the data after the header
 *   u32 the receiver's stream id       u32 the sender's receive window, in bytes
 *   u32 sequence number                u32 the next sequence number that the sender expects
 *   with SACK, pairs of u32 start and end; or else padding up to the offset; then the data
 *
 * Numbers are little-endian. Sequence numbers count packets from 0, and wrap around.
 */

export const HEADER_BYTES = 20
/** With the headers of IP, UDP and UDX, a packet has the 1,200 bytes that any path carries. */
export const DATA_BYTES_MAX = 1152
export const FLAGS = { data: 1, end: 2, sack: 4, destroy: 16, heartbeat: 32 } as const

export interface Header {
  readonly flags: number
  readonly streamId: number
  readonly windowBytes: number
  readonly seq: number
  readonly ack: number
}

export interface Packet extends Header {
  /** The start and the end of each range that has arrived beyond `ack`. */
  readonly sacks: readonly number[]
  /** The data, as a view of the datagram. */
  readonly data: Buffer
}

/** Returns null for a datagram that is no packet of a stream, such as a message of the DHT. */
export function decodePacket(bytes: Buffer): Packet | null {
  if (bytes.length < HEADER_BYTES || bytes[0] !== 255 || bytes[1] !== 1) return null
  const flags = bytes.readUInt8(2)
  const dataAt = HEADER_BYTES + bytes.readUInt8(3)
  if (dataAt > bytes.length) return null
  const sacks: number[] = []
  if (flags & FLAGS.sack) {
    const end = dataAt > HEADER_BYTES ? dataAt : bytes.length
    for (let at = HEADER_BYTES; at + 8 <= end; at += 8)
      sacks.push(bytes.readUInt32LE(at), bytes.readUInt32LE(at + 4))
  }
  return {
    flags,
    streamId: bytes.readUInt32LE(4),
    windowBytes: bytes.readUInt32LE(8),
    seq: bytes.readUInt32LE(12),
    ack: bytes.readUInt32LE(16),
    sacks,
    data: bytes.subarray(flags & FLAGS.data ? dataAt : bytes.length),
  }
}

/** `bytes` begins with space for the header. */
export function writeHeader(bytes: Buffer, header: Header): Buffer {
  bytes.writeUInt32LE(0x1ff | (header.flags << 16), 0)
  bytes.writeUInt32LE(header.streamId, 4)
  bytes.writeUInt32LE(header.windowBytes, 8)
  bytes.writeUInt32LE(header.seq, 12)
  bytes.writeUInt32LE(header.ack, 16)
  return bytes
}

/** Returns by how much the sequence number `a` is later than `b`. */
export function seqDistance(a: number, b: number): number {
  return (a - b) | 0
}

export function nextSeq(seq: number): number {
  return (seq + 1) >>> 0
}
