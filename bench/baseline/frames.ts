/**
 * The baseline's wire format. A frame is a u32 length and a body. Numbers are big-endian.
 *
 *   client to leader     requests, all puts or all gets: u32 id, u16 key length, u32 value length (GET for a get), key, value
 *   leader to client     answers: u32 id; for a get also u32 value length, value
 *   leader to follower   u32 round, then the puts of that round; a heartbeat has none
 *   follower to leader   u32 round
 */
import type { Socket } from 'node:net'

export const GET = 0xffffffff
export const KEY_LENGTH_AT = 4
export const VALUE_LENGTH_AT = 6
export const KEY_AT = 10

/** Calls `received` with the body of each whole frame. */
export function readFrames(socket: Socket, received: (body: Buffer) => void): void {
  let rest: Buffer | null = null
  socket.setNoDelay(true)
  socket.on('data', (chunk: Buffer) => {
    const bytes = rest === null ? chunk : Buffer.concat([rest, chunk])
    let at = 0
    while (bytes.length - at >= 4) {
      const end = at + 4 + bytes.readUInt32BE(at)
      if (end > bytes.length) break
      received(bytes.subarray(at + 4, end))
      at = end
    }
    rest = at < bytes.length ? bytes.subarray(at) : null
  })
}

/** The caller writes the body from offset 4 on. */
export function newFrame(bodyBytes: number): Buffer {
  const frame = Buffer.allocUnsafe(4 + bodyBytes)
  frame.writeUInt32BE(bodyBytes, 0)
  return frame
}

/** Stores each put of `body` from offset `from` on, and returns the number of puts. */
export function applyPuts(values: Map<string, Buffer>, body: Buffer, from: number): number {
  let count = 0
  for (let at = from; at < body.length; count++) {
    const keyEnd = at + KEY_AT + body.readUInt16BE(at + KEY_LENGTH_AT)
    const end = keyEnd + body.readUInt32BE(at + VALUE_LENGTH_AT)
    values.set(body.toString('latin1', at + KEY_AT, keyEnd), body.subarray(keyEnd, end))
    at = end
  }
  return count
}
