/** Lets `fetch`, and with it `http.request`, reach the program's own servers and files. */
import fs from 'node:fs'
import type { Runtime } from '../../server-program.ts'
import type { Handler, Listeners } from './listeners.ts'

const OWN_PORT = /^http:\/\/(?:localhost|127\.0\.0\.1|0\.0\.0\.0|\[::1?\])(?::(\d+))?(?:[/?#]|$)/
const REDIRECTS = [301, 302, 303, 307, 308]
const REDIRECTS_MAX = 20

let outside: typeof fetch

export function completeFetch(runtime: Runtime, listeners: Listeners): void {
  outside ??= fetch.bind(globalThis)

  async function send(input: RequestInfo | URL, init?: RequestInit, hops = 0): Promise<Response> {
    const url = input instanceof Request ? input.url : `${input}`
    if (runtime !== 'Node' && url.startsWith('file:'))
      return new Response(fs.readFileSync(new URL(url)))
    const own = OWN_PORT.exec(url)
    const handler = own && listeners.on(Number(own[1] ?? 80))
    if (!handler) return outside(input, init)
    const request = new Request(input, init)
    // The operator may have allowed a real service with the same port, which then comes first.
    return outside(request.clone()).catch((error) => {
      if (!/not allowed/.test(error.message)) throw error
      return askItself(handler, request, hops)
    })
  }

  async function askItself(handler: Handler, request: Request, hops: number): Promise<Response> {
    const { host, origin } = new URL(request.url)
    const asked = request.clone()
    asked.headers.set('host', host)
    // Nothing on this way would decompress the answer.
    asked.headers.delete('accept-encoding')
    const response = await handler(asked)
    const location = REDIRECTS.includes(response.status) && response.headers.get('location')
    if (!location || request.redirect === 'manual') return response
    if (request.redirect === 'error' || hops === REDIRECTS_MAX)
      throw new TypeError(
        `fetch failed: no further redirect is allowed, but got one to ${location}`,
      )
    const next = new URL(location, request.url)
    const { method, body, headers, signal } = request
    const kept = { signal, ...(next.origin === origin && { headers }) }
    return send(next, response.status < 307 ? kept : { ...kept, method, body }, hops + 1)
  }

  // None of the three runtimes has a cache, and workerd refuses these modes.
  globalThis.fetch = (input, init) => {
    if (!/^(default|force-cache|reload)$/.test(`${init?.cache}`)) return send(input, init)
    const { cache: _, ...rest } = init as RequestInit
    return send(input, rest)
  }
}
