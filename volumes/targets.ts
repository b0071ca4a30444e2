/** The ports on loopback at which the program listens. */
import { connect, type Socket } from 'node:net'

/** Returns null if nothing listens there. */
export async function dialTarget(port: number): Promise<Socket | null> {
  return (await dial('127.0.0.1', port)) ?? (await dial('::1', port))
}

/**
 * Returns the problem, or null. Call it before the program starts. Another process on its port,
 * such as the same program outside `run`, would answer callers without using the volume.
 */
export async function whyTargetsAreTaken(ports: readonly number[]): Promise<string | null> {
  for (const port of ports) {
    if ((await dialTarget(port))?.destroy())
      return `the program needs port ${port}, but another process listens there`
  }
  return null
}

function dial(host: string, port: number): Promise<Socket | null> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, noDelay: true, allowHalfOpen: true })
    socket.once('connect', () => resolve(socket)).on('error', () => resolve(null))
  })
}
