/**
 * Extends outbound-guard.ts to Deno's native calls, which bypass `node:net`. Its `fetch` and
 * `WebSocket` have no hook for the address that they dial, so they go through a SOCKS5 proxy (RFC
 * 1928 and 1929) in this process, which dials with a guarded socket.
 */
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { listenOnLoopback, splice, takeHead } from '../../base/streams.ts'
import { fetchWith } from './fetch.ts'

interface Address {
  readonly hostname?: string
  readonly port: number
}

declare const Deno: {
  createHttpClient(options: object): object
  connect(to: Address): Promise<object>
  connectTls(to: Address): Promise<object>
  startTls(connection: object, options: object): Promise<object>
}

const WITH_PASSWORD = Uint8Array.of(5, 2)
const SIGNED_IN = Uint8Array.of(1, 0)
const CONNECTED = Uint8Array.of(5, 0, 0, 1, 0, 0, 0, 0, 0, 0)
const REFUSED = Uint8Array.of(5, 5, 0, 1, 0, 0, 0, 0, 0, 0)
const IPV4 = 1
const IPV6 = 4

/** `resolve` returns an address of the host that the function may reach, or rejects. */
export async function guardDeno(
  resolve: (host: string, port: number) => Promise<string>,
): Promise<void> {
  // The password keeps other programs of this machine from connecting as the function.
  const password = randomUUID()
  const proxy = createServer({ noDelay: true }, (socket) => {
    serve(
      socket.on('error', () => {}),
      password,
    ).catch(() => socket.end(REFUSED))
  })
  const url = `socks5h://127.0.0.1:${await listenOnLoopback(proxy)}`
  const client = Deno.createHttpClient({
    proxy: { transport: 'socks5', url, basicAuth: { username: 'function', password } },
  })
  const { fetch, WebSocket } = globalThis
  fetchWith((to, init) => fetch(to, { ...init, client } as RequestInit))
  globalThis.WebSocket = new Proxy(WebSocket, {
    construct(target, [to, given], made) {
      const options =
        typeof given === 'object' && !Array.isArray(given) ? given : { protocols: given }
      return Reflect.construct(target, [to, { ...options, client }], made)
    },
  })
  Reflect.deleteProperty(globalThis, 'EventSource')
  const dial = Deno.connect
  Deno.connect = async ({ hostname = '127.0.0.1', port }) =>
    dial({ hostname: await resolve(hostname, port), port })
  Deno.connectTls = async (to) => Deno.startTls(await Deno.connect(to), to)
}

async function serve(socket: Socket, password: string): Promise<void> {
  // Each `takeHead` leaves a listener, and the handshake has a dozen fields.
  socket.setMaxListeners(0)
  const counted = async (): Promise<Buffer> =>
    takeHead(socket, (await takeHead(socket, 1)).readUInt8())
  // The greeting has the version and the methods.
  await takeHead(socket, 1).then(counted)
  socket.write(WITH_PASSWORD)
  // The sign-in has its version, the user and the password.
  await takeHead(socket, 1).then(counted)
  if (`${await counted()}` !== password) return void socket.destroy()
  socket.write(SIGNED_IN)
  const kind = (await takeHead(socket, 4)).readUInt8(3)
  let host: string
  if (kind === IPV4) host = (await takeHead(socket, 4)).join('.')
  else if (kind === IPV6)
    host = (await takeHead(socket, 16)).toString('hex').replace(/.{4}(?!$)/g, '$&:')
  else host = `${await counted()}`.replace(/^\[|\]$/g, '')
  const port = (await takeHead(socket, 2)).readUInt16BE()
  const far = connect({ host, port, noDelay: true })
  await once(far, 'connect')
  socket.write(CONNECTED)
  splice(socket, far)
}
