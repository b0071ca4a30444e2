/**
 * One S3 endpoint for a cluster, as a load balancer gives it, which kills the leader in the middle
 * of a client's upload.
 */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import type { NodeProcess } from '../../support/process/harness.ts'
import { leading } from '../../support/process/leading.ts'
import { endpointOf } from '../../support/process/s3-cluster.ts'

export interface FailoverRelay {
  readonly endpoint: string
  /** Sends SIGKILL to the leader as soon as clients have sent this many more bytes. */
  killLeaderAfter(bytes: number): Promise<void>
  hasKilled(): boolean
  close(): void
}

/**
 * Connections go to the living nodes in turn. The first one after `killLeaderAfter` goes to the
 * leader.
 */
export async function openFailoverRelay(nodes: readonly NodeProcess[]): Promise<FailoverRelay> {
  const urls = await Promise.all(nodes.map(async (node) => new URL(await endpointOf(node))))
  const sockets = new Set<Socket>()
  let turn = 0
  let victim = -1
  let bytesLeft = Number.POSITIVE_INFINITY
  const hasKilled = (): boolean => bytesLeft <= 0
  const count = (bytes: number): void => {
    bytesLeft -= bytes
    if (hasKilled()) nodes[victim]?.running.signal('SIGKILL')
  }
  const server = createServer({ noDelay: true }, (near) => {
    if (hasKilled() && turn % nodes.length === victim) turn++
    const port = Number(urls[turn++ % nodes.length]?.port)
    const far = connect({ host: '127.0.0.1', port, noDelay: true })
    near.on('data', ({ length }) => hasKilled() || count(length))
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      sockets.add(from.on('error', () => to.destroy()).on('close', () => sockets.delete(from)))
      from.pipe(to)
    }
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    endpoint: `${urls[0]?.protocol}//127.0.0.1:${(server.address() as AddressInfo).port}`,
    async killLeaderAfter(bytes) {
      turn = victim = nodes.indexOf(await leading(nodes))
      bytesLeft = bytes
      count(0)
    },
    hasKilled,
    close() {
      server.close()
      for (const socket of sockets) socket.destroy()
    },
  }
}
