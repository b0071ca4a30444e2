/**
 * The two ends of a bulk line, which carries posts in one direction and receipts in the other. Any
 * failure closes the line, and its sender then repeats the open posts over the link.
 *
 *   post      u32 id, u32 size of the first piece, u32 size of the rest, the bytes
 *   receipt   u32 id
 */
import type { Socket } from 'node:net'
import { returnBuffer, takeBuffer } from '../../../base/spare-buffers.ts'
import { POST_BYTES_MAX } from '../member-posts.ts'

const HEAD_BYTES = 12
const RECEIPT_BYTES = 4
/** A line is closed after this time without a byte. */
const SILENCE_MS = 10_000
/** The sender has fewer in flight (objects/chunks/copies.ts). */
const OPEN_BYTES_MAX = 40 * 1024 * 1024

export class LineSender {
  readonly socket: Socket
  readonly #waiting = new Map<number, PromiseWithResolvers<void>>()
  #lastId = 0

  constructor(socket: Socket) {
    this.socket = socket.setTimeout(SILENCE_MS, () => socket.destroy())
    socket.on('readable', () => {
      for (
        let id = socket.read(RECEIPT_BYTES);
        id?.length === RECEIPT_BYTES;
        id = socket.read(RECEIPT_BYTES)
      )
        this.#waiting.get(id.readUInt32BE())?.resolve()
    })
    socket.once('end', () => socket.destroy())
    socket.once('close', () => {
      for (const { reject } of this.#waiting.values()) reject(new Error('the line is closed'))
    })
  }

  post([first = new Uint8Array(), ...rest]: readonly Uint8Array[]): Promise<void> {
    const id = ++this.#lastId >>> 0
    const head = Buffer.alloc(HEAD_BYTES)
    head.writeUInt32BE(id, 0)
    head.writeUInt32BE(first.length, 4)
    head.writeUInt32BE(
      rest.reduce((sum, { length }) => sum + length, 0),
      8,
    )
    for (const piece of [Buffer.concat([head, first]), ...rest]) this.socket.write(piece)
    const receipt = Promise.withResolvers<void>()
    this.#waiting.set(id, receipt)
    return receipt.promise.finally(() => this.#waiting.delete(id))
  }
}

/** The handler must not use the pieces after its result has resolved. */
export function serveLine(
  socket: Socket,
  handler: (pieces: readonly Uint8Array[]) => Promise<unknown>,
): void {
  const head = Buffer.alloc(HEAD_BYTES)
  /** The head or the bytes that are arriving, and how much of them is there. */
  let room = head
  let length = 0
  let openBytes = 0
  const begin = (): void => {
    const size = head.readUInt32BE(4) + head.readUInt32BE(8)
    openBytes += size
    if (size === 0 || size > POST_BYTES_MAX || openBytes > OPEN_BYTES_MAX) socket.destroy()
    else room = takeBuffer(size)
  }
  const deliver = async (bytes: Buffer): Promise<void> => {
    const receipt = Buffer.from(head.subarray(0, RECEIPT_BYTES))
    const cut = head.readUInt32BE(4)
    room = head
    await handler([bytes.subarray(0, cut), bytes.subarray(cut)])
    socket.write(receipt)
    openBytes -= bytes.length
    returnBuffer(bytes)
  }
  socket.setTimeout(2 * SILENCE_MS, () => socket.destroy()).once('end', () => socket.destroy())
  socket.on('data', (arrived: Buffer) => {
    for (let at = 0; at < arrived.length && !socket.destroyed;) {
      const count = arrived.copy(room, length, at)
      at += count
      length += count
      if (length < room.length) return
      length = 0
      if (room === head) begin()
      else deliver(room).catch(() => socket.destroy())
    }
  })
}
