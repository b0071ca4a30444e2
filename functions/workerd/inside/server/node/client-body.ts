/**
 * Streams the body of an `http.request` while the program writes it. workerd would collect the
 * whole body, and call `fetch` in a listener of `finish`. That remains so for a request that is
 * ended in the same turn of the event loop in which it begins.
 */
import type { ClientRequest, IncomingMessage } from 'node:http'
import { type Call, wrap } from '../patch.ts'

declare const FixedLengthStream: new (bytes: number) => TransformStream
declare const IdentityTransformStream: new () => TransformStream

const PENDING_BYTES_MAX = 64 * 1024

export function streamBody(request: ClientRequest): void {
  if (['GET', 'HEAD'].includes(request.method)) return
  const [send] = request.listeners('finish') as [Call]
  let hasBegun = false
  let push: Push | undefined
  const begin = (): void => {
    if (hasBegun) return
    hasBegun = true
    setTimeout(() => {
      if (!request.writableEnded && !request.destroyed) push = sendEarly(request, send)
    })
  }
  wrap(request, 'flushHeaders', (call) => {
    begin()
    return call()
  })
  // `end` passes its chunk to `_write`.
  for (const name of ['write', '_write']) {
    wrap(request, name, (call, args) => {
      const [chunk, encoding] = args
      if (name === 'write') begin()
      const isValid = typeof chunk === 'string' || chunk instanceof Uint8Array
      const isOver = request.destroyed || (name === 'write' && request.writableEnded)
      if (push === undefined || !isValid || isOver) return call(...args)
      const bytes =
        typeof chunk === 'string'
          ? Buffer.from(chunk, typeof encoding === 'string' ? (encoding as BufferEncoding) : 'utf8')
          : new Uint8Array(chunk)
      return push(bytes, args.find((one) => typeof one === 'function') as Call | undefined)
    })
  }
}

/** Returns false if the caller should wait for `drain`. */
type Push = (bytes: Uint8Array, done?: Call) => boolean

function sendEarly(request: ClientRequest, send: Call): Push {
  const length = Number(request.getHeader('content-length'))
  const { readable, writable } =
    length >= 0 ? new FixedLengthStream(length) : new IdentityTransformStream()
  const writer = writable.getWriter()
  let collected: Blob | undefined
  const { fetch } = globalThis
  globalThis.fetch = (url, init) => {
    collected = (init?.body ?? undefined) as Blob | undefined
    return fetch(url, { ...init, body: readable })
  }
  try {
    send()
  } finally {
    globalThis.fetch = fetch
  }
  let queue: Promise<unknown> = Promise.resolve()
  // A failed connection is reported by `fetch`.
  const enqueue = (step: () => Promise<void>): Promise<unknown> => {
    queue = queue.then(step).catch(() => {})
    return queue
  }
  void enqueue(async () => collected && writer.write(await collected.bytes()))
  request.off('finish', send).once('finish', () => enqueue(() => writer.close()))
  request.prependListener('response', (response) => closeAfterBody(request, response))
  request.once('close', () => {
    if (!request.writableFinished) writer.abort().catch(() => {})
  })
  let pendingBytes = 0
  let needsDrain = false
  return (bytes, done) => {
    const { length } = bytes
    pendingBytes += length
    void enqueue(() => writer.write(bytes)).then(() => {
      pendingBytes -= length
      done?.()
      if (pendingBytes > 0 || !needsDrain) return
      needsDrain = false
      request.emit('drain')
    })
    needsDrain ||= pendingBytes >= PENDING_BYTES_MAX
    return !needsDrain
  }
}

/** workerd closes a request with its response, but a server may answer first and read on. */
function closeAfterBody(request: ClientRequest, response: IncomingMessage): void {
  const [close] = response.listeners('close') as [Call]
  response.off('close', close).once('close', () => {
    if (request.writableFinished || !response.complete) close()
    else request.once('finish', close)
  })
}
