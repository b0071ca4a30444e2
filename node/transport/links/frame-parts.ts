/**
 * Splits a large frame into parts, so that other frames can be sent between them. The frame is
 * encoded as a batch of its own (one message of codec.ts), and the parts are slices of those bytes.
 * A link sends from several queues, its *lanes* (send-queue.ts). The lanes `bulk` and `chunks` may
 * each have one split frame under way.
 */
import {
  BATCH_HEADER_BYTES,
  type Batch,
  decodeBatch,
  encodeBatch,
  FRAME_BYTES_MAX,
  MalformedFrame,
  type WireFrame,
} from './codec.ts'

export type Part = WireFrame & { readonly type: 'part' }

/** Wraps the whole frame in one part, which `splitPart` can then cut. */
export function firstPart(clusterId: string | null, frame: WireFrame, isChunk: boolean): Part {
  const body = encodeBatch(clusterId, [frame])
  return { type: 'part', isChunk, sizeBytes: body.length, body }
}

export function splitPart(part: Part, atBytes: number): [Part, Part] {
  const { body } = part
  return [
    { ...part, body: body.subarray(0, atBytes) },
    { ...part, body: body.subarray(atBytes) },
  ]
}

export class PartJoiner {
  /** The frame that is being reassembled in each lane, keyed by `isChunk`. */
  readonly #open = new Map<boolean, { readonly bytes: Uint8Array; filled: number }>()

  /**
   * Returns the reassembled batch, or null until the last part has arrived. Throws MalformedFrame.
   */
  add({ isChunk, sizeBytes, body }: Part): Batch | null {
    if (sizeBytes > BATCH_HEADER_BYTES + FRAME_BYTES_MAX) {
      throw new MalformedFrame(
        `a peer's split frame is too large: it may have ${BATCH_HEADER_BYTES + FRAME_BYTES_MAX} bytes, but announces ${sizeBytes}`,
      )
    }
    const open = this.#open.get(isChunk) ?? { bytes: new Uint8Array(sizeBytes), filled: 0 }
    if (open.bytes.length !== sizeBytes || open.filled + body.length > sizeBytes) {
      throw new MalformedFrame(
        `a part from a peer does not fit its split frame of ${open.bytes.length} bytes`,
      )
    }
    open.bytes.set(body, open.filled)
    open.filled += body.length
    this.#open.set(isChunk, open)
    if (open.filled < sizeBytes) return null
    this.#open.delete(isChunk)
    const batch = decodeBatch(open.bytes)
    if (batch.frames.some(({ type }) => type === 'part')) {
      throw new MalformedFrame('a frame that a peer sent in parts must not contain further parts')
    }
    return batch
  }
}
