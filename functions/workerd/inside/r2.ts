/**
 * Runs inside workerd as its R2 service. An R2 key is stored behind a prefix, and both together
 * must fit into an S3 key. The bundled service would report a key that is too long as an internal
 * error, so this wrapper gives a clear one.
 */
import bundled, { type Context, type Env } from 'workerd-r2'

/** This is R2's code for an invalid object name. */
const INVALID_NAME = 10020
const BLOBS_URL = 'http://blobs/'

export default {
  async fetch(
    request: Request,
    env: Env & { readonly PATH_BYTES_MAX: number },
    context: Context,
  ): Promise<Response> {
    let message = ''
    const fetch: Env['BLOBS']['fetch'] = async (url, init) => {
      // The path is BUCKET/KEY.
      const path = decodeURIComponent(url.slice(BLOBS_URL.length).replace(/\?.*/, ''))
      const { length } = new TextEncoder().encode(path)
      if (length <= env.PATH_BYTES_MAX) return env.BLOBS.fetch(url, init)
      if (init.method === 'DELETE') return new Response()
      if (init.method === 'GET' || init.method === 'HEAD')
        return new Response(null, { status: 404 })
      // Unless the body is read, the caller only learns that its write was cut off.
      await new Response(init.body).body?.pipeTo(new WritableStream())
      const start = path.indexOf('/') + 1
      message = `A key in this bucket must have at most ${env.PATH_BYTES_MAX - start} bytes, but has ${length - start}.`
      return Response.json({ code: 'InvalidObjectName' }, { status: 400 })
    }
    const answer = await bundled.fetch(request, { BLOBS: { fetch } }, context)
    if (message === '') return answer
    const error = JSON.stringify({ version: 1, v4code: INVALID_NAME, message })
    return new Response(null, { status: 400, headers: { 'CF-R2-Error': error } })
  },
}
