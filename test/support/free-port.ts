/** Finds a port for a test that must know it before its server starts. */
import { randomInt } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer } from 'node:net'

/**
 * The range lies below the ports of workerd's instances and the kernel's ephemeral ports, so that
 * nothing takes a port while its server is down. It begins above 10080, which `fetch` refuses.
 */
const PORTS = [10_100, 20_000] as const
const given = new Set<number>()

/** Returns a loopback port that is free for TCP and for UDP, and never the same one twice. */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = randomInt(...PORTS)
    if (given.has(port)) continue
    given.add(port)
    const sockets = [
      createServer().listen(port, '127.0.0.1'),
      createSocket('udp4').bind(port, '127.0.0.1'),
    ]
    const bound = await Promise.allSettled(sockets.map((socket) => once(socket, 'listening')))
    await Promise.all(sockets.map((socket) => once(socket.close(), 'close')))
    const error = bound.find((result) => result.status === 'rejected')?.reason
    if (error === undefined) return port
    if (error.code !== 'EADDRINUSE') throw error
  }
}
