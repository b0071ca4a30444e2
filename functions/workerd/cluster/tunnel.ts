/**
 * The instances of a stateful app connect to each other, to call the Durable Objects that another
 * one owns. workerd requires that all of them dial a peer by the same address. So each instance
 * gets a random loopback address, and every machine listens on it: the instance's own host forwards
 * to the process, and the others forward over the member links.
 */
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { splice } from '../../../base/streams.ts'
import { type Gate, gated } from '../../../hosting/gate.ts'

/** These ports lie below the ephemeral ranges, and below Kubernetes' node ports. */
const PORTS = [23_000, 25_000] as const

/**
 * Only Linux answers on all of 127.0.0.0/8, and a cluster may mix systems. So the instances differ
 * by port.
 */
export function randomAddress(): string {
  return `127.0.0.1:${randomInt(...PORTS)}`
}

export interface Tunnel {
  /** Also cuts the open connections, so that calls to a lost instance fail at once. */
  close(): void
}

/**
 * Joins each connection to `address` with one that `dial` opens. Resolves with null if the address
 * is in use.
 */
export async function openTunnel(
  address: string,
  dial: (near: Socket) => Promise<Socket>,
  gate?: Gate,
): Promise<Tunnel | null> {
  const sockets = new Set<Socket>()
  const server = createServer({ noDelay: true }, (near) => {
    sockets.add(near.on('error', () => {}).once('close', () => sockets.delete(near)))
    dial(near).then(
      (far) => splice(near, far, gate && gated(gate)),
      () => near.destroy(),
    )
  })
  const [host, port] = address.split(':')
  try {
    await once(server.listen({ host, port: Number(port), exclusive: true }), 'listening')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE') return null
    throw error
  }
  server.on('error', () => {})
  return {
    close() {
      server.close()
      for (const socket of sockets) socket.destroy()
    },
  }
}
