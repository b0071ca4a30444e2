/** The network of a function on workerd, by the rule of ../../outbound.ts. */
import { deniedNetworks } from '../../outbound.ts'
import { outboundTls } from './authorities.ts'
import type { Struct } from './capnp.ts'

export function outboundNetwork(): Struct {
  return { allow: ['network'], deny: ['local', ...deniedNetworks()], tlsOptions: outboundTls() }
}
