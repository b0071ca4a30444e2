/**
 * The loopback port at which the host takes the visitors of domains and proxies from its node
 * (server/domains/app-connections.ts). The node sends their bytes only after the host's answer, so
 * none is buffered when the HTTP server gets the socket.
 */

import { randomUUID, timingSafeEqual } from 'node:crypto'
import { createServer, type Socket } from 'node:net'
import { listenOnLoopback, takeHead } from '../../base/streams.ts'
import { VISITORS } from '../../hosting/http/caller.ts'
import { type Entrance, VISITOR_HEAD_BYTES } from '../../protocol/host-ports.ts'
import { ANY_APP, USUAL_S3_PORTS } from '../../protocol/proxy.ts'

const HEAD_MS_MAX = 5000

/** The port closes when the signal aborts. */
export async function openEntrance(
  serves: (name: string) => boolean,
  adopt: (socket: Socket) => void,
  signal: AbortSignal,
): Promise<Entrance> {
  const secret = randomUUID()
  const proof = randomUUID()
  const server = createServer({ noDelay: true }, async (socket) => {
    const late = setTimeout(() => socket.destroy(), HEAD_MS_MAX).unref()
    const head = await takeHead(
      socket.on('error', () => {}),
      VISITOR_HEAD_BYTES,
    ).catch(() => null)
    clearTimeout(late)
    const [, name = '', from = '', ...marks] = `${head}`.trimEnd().split(' ')
    const isNode =
      head?.length === VISITOR_HEAD_BYTES &&
      timingSafeEqual(head.subarray(0, secret.length), Buffer.from(secret))
    if (!isNode || !(name === ANY_APP || serves(name))) return void socket.destroy()
    const [address = '', s3Port] = name === ANY_APP ? from.split(':') : [from]
    const proxy = {
      s3Ports: [...USUAL_S3_PORTS, ...(s3Port ? [Number(s3Port)] : [])],
      user: marks[0],
    }
    VISITORS.set(
      socket,
      name === ANY_APP ? { name, address, domains: [], proxy } : { name, address, domains: marks },
    )
    setImmediate(() => {
      if (socket.destroyed) return
      socket.write(proof)
      adopt(socket)
    })
  })
  signal.addEventListener('abort', () => server.close())
  return { port: await listenOnLoopback(server), secret, proof }
}
