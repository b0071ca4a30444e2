/**
 * The addresses on its own machine that a function may reach. workerd's network rules know no
 * ports, so each address becomes two services, and inside/allowed.ts leads the calls to them.
 */
import { allowedAddresses } from '../../outbound.ts'
import type { Struct } from './capnp.ts'
import type { Version } from './env.ts'

export const ALLOWED_EXTENSION = 'raft-p2p:allowed'

export function allowedOf(version: Version): Record<'services' | 'bindings', Struct[]> {
  const services = allowedAddresses(version).flatMap((address) =>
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
