/**
 * The addresses on its own machine that a function may reach. workerd's network rules know no
 * ports, so each address becomes two services, and inside/allowed.ts leads the calls to them.
 */
import { isIP } from 'node:net'
import { isLoopback } from '../../../discovery/addresses.ts'
import { hyperdrivesOf } from '../../bindings/hyperdrive.ts'
import type { Struct } from './capnp.ts'
import type { Version } from './env.ts'
import { ownAddresses } from './network.ts'

export const ALLOWED_EXTENSION = 'raft-p2p:allowed'

/** The operator who has set a connection string has thereby allowed its address. */
export function allowedOf(version: Version): Record<'services' | 'bindings', Struct[]> {
  const databases = Object.values(hyperdrivesOf(version))
    .filter(
      ({ host }) =>
        host === 'localhost' ||
        (isIP(host) !== 0 && isLoopback(host)) ||
        ownAddresses().includes(host),
    )
    .map(({ host, port }) => `${host.includes(':') ? `[${host}]` : host}:${port}`)
  const services = [...new Set([...(version.allowed ?? []), ...databases])].flatMap((address) =>
    ['http', 'tcp'].map((kind) => ({
      name: `${kind} ${address}`,
      external: { address, [kind]: {} },
    })),
  )
  const innerBindings = services.map(({ name }) => ({ name, service: name }))
  const binding = {
    name: 'raft-p2p allowed',
    wrapped: { moduleName: ALLOWED_EXTENSION, innerBindings },
  }
  return { services, bindings: services.length === 0 ? [] : [binding] }
}
