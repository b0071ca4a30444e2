/**
 * Streams a request's body to a function. The stream of @hono/node-server is not used: cancelling
 * it closes the connection and loses the response.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { finished } from 'node:stream'
import { bodyBytes, streamLengths } from './body.ts'

const QUEUE = new ByteLengthQueuingStrategy({ highWaterMark: 128 * 1024 })

/**
 * Returns the request body as a stream. Once the response is sent, a body that is not being read is
 * discarded, so that the connection can take the next request.
 */
export function uploadOf(incoming: IncomingMessage, outgoing: ServerResponse): ReadableStream {
  let output: ReadableStreamDefaultController<Uint8Array>
  const take = (chunk: Buffer): void => {
    output.enqueue(bodyBytes(chunk))
    if ((output.desiredSize as number) > 0) return
    incoming.pause()
    if (outgoing.writableFinished) giveUp()
  }
  const ignoreEnd = finished(incoming, (error) => (error ? output.error(error) : output.close()))
  const discard = (): void => {
    ignoreEnd()
    incoming.off('data', take).resume()
  }
  const giveUp = (): void => {
    if (incoming.complete || !incoming.isPaused()) return
    discard()
    output.error(new TypeError("Can't read from request stream after response has been sent."))
  }
  const source: UnderlyingDefaultSource<Uint8Array> = {
    start(given) {
      output = given
    },
    pull: () => void incoming.resume(),
    cancel: discard,
  }
  const stream = new ReadableStream(source, QUEUE)
  incoming.on('data', take)
  outgoing.once('finish', giveUp)
  const { 'content-length': length = 0, 'transfer-encoding': chunked } = incoming.headers
  if (chunked === undefined) streamLengths.set(stream, Number(length))
  return stream
}
