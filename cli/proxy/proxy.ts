/** `raft-p2p proxy`: serves the cluster's ports on this machine's loopback address. */

import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { loadNativeCode } from '../../base/native-code.ts'
import { advice, onMachine, plain } from '../../base/pure/advice.ts'
import { spliceHttp } from '../../base/streams.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { findCluster, type Target } from '../../client/locate/find-cluster.ts'
import { PROXY_PORTS, PROXY_SERVICES, type ProxyService } from '../../protocol/proxy.ts'
import { roamingTokenOf } from '../../protocol/secure/roaming-token.ts'
import {
  CommandError,
  EXIT,
  type Invocation,
  type Run,
  report,
  textFlag,
  UsageError,
  withClusterFlags,
} from '../command.ts'
import { timeoutOf } from '../connect/with-client.ts'
import { onEndingSignal } from '../signals.ts'
import type { NodePool } from './node-pool.ts'
import { type Ports, recordProxy } from './running-proxy.ts'

const MAKE_A_TOKEN = advice`An administrator makes a roaming token with \`${onMachine('a member', 'user add NAME --roaming')}\`, or for an existing user with \`${onMachine('a member', 'user token NAME --roaming')}\``
const HINTS = {
  unauthorised: MAKE_A_TOKEN,
  unreachable: null,
}
const POLL_MS = 100
/**
 * A starting proxy gives up when all reachable nodes have refused it for this long. It does not
 * give up at once, because a node may only be behind.
 */
const REFUSED_MS_MAX = 3000
const LINGER_MS = 2000

export const proxy: Run = async (invocation) => {
  const wanted = Object.fromEntries(PROXY_SERVICES.flatMap((one) => portOf(invocation, one)))
  const target = await findCluster(invocation)
  return runProxy(invocation, target, wanted, async (ports) => {
    await recordProxy(invocation.io, target, ports)
    const { api, s3, apps } = ports
    const urlOf = (port?: number): string | null => (port ? `http://127.0.0.1:${port}` : null)
    const lines = [
      api && `HTTP, etcd and dashboard  ${urlOf(api)}`,
      s3 && `S3                        ${urlOf(s3)}`,
      apps && `apps                      http://NAME.localhost:${apps}`,
    ]
    const value = { api: urlOf(api), s3: urlOf(s3), apps: urlOf(apps) }
    report(
      invocation,
      value,
      lines.filter((one) => typeof one === 'string'),
    )
  })
}

/** Serves until a signal comes. `ready` gets the bound ports once a node is reached. */
export async function runProxy(
  invocation: Invocation,
  target: Target,
  wanted: Ports,
  ready: (ports: Ports) => unknown,
): Promise<number> {
  const pool = await poolOf(target)
  const stop = new AbortController()
  const running = pool.run().catch((error) => stop.abort(error))
  try {
    const ports: Ports = {}
    for (const service of PROXY_SERVICES) {
      const port = wanted[service]
      if (port !== undefined)
        ports[service] = await listen(
          service,
          port,
          stop.signal,
          (socket) => void serve(pool, service, socket, ports),
        )
    }
    onEndingSignal(() => stop.abort(null))
    await follow(invocation, pool, stop.signal, () => ready(ports))
    if (stop.signal.reason !== null) throw stop.signal.reason
    return EXIT.ok
  } finally {
    stop.abort()
    pool.close()
    await Promise.race([running, pause(LINGER_MS, null, { ref: false })])
  }
}

async function poolOf(target: Target): Promise<NodePool> {
  const user = roamingTokenOf(target.token)
  const capability = user?.capability ?? (await target.proof())
  if (capability === null)
    throw new UsageError('the proxy needs a roaming token, but has none', MAKE_A_TOKEN)
  await loadNativeCode()
  const { NodePool } = await import('./node-pool.ts')
  return new NodePool(target, { capability, role: 'read', ...(user && { user }) })
}

/**
 * Prints which node is in use, whenever that changes. It throws only if no node admits the proxy at
 * the start. A later refusal is tolerated, because it may come from a restarted node that has not
 * replayed its log yet.
 */
async function follow(
  invocation: Invocation,
  pool: NodePool,
  signal: AbortSignal,
  reached: () => unknown,
): Promise<void> {
  const endMs = performance.now() + timeoutOf(invocation)
  let said = ''
  let admittedMs = performance.now()
  for (; !signal.aborted; await pause(POLL_MS)) {
    const node = pool.links[0]?.node
    const nowMs = performance.now()
    if (node || !pool.failure?.refusal) admittedMs = nowMs
    if (said === '' && !node) {
      const isLate = nowMs >= endMs && !pool.needsMoreTime
      if (!isLate && nowMs - admittedMs <= REFUSED_MS_MAX) continue
      const code = pool.failure?.refusal ?? 'unreachable'
      throw new CommandError(code, pool.problem, HINTS[code])
    }
    if (said === '') await reached()
    const line = node
      ? `using the node ${node.name}${node.isReady ? '' : ', which is not ready'}`
      : pool.failure?.refusal
        ? `refused: ${withClusterFlags(invocation.io, pool.problem)}`
        : 'no node is in reach; searching'
    if (line !== said) invocation.io.stderr.write(`${escapeControls(line)}\n`)
    said = line
  }
}

/** Listens on 127.0.0.1, and also on ::1, which browsers try first for `localhost`. */
async function listen(
  service: ProxyService,
  wanted: number,
  signal: AbortSignal,
  accept: (socket: Socket) => void,
): Promise<number> {
  const open = async (host: string, port: number): Promise<number> => {
    const server = createServer({ noDelay: true }, accept)
    signal.addEventListener('abort', () => server.close())
    await once(server.listen({ host, port, exclusive: true }), 'listening')
    return (server.on('error', () => {}).address() as AddressInfo).port
  }
  try {
    const port = await open('127.0.0.1', wanted)
    await open('::1', port).catch((error) => error.code === 'EADDRINUSE' && Promise.reject(error))
    return port
  } catch (error) {
    throw new CommandError(
      'io',
      `the proxy needs port ${wanted}, but cannot listen there: ${(error as Error).message}`,
      `If no proxy runs already, choose another port with --${service}-port`,
    )
  }
}

async function serve(
  pool: NodePool,
  service: ProxyService,
  socket: Socket,
  ports: Ports,
): Promise<void> {
  socket.on('error', () => {})
  const stream = await pool.open(service, ports.s3)
  if (stream !== null) {
    // Reset the connection if the tunnel breaks. After an orderly close, a truncated HTTP response
    // without a length would look complete. Deno cannot send a reset.
    if (!('Deno' in globalThis))
      stream.once('error', () => socket.destroyed || socket.resetAndDestroy())
    return spliceHttp(socket, stream)
  }
  const refusal = `no node takes this connection${service === 'apps' ? ': apps need a node with --functions' : ''}`
  const text = `raft-p2p proxy: ${pool.links.length > 0 ? refusal : pool.failure?.refusal ? plain(pool.problem) : 'no node is in reach'}\n`
  const head = `HTTP/1.1 503 Service Unavailable\r\nconnection: close\r\ncontent-type: text/plain\r\ncontent-length: ${Buffer.byteLength(text)}`
  socket.resume().end(`${head}\r\n\r\n${text}`)
  setTimeout(() => socket.destroy(), LINGER_MS).unref()
}

function portOf(invocation: Invocation, service: ProxyService): [ProxyService, number][] {
  const text = textFlag(invocation, `${service}-port`) ?? `${PROXY_PORTS[service]}`
  if (text === 'none') return []
  if (/^\d+$/.test(text) && Number(text) <= 65_535) return [[service, Number(text)]]
  throw new UsageError(`--${service}-port takes 0 to 65535 or none, not ${JSON.stringify(text)}`)
}
