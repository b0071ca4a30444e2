/**
 * Answers a caller that has closed only its sending side, and still ends the requests of one that
 * has gone. Both send a FIN, and only a write tells them apart: a closed socket answers it with a
 * reset, which fails the next write. So while the answer is silent, the connection is *probed* with
 * bytes that do not change that answer:
 *
 * - Before the head, a probe is the next byte of `HTTP/1.1 `, which the head then omits.
 * - In a chunked body, it is a leading zero of the next chunk's size.
 * - Any other body has no such byte, so its connection is closed after a shorter silence.
 */
import type { Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises'

const IS_DENO = 'Deno' in globalThis
const CUT = Object.assign(new Error('the request was cut'), { code: 'HPE_INVALID_EOF_STATE' })
const HEAD_PROBES = Array.from('HTTP/1.1 ', (character) => Buffer.from(character))
const CHUNK_PROBE = Buffer.from('0')
/** The silence before each probe. Each proxy on the way needs two probes to notice a reset. */
const PAUSES_MS = [1, 10, 30, 100, 250, 500, 2000, 5000, 15_000]
/** After the last probe nothing would show that the caller has gone. */
const SILENCE_MS_MAX = 60_000
/** A caller that has taken this many probes, in about a second, counts as waiting. */
const PROBES_OF_PROOF = 6
/** While bytes are being sent, they are the probes. */
const BUSY_PAUSE_MS = 100

/** Resolves when the caller of a half-closed connection has gone, or has shown that it waits. */
const VERDICTS = new WeakMap<Socket, Promise<void>>()

/** Keeps the server from ending a connection at its FIN. Each one needs `answerHalfClosed`. */
export function allowHalfClosed(server: Server): void {
  Object.assign(server, { httpAllowHalfOpen: true })
}

/** Call it before the server reads the socket. Without `canProbe`, a FIN ends the connection. */
export function answerHalfClosed(socket: Socket, canProbe = true): void {
  if (!canProbe) return void socket.once('end', () => socket.end())
  socket.allowHalfOpen = true
  socket.once('end', () => {
    const { promise, resolve } = Promise.withResolvers<void>()
    VERDICTS.set(socket, promise)
    void probe(socket, resolve).finally(resolve)
  })
}

/** Whether the caller has closed both sides. After a FIN it can take a second to find out. */
export async function hasGone(socket: Socket): Promise<boolean> {
  // A FIN that has arrived with the request, as at a node that was paused, is read only in the next
  // turn's poll phase.
  await nextTurn()
  await nextTurn()
  if (socket.readableEnded) await VERDICTS.get(socket)
  return !socket.writable
}

async function probe(socket: Socket, proved: () => void): Promise<void> {
  let head: EarlyHead | undefined
  let isBusy = false
  for (let count = 0; ;) {
    const { bytesWritten } = socket
    const pauseMs = PAUSES_MS[count] ?? SILENCE_MS_MAX
    await pause(isBusy ? Math.max(pauseMs, BUSY_PAUSE_MS) : pauseMs, null, { ref: false })
    // An upgraded connection has no response, and its protocol decides what a FIN means.
    const response = (socket as { _httpMessage?: Response | null })._httpMessage
    if (!socket.writable || !response) return
    // Deno's parser does not report a request that was cut.
    if (IS_DENO && !response.req.complete) return void socket.emit('error', CUT)
    isBusy = socket.bytesWritten !== bytesWritten || socket.writableLength > 0
    if (isBusy) continue
    if (count === PAUSES_MS.length) return void socket.destroy()
    if (!(response._headerSent ?? response.headersSent)) {
      head ??= new EarlyHead(socket)
      await write(socket, head.next(response))
    } else if (response.chunkedEncoding && response.req.method !== 'HEAD')
      await write(socket, CHUNK_PROBE)
    else if (count >= PROBES_OF_PROOF) return void socket.destroy()
    if (++count === PROBES_OF_PROOF) proved()
  }
}

/** `headersSent` is true from `writeHead` on, although the head leaves only with the body. */
type Response = ServerResponse & { readonly _headerSent?: boolean }

function write(socket: Socket, bytes: Buffer): Promise<void> {
  return new Promise((resolve) =>
    socket.write(bytes, (error) => {
      if (error) socket.destroy()
      resolve()
    }),
  )
}

/** Hands out the first bytes of the next head, and drops them when the server writes that head. */
class EarlyHead {
  #sentBytes = 0

  constructor(socket: Socket) {
    const send = socket._write.bind(socket)
    Object.assign(socket, { _writev: null })
    socket._write = (piece, encoding, done) => {
      if (this.#sentBytes === 0 || HEAD_PROBES.includes(piece)) return send(piece, encoding, done)
      const bytes: Uint8Array = typeof piece === 'string' ? Buffer.from(piece, encoding) : piece
      const dropped = Math.min(this.#sentBytes, bytes.length)
      this.#sentBytes -= dropped
      send(bytes.subarray(dropped), 'buffer' as BufferEncoding, done)
    }
  }

  next(response: ServerResponse): Buffer {
    if (this.#sentBytes === 0 && IS_DENO) endCorked(response)
    return HEAD_PROBES[this.#sentBytes++] as Buffer
  }
}

/** Deno writes a short answer past the socket's stream, unless the socket is corked. */
function endCorked(response: ServerResponse): void {
  const { socket } = response.req
  const end = response.end.bind(response) as (...args: unknown[]) => ServerResponse
  response.end = (...args: unknown[]) => {
    socket.cork()
    end(...args)
    socket.uncork()
    return response
  }
}
