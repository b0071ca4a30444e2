/**
 * Keeps one caller from using up all connections of a port for apps. The process's file descriptors
 * are shared fairly between client addresses, and a request's body must make progress.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { Shares } from '../../base/pure/shares.ts'
import { callerOf, peerOf, type Trust, VISITORS } from './caller.ts'

export interface AdmissionParts {
  readonly descriptorsMax: () => number
  /** Whether an open request takes a second descriptor, towards the function's process. */
  readonly forwards: boolean
  readonly isProxy: Trust['isProxy']
  /**
   * Called when a connection is closed for lack of descriptors, with the address that has the most.
   */
  readonly crowded: (origin: string) => void
}

interface Upload {
  readonly incoming: IncomingMessage
  readonly outgoing: ServerResponse
  bytes: number
  quietMs: number
}

/**
 * Idle time is counted in sweeps and not by a clock, so that suspending the machine does not time
 * uploads out.
 */
const SWEEP_MS = 5000
const QUIET_MS_MAX = 60_000
/** Each upload holds memory in the function's process, which is ended if it takes too much. */
const UPLOADS_MAX = 4096
const RESERVED_DESCRIPTORS_MAX = 1024
const STALLED = `HTTP/1.1 408 Request Timeout\r\nconnection: close\r\n\r\nthe body has made no progress for ${QUIET_MS_MAX / 1000} s\n`
const FULL =
  'HTTP/1.1 503 Service Unavailable\r\nconnection: close\r\n\r\nthis machine has no room for another connection from your address\n'

export class Admission {
  readonly #parts: AdmissionParts
  readonly #connections = new Shares<Socket>()
  readonly #busy = new Set<Socket>()
  readonly #uploads = new Map<Socket, Upload>()
  readonly #uploaders = new Shares<Socket>()

  constructor(parts: AdmissionParts) {
    this.#parts = parts
    setInterval(() => this.sweep(), SWEEP_MS).unref()
  }

  accept(socket: Socket): void {
    this.#connections.set(socket, VISITORS.get(socket)?.address ?? socket.remoteAddress ?? '')
    socket.once('close', () => this.forget(socket))
    this.#makeRoom(socket)
  }

  /** Returns false if the request was refused. An upgrade has no `outgoing`. */
  begin(incoming: IncomingMessage, outgoing?: ServerResponse): boolean {
    const { socket, headers } = incoming
    if (socket.destroyed) return false
    const hasBody = 'content-length' in headers || 'transfer-encoding' in headers
    if (hasBody || 'x-forwarded-for' in headers) {
      // A proxy's connection is attributed to the address of its latest caller.
      const { address } = callerOf(peerOf(incoming), headers, this.#parts.isProxy)
      this.#connections.set(socket, address)
      if (hasBody && outgoing !== undefined) this.#addUpload(incoming, outgoing, address)
    }
    if (!socket.destroyed) this.#busy.add(socket)
    this.#makeRoom(socket)
    return !socket.destroyed
  }

  /** Call it when the connection has no open request any more. */
  rest(socket: Socket): void {
    this.#busy.delete(socket)
    this.#endUpload(socket)
  }

  forget(socket: Socket): void {
    this.rest(socket)
    this.#connections.delete(socket)
  }

  sweep(): void {
    for (const [socket, upload] of this.#uploads) {
      const { incoming, outgoing } = upload
      const bytes = socket.bytesRead + socket.bytesWritten
      // The caller cannot send while the function leaves a full buffer unread.
      const isHeldUp = incoming.readableLength >= incoming.readableHighWaterMark
      upload.quietMs = isHeldUp || bytes !== upload.bytes ? 0 : upload.quietMs + SWEEP_MS
      upload.bytes = bytes
      if (incoming.complete) this.#endUpload(socket)
      else if (upload.quietMs >= QUIET_MS_MAX)
        this.#close(socket, outgoing.headersSent ? '' : STALLED)
    }
  }

  #addUpload(incoming: IncomingMessage, outgoing: ServerResponse, address: string): void {
    const { socket } = incoming
    const added = { incoming, outgoing, bytes: 0, quietMs: 0 }
    this.#uploads.set(socket, added)
    // On Bun `bytesRead` does not advance, so progress is detected as the pieces arrive.
    if ('Bun' in globalThis) {
      const push = incoming.push.bind(incoming)
      incoming.push = (piece) => {
        added.quietMs = 0
        return push(piece)
      }
    }
    this.#uploaders.set(socket, address)
    if (this.#uploads.size <= UPLOADS_MAX) return
    for (const [other, upload] of this.#uploads)
      if (upload.incoming.complete) this.#endUpload(other)
    if (this.#uploads.size > UPLOADS_MAX) this.#evict(this.#uploaders, socket)
  }

  #endUpload(socket: Socket): void {
    if (this.#uploads.delete(socket)) this.#uploaders.delete(socket)
  }

  #makeRoom(socket: Socket): void {
    const limit = this.#parts.descriptorsMax()
    const used = this.#connections.size + (this.#parts.forwards ? this.#busy.size : 0)
    if (used > limit - Math.min(RESERVED_DESCRIPTORS_MAX, limit / 4))
      this.#evict(this.#connections, socket)
  }

  #evict(shares: Shares<Socket>, added: Socket): void {
    this.#parts.crowded(shares.largest)
    const evicted = shares.evictFor(added)
    this.#close(evicted, evicted === added ? FULL : '')
  }

  /**
   * Closes the socket at once to free its descriptor, so a caller that is still sending may miss
   * the answer.
   */
  #close(socket: Socket, answer: string): void {
    this.forget(socket)
    if (answer !== '' && socket.writable) socket.write(answer)
    socket.destroy()
  }
}
