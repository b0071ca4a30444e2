/** Chooses the single port on which a node serves both clients and peers. */

import { once } from 'node:events'
import type { AddressInfo, Server } from 'node:net'
import { advice, afterSudo } from '../../base/pure/advice.ts'
import type { NodeOptions } from '../../options/config.ts'
import type { Gateway } from '../gateway/gateway.ts'
import type { IdentityRecord } from '../storage/identity.ts'
import { lastPort } from './local-endpoint.ts'
import { StartError } from './start-error.ts'

/**
 * An explicit port must be free, or the start fails. Otherwise it tries the node's previous port,
 * then the default, then any free port.
 */
export async function listenOnPort(
  gateway: Gateway,
  options: NodeOptions,
  record: IdentityRecord,
): Promise<number> {
  const { listen, explicit } = options
  const isFixed = explicit.has('listen') && listen.port !== 0
  const wanted = isFixed ? [listen.port] : [lastPort(record), listen.port, 0]
  for (const port of wanted) {
    if (port === null) continue
    try {
      return (await gateway.listen({ host: listen.host, port })).port
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException
      if (code !== 'EADDRINUSE')
        throw new StartError(
          'io',
          `Cannot listen: ${message}. Give --listen an address of this machine, and a port that this user may open.`,
        )
    }
  }
  throw new StartError(
    'port-in-use',
    `Port ${listen.port} on ${listen.host} is in use. Choose another with --listen HOST:PORT, or leave --listen out.`,
  )
}

/**
 * Listens on the first of the ports that is free, and returns it. `flag` is the option that an
 * error names for choosing another port.
 */
export async function listenOnFirst(
  server: Server,
  host: string | undefined,
  ports: readonly number[],
  flag: string,
): Promise<number> {
  for (const port of ports) {
    try {
      await once(server.listen({ host, port, backlog: 1024, exclusive: true }), 'listening')
      // A connection that cannot be accepted must not end the node.
      return (server.on('error', () => {}).address() as AddressInfo).port
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException
      if (code === 'EADDRINUSE') continue
      const service =
        code === 'EACCES'
          ? advice`, or run the node with: sudo ${afterSudo('service install')}`
          : '.'
      throw new StartError(
        'io',
        advice`Cannot listen: ${message}. Choose another address with ${flag}${service}`,
      )
    }
  }
  throw new StartError(
    'port-in-use',
    `Port ${ports[0]} on ${host ?? 'this machine'} is in use. Choose another with ${flag}.`,
  )
}
