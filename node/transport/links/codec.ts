/**
 * The bytes between two nodes, inside Noise. Here a *batch* is one Noise message, with the frames
 * that leave in one write:
 *
 *   u8 version (1), 16 bytes clusterId (zeros while blank), then frames: u8 type, u32 length, body
 *
 * Integers are big-endian. Bodies are fixed layouts, written with one DataView; entries as in
 * raft/entry-codec.ts. Decoding checks every length before it slices and throws MalformedFrame on
 * invalid input: a peer's bytes are untrusted.
 */

import type { Channel } from '../../../protocol/secure/channel.ts'
import { PEER_FRAMES, type PeerFrame } from '../../frames.ts'
import {
  Body,
  encodedSize,
  type FrameOf,
  flag,
  type Layout,
  layoutsOf,
  MalformedFrame,
  oneOf,
  read,
  rest,
  u32,
  write,
} from '../../raft/fields.ts'
import { RAFT_FRAMES, type RaftMessage } from '../../raft/messages.ts'
import { RELAY_FRAMES } from '../relay/relay-frames.ts'
import { REFUSAL_REASONS } from '../transport.ts'
import { EXIT_FRAMES } from './link-exit.ts'

export { MalformedFrame } from '../../raft/fields.ts'

export const WIRE_VERSION = 1
export const BATCH_HEADER_BYTES = 1 + 16
const FRAME_HEADER_BYTES = 1 + 4
/**
 * The limit of frames in one batch. It bounds what decoding allocates beyond the bytes themselves.
 */
export const FRAMES_MAX = 16 * 1024
/** A larger frame is never sent, because Noise messages are limited to 16 MiB. */
export const FRAME_BYTES_MAX = 15 * 1024 * 1024

/** Frames of the transport itself, which the runtime never sees. */
const CONTROL_FRAMES = {
  /** JSON, see hello.ts; sent again when the sender's clusterId or addresses change. */
  hello: { code: 2, fields: { body: rest } },
  ping: { code: 3, fields: { nonce: u32 } },
  pong: { code: 4, fields: { nonce: u32 } },
  /**
   * The last frame on a link that the sender refuses, with the reason. It is sent only after the
   * topic proof.
   */
  goodbye: { code: 5, fields: { reason: oneOf(REFUSAL_REASONS) } },
  /** The next bytes of a large frame, which has `sizeBytes` in all (frame-parts.ts). */
  part: { code: 6, fields: { isChunk: flag, sizeBytes: u32, body: rest } },
  ...EXIT_FRAMES,
  ...RELAY_FRAMES,
}

export type ControlFrame = FrameOf<typeof CONTROL_FRAMES>
export type WireFrame = PeerFrame | ControlFrame

const LAYOUTS = layoutsOf({ ...CONTROL_FRAMES, ...PEER_FRAMES })
const RAFT_LAYOUTS = layoutsOf(RAFT_FRAMES)
const LAYOUT_BY_CODE = new Map(
  [...Object.values(LAYOUTS), ...Object.values(RAFT_LAYOUTS)].map((one) => [one.code, one]),
)

function layoutOf(frame: WireFrame): Layout {
  if (frame.type !== 'raft') return LAYOUTS[frame.type]
  const { message } = frame
  if (message.type !== 'appendResponse') return RAFT_LAYOUTS[message.type]
  return message.accepted ? RAFT_LAYOUTS.appendAccepted : RAFT_LAYOUTS.appendRejected
}

/** Bytes of the frame with its header. */
export function frameBytes(frame: WireFrame): number {
  const value = frame.type === 'raft' ? frame.message : frame
  return FRAME_HEADER_BYTES + encodedSize(layoutOf(frame), value)
}

/**
 * Encodes one batch into one buffer. `clusterId` is 32 hex digits, or null while this node is
 * blank.
 */
export function encodeBatch(
  clusterId: string | null,
  frames: readonly WireFrame[],
  channel?: Pick<Channel, 'allocate'>,
): Uint8Array {
  let size = BATCH_HEADER_BYTES
  for (const frame of frames) size += frameBytes(frame)
  const bytes = channel?.allocate?.(size) ?? new Uint8Array(size)
  const view = new DataView(bytes.buffer, bytes.byteOffset, size)
  const body = new Body(view, bytes, BATCH_HEADER_BYTES, size)
  bytes[0] = WIRE_VERSION
  if (clusterId !== null) bytes.set(clusterIdBytes(clusterId), 1)
  for (const frame of frames) {
    const layout = layoutOf(frame)
    const at = body.take(FRAME_HEADER_BYTES)
    write(layout, body, frame.type === 'raft' ? frame.message : frame)
    body.view.setUint8(at, layout.code)
    body.view.setUint32(at + 1, body.at - at - FRAME_HEADER_BYTES)
  }
  return bytes
}

/**
 * A node has one clusterId, and its peers have the same: the last one is cached for encoding and
 * decoding.
 */
let knownId = ''
let knownBytes: Uint8Array = new Uint8Array(16)

function clusterIdBytes(clusterId: string): Uint8Array {
  if (clusterId !== knownId) {
    knownBytes = Uint8Array.fromHex(clusterId)
    knownId = clusterId
  }
  return knownBytes
}

export interface Batch {
  readonly clusterId: string | null
  readonly frames: readonly WireFrame[]
}

/**
 * Payloads and bodies are views of `bytes`, which must not change any more. A payload that is kept
 * for long should be copied, or it keeps the whole batch in memory. Throws MalformedFrame and
 * nothing else.
 */
export function decodeBatch(bytes: Uint8Array): Batch {
  if (bytes.length < BATCH_HEADER_BYTES)
    throw new MalformedFrame(
      `a peer's batch is too short: its header needs ${BATCH_HEADER_BYTES} bytes, but it has ${bytes.length}`,
    )
  if (bytes[0] !== WIRE_VERSION) {
    throw new MalformedFrame(
      `a peer uses the unknown wire version ${bytes[0]}; this node has ${WIRE_VERSION}. Run the same version of raft-p2p on both`,
      'version',
    )
  }
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const frames: WireFrame[] = []
  let at = BATCH_HEADER_BYTES
  while (at < bytes.length) {
    if (frames.length === FRAMES_MAX)
      throw new MalformedFrame(`too many frames in a peer's batch: the limit is ${FRAMES_MAX}`)
    if (bytes.length - at < FRAME_HEADER_BYTES)
      throw new MalformedFrame("a peer's frame is cut off inside its header")
    const length = view.getUint32(at + 1)
    const start = at + FRAME_HEADER_BYTES
    if (length > bytes.length - start)
      throw new MalformedFrame(`a peer's frame of ${length} bytes is longer than its batch`)
    const body = new Body(view, bytes, start, start + length)
    frames.push(readFrame(view.getUint8(at), body))
    at = start + length
  }
  return { clusterId: readClusterId(bytes), frames }
}

function readClusterId(bytes: Uint8Array): string | null {
  let any = 0
  let isKnown = knownId !== ''
  for (let i = 0; i < 16; i++) {
    const byte = bytes[1 + i] as number
    any |= byte
    if (byte !== knownBytes[i]) isKnown = false
  }
  if (any === 0) return null
  if (isKnown) return knownId
  return bytes.subarray(1, BATCH_HEADER_BYTES).toHex()
}

function readFrame(code: number, body: Body): WireFrame {
  const layout = LAYOUT_BY_CODE.get(code)
  if (layout === undefined) throw new MalformedFrame(`a peer sent the unknown frame type ${code}`)
  const value = read(layout, body)
  if (body.at < body.end)
    throw new MalformedFrame(
      `a peer's frame of type ${code} has bytes left over after its last field`,
    )
  if (Object.hasOwn(LAYOUTS, layout.type)) return value as WireFrame
  return { type: 'raft', message: value as RaftMessage }
}
