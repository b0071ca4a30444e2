/**
 * Blocks the network for a function in a drill (a test restore of a backup), because it has the
 * real secrets of outside services. Like file-guards.ts, it patches the built-in modules, and stops
 * mistakes and not hostile code.
 */
import dgram from 'node:dgram'
import { syncBuiltinESMExports } from 'node:module'
import net, { Socket } from 'node:net'
import tls from 'node:tls'
import { fetchWith } from './fetch.ts'
import { refuseConnection } from './outbound-guard.ts'

const REASON = 'a function in a drill has no network'

function denial(): Error {
  return Object.assign(new Error(REASON), { code: 'ERR_ACCESS_DENIED' })
}

function deny(): never {
  throw denial()
}

/** Only the cluster's nodes at `urls` stay in reach. */
export function guardNetwork(urls: readonly string[]): void {
  const addressOf = (given: string): string => {
    const { hostname, port, protocol } = new URL(given)
    return `${hostname.replace(/^\[|\]$/g, '')} ${port || (protocol.endsWith('s:') ? 443 : 80)}`
  }
  const nodes = new Set(urls.map(addressOf))
  const isNode = (args: readonly unknown[]): boolean => {
    // `net.connect` passes its arguments on as one array.
    const [first, second] = args.flat()
    const { host, port, path } = (
      typeof first === 'object' ? { ...first } : { port: first, host: second }
    ) as Record<string, unknown>
    return !path && nodes.has(`${host} ${port}`)
  }
  const { connect } = Socket.prototype
  Socket.prototype.connect = function (this: Socket, ...args: unknown[]): Socket {
    return isNode(args) ? Reflect.apply(connect, this, args) : refuseConnection(this, denial())
  }
  fetchWith(() => Promise.reject(denial()))
  Object.assign(dgram.Socket.prototype, { send: deny, connect: deny })
  if ('Deno' in globalThis || 'Bun' in globalThis)
    guardNative(isNode, (url) => nodes.has(addressOf(url)))
  syncBuiltinESMExports()
}

/** On Deno and Bun, these do not go through the sockets of `node:net`. */
function guardNative(
  isNode: (args: readonly unknown[]) => boolean,
  isNodeUrl: (url: string) => boolean,
): void {
  const guard = (owner: object, name: string, isAllowed: (args: unknown[]) => boolean): void => {
    const original: unknown = Reflect.get(owner, name)
    if (typeof original !== 'function') return
    const guarded = new Proxy(original, {
      apply: (target, self, args) => (isAllowed(args) ? Reflect.apply(target, self, args) : deny()),
      construct: (target, args, made) =>
        isAllowed(args) ? Reflect.construct(target, args, made) : deny(),
    })
    Reflect.set(owner, name, guarded)
  }
  guard(globalThis, 'WebSocket', ([url]) => isNodeUrl(`${url}`))
  for (const name of ['fetch', 'EventSource']) guard(globalThis, name, () => false)
  for (const module of [net, tls]) guard(module, 'connect', isNode)
  const runtime: object = Reflect.get(globalThis, 'Deno') ?? Reflect.get(globalThis, 'Bun')
  for (const name of ['connect', 'connectTls'])
    guard(runtime, name, ([to]) => isNode([{ ...Object(to), host: Object(to).hostname }]))
}
