/**
 * Enforces ../outbound.ts in a function's process. The runtimes' permissions cannot: Node's
 * `--allow-net` is all or nothing, and Deno's `--deny-net` has no exceptions for single ports. The
 * check is made on the address that is dialled, so it also holds after a redirect, and whatever a
 * name resolves to. Like file-guards.ts, it stops mistakes and hostile input, but not hostile code.
 */
import dgram from 'node:dgram'
import { lookup } from 'node:dns'
import { isIP, type LookupFunction, Socket } from 'node:net'
import { onCluster, plain } from '../../base/pure/advice.ts'
import type { StartMessage } from '../messages.ts'
import { reachOf } from '../outbound.ts'
import { guardDeno } from './deno-outbound.ts'
import { warnOnce } from './warn-once.ts'

/** Returns the error with which a connection to this IP address fails, or null if it is allowed. */
type Judge = (address: string, port: number) => Error | null

interface Target {
  readonly path?: string
  readonly host?: string
  readonly port?: number | string
  readonly lookup?: LookupFunction
}

let isUnguarded = false

/**
 * Exempts the connection that a WebSocket class opens in its constructor. It is for the client in
 * `env.kv`, which must reach the node that the function's own code must not.
 */
export function unguarded<Class extends new (...args: never[]) => object>(WebSocket: Class): Class {
  return new Proxy(WebSocket, {
    construct(target, args) {
      isUnguarded = true
      try {
        return Reflect.construct(target, args)
      } finally {
        isUnguarded = false
      }
    },
  })
}

export async function guardOutbound({ name, outbound }: StartMessage): Promise<void> {
  const mayReach = reachOf(outbound)
  const judge: Judge = (address, port) => {
    if (mayReach(address, port)) return null
    const to = `${address.includes(':') ? `[${address}]` : address}:${port}`
    return denial(
      `a function may not connect to its own machine or to a metadata service, but ${to} is one. To allow it: ${plain(onCluster(`functions allow ${name} ${to}`))}`,
    )
  }
  const { connect } = Socket.prototype
  Socket.prototype.connect = function (this: Socket, ...args: unknown[]): Socket {
    if (isUnguarded) return Reflect.apply(connect, this, args)
    // `net.connect` passes its arguments on as one array.
    const given = args.flat()
    const target = targetOf(given)
    if (target.path)
      return refuseConnection(this, denial('a function may not connect to a Unix socket'))
    const { host = '' } = target
    const port = Number(target.port)
    const error = isIP(host) === 0 ? null : judge(host, port)
    if (error !== null) return refuseConnection(this, error)
    const options = { ...target, lookup: judged(target.lookup ?? lookup, port, judge) }
    return Reflect.apply(connect, this, [options, given.find((one) => typeof one === 'function')])
  }
  const refuseUdp = (): never => {
    throw denial('a function may not use UDP')
  }
  Object.assign(dgram.Socket.prototype, { send: refuseUdp, connect: refuseUdp })
  if ('Deno' in globalThis) await guardDeno((host, port) => resolved(host, port, judge))
}

/** Lets a socket fail as if the other end had refused it, so that writes wait for the error. */
export function refuseConnection(socket: Socket, error: Error): Socket {
  process.nextTick(() => socket.destroy(error))
  return Object.assign(socket, { connecting: true })
}

function denial(message: string): Error {
  warnOnce(message)
  return Object.assign(new Error(message), { code: 'ERR_ACCESS_DENIED' })
}

/** Reads the arguments of `connect` as Node does: a string that is no port is a path. */
function targetOf([first, second]: readonly unknown[]): Target {
  if (typeof first === 'object' && first !== null) return first
  if (typeof first === 'string' && !(Number(first) >= 0)) return { path: first }
  return { port: first as number, ...(typeof second === 'string' && { host: second }) }
}

/** Returns a lookup that drops the denied addresses, and fails if none is left. */
function judged(resolve: LookupFunction, port: number, judge: Judge): LookupFunction {
  return (host, options, done) =>
    resolve(host, options, (failure, found, family) => {
      if (failure) return done(failure, found, family)
      if (typeof found === 'string') return done(judge(found, port), found, family)
      const errors = found.map(({ address }) => judge(address, port))
      const left = found.filter((_, at) => errors[at] === null)
      done(left.length === 0 ? (errors[0] ?? null) : null, left)
    })
}

function resolved(host: string, port: number, judge: Judge): Promise<string> {
  return new Promise((resolve, reject) =>
    judged(lookup, port, judge)(host, { all: true, order: 'ipv4first' }, (error, found) =>
      error ? reject(error) : resolve((found[0] as { address: string }).address),
    ),
  )
}
