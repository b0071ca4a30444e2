/**
 * Runs inside workerd before the function's code, and sends its `fetch`, `connect` and `WebSocket`
 * for *allowed addresses*, those on its own machine that it may reach, to the workerd services that
 * lead there (config/allowed.ts). It enforces nothing: the configuration does.
 */
import sockets from 'cloudflare-internal:sockets'
import { rerouteSockets } from './allowed-socket.ts'

type Service = typeof sockets & { readonly fetch: typeof fetch }

export default function reroute(services: Readonly<Record<string, Service>>): object {
  const find = (kind: 'http' | 'tcp', address: string): Service | undefined =>
    services[`${kind} ${address}`] ??
    services[`${kind} ${address.replace(/^localhost:/, '127.0.0.1:')}`] ??
    services[`${kind} ${address.replace(/^127\.0\.0\.1:/, 'localhost:')}`]
  const outside = { fetch: fetch.bind(globalThis), connect: sockets.connect.bind(sockets) }
  const serviceOf = (url: string): Service | undefined => {
    const [, host, port = ':80'] = /^http:\/\/([^/?#]+?)(:\d+)?(?:[/?#]|$)/.exec(url) ?? []
    return find('http', host + port)
  }
  globalThis.fetch = (input, init) =>
    (serviceOf(input instanceof Request ? input.url : `${input}`) ?? outside).fetch(input, init)
  rerouteSockets(serviceOf)
  sockets.connect = (to, options) =>
    (find('tcp', typeof to === 'string' ? to : `${to?.hostname}:${to?.port}`) ?? outside).connect(
      to,
      options,
    )
  return {}
}
