/** Helpers for sockets and other byte streams. */
import { once } from 'node:events'
import type { AddressInfo, Server, Socket } from 'node:net'
import type { Duplex, Readable } from 'node:stream'

/**
 * Listens on a free port of 127.0.0.1, and returns it. A connection that cannot be accepted later
 * does not end the process.
 */
export async function listenOnLoopback(server: Server): Promise<number> {
  await once(server.listen({ host: '127.0.0.1', port: 0, exclusive: true }), 'listening')
  return (server.on('error', () => {}).address() as AddressInfo).port
}

/**
 * Joins two connections until one closes. The bytes from `far` pass through `filter`, if there is
 * one.
 */
export function splice(near: Duplex, far: Duplex, filter?: Duplex): void {
  const close = (): void => {
    for (const stream of [near, far, filter]) stream?.destroy()
  }
  if (near.destroyed || far.destroyed) return close()
  for (const stream of [near, far, filter]) {
    // After a clean end the other side may still have bytes to deliver. Its `finish` then closes
    // all.
    stream?.on('error', close).once('close', () => stream.readableEnded || close())
  }
  near.once('end', () => (far.writableFinished ? close() : far.once('finish', close))).pipe(far)
  const answers = filter === undefined ? far : far.pipe(filter)
  answers
    .once('end', () => (near.writableFinished ? close() : near.once('finish', close)))
    .pipe(near)
}

/**
 * Joins a caller to an HTTP server. The end of the caller's requests is passed on, and the server
 * decides whether that caller still waits. The end of the server's answers closes both.
 */
export function spliceHttp(caller: Duplex, server: Duplex): void {
  const close = (): void => {
    caller.destroy()
    server.destroy()
  }
  if (caller.destroyed || server.destroyed) return close()
  caller.allowHalfOpen = true
  caller.on('error', close).once('close', close).once('finish', close).pipe(server)
  // After a clean end the caller may still have bytes to take. Its `finish` then closes both.
  server.on('error', close).once('close', () => server.readableEnded || close())
  server.pipe(caller)
}

/**
 * Destroys a connection. One whose answer is incomplete is reset if it can be, because after an
 * orderly close the answer might look complete.
 */
export function cutOff(stream: Duplex & Partial<Pick<Socket, 'resetAndDestroy'>>): void {
  // A TLS socket throws at a reset. Its peer notices the cut by the missing last message of TLS.
  if (!stream.destroyed && !stream.writableEnded && !('encrypted' in stream))
    stream.resetAndDestroy?.()
  stream.destroy()
}

/**
 * Like `splice`, but each direction ends by itself, so a caller that has ended its request still
 * gets the answer. Both connections must allow that (`allowHalfOpen`).
 */
export function spliceHalfOpen(near: Duplex, far: Duplex, filter?: Duplex): void {
  const all = filter === undefined ? [near, far] : [near, far, filter]
  const close = (): void => {
    cutOff(near)
    for (const stream of all) stream.destroy()
  }
  if (near.destroyed || far.destroyed) return close()
  for (const stream of all) {
    const isDone = (): boolean => stream.readableEnded && stream.writableEnded
    stream.on('error', close).once('close', () => isDone() || close())
  }
  near.pipe(far)
  ;(filter === undefined ? far : far.pipe(filter)).pipe(near)
}

/**
 * Takes the first bytes of a stream, and leaves the rest in it. Rejects if the stream closes first.
 */
export function takeHead(stream: Readable, sizeBytes: number): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const take = (): void => {
      const head: Buffer | null = stream.read(sizeBytes)
      if (head === null) return
      stream.off('readable', take)
      resolve(head)
    }
    stream.on('readable', take).once('close', () => reject(new Error('the stream has closed')))
  })
}

/**
 * Takes the head of an HTTP message, in Latin-1 and with its empty line. `rest` holds the bytes
 * that were read beyond it. Rejects if the stream ends first, or has sent more than `bytesMax`.
 */
export function takeHttpHead(
  stream: Readable,
  bytesMax: number,
): Promise<{ readonly head: string; readonly rest: Buffer }> {
  return new Promise((resolve, reject) => {
    let bytes = Buffer.alloc(0)
    const fail = (): void => reject(new Error('the stream has no complete HTTP head'))
    const take = (piece: Buffer): void => {
      bytes = Buffer.concat([bytes, piece])
      const at = bytes.indexOf('\r\n\r\n')
      if (at === -1 && bytes.length <= bytesMax) return
      stream.off('data', take).pause()
      if (at === -1) fail()
      else resolve({ head: bytes.toString('latin1', 0, at + 4), rest: bytes.subarray(at + 4) })
    }
    stream.on('data', take).once('end', fail).once('close', fail)
  })
}
