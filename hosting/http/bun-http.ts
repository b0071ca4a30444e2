/** Makes Bun's HTTP server and sockets behave like Node's. */
import { writeSync } from 'node:fs'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'

/**
 * How long a silent upload delays the end of an answer. A caller that has seen the answer may stop
 * its upload, and wait for the answer's end.
 */
const QUIET_MS = 2000
const RETRY_MS_MAX = 50

/**
 * On a socket that it has not accepted itself, Bun writes a response head as UTF-8, although each
 * character stands for one byte. So heads are converted to Latin-1. Bodies are not affected,
 * because Bun writes them as buffers.
 */
export function writeHeadsAsBytes(socket: Socket): void {
  const write = socket.write.bind(socket) as (...args: unknown[]) => boolean
  socket.write = (piece: unknown, ...rest: unknown[]) => {
    const isHead =
      typeof piece === 'string' && piece.startsWith('HTTP/1.') && piece.endsWith('\r\n\r\n')
    return write(isHead ? Buffer.from(piece, 'latin1') : piece, ...rest)
  }
}

/**
 * Delays the end of an early answer until the upload is over. Bun cannot half-close its own
 * sockets, so with `Connection: close` the end would reset a caller that is still sending. The
 * answer's body is sent at once.
 */
export function endAfterUpload(
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  limitMs: number,
): void {
  const {
    connection = '',
    'content-length': length,
    'transfer-encoding': coding,
  } = incoming.headers
  const closes = incoming.httpVersion === '1.0' || /\bclose\b/i.test(connection)
  if (!closes || !(coding || Number(length) > 0)) return
  const end = outgoing.end.bind(outgoing)
  outgoing.end = (body?: unknown) => {
    if (incoming.complete) return end(body)
    if (body) outgoing.write(body)
    else outgoing.flushHeaders()
    const finish = (): void => {
      clearTimeout(quiet)
      clearTimeout(late)
      incoming.off('data', heard).off('end', finish)
      end()
    }
    const quiet = setTimeout(finish, QUIET_MS)
    const late = setTimeout(finish, limitMs)
    const heard = (): void => void quiet.refresh()
    incoming.unpipe().on('data', heard).on('end', finish).resume()
    return outgoing
  }
}

/**
 * When a write that Bun has buffered fails, Bun closes the socket and drops what it has not read.
 * So this `_write` goes straight to the descriptor, and tries again while that is full.
 */
export function writeUnbuffered(
  this: Socket,
  piece: string | Buffer,
  encoding: BufferEncoding,
  done: (error?: Error) => void,
): void {
  let rest = typeof piece === 'string' ? Buffer.from(piece, encoding) : piece
  let waitMs = 0
  const attempt = (): void => {
    try {
      while (rest.length > 0 && !this.destroyed) {
        rest = rest.subarray(writeSync(Reflect.get(this, '_handle').fd, rest))
        waitMs = 0
      }
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') return done(error as Error)
      return void setTimeout(attempt, Math.min(++waitMs, RETRY_MS_MAX))
    }
    done()
  }
  if (this.connecting) this.once('connect', attempt)
  else attempt()
}
