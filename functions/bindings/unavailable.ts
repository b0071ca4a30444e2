/** The stand-in for a binding to a service that exists only at Cloudflare. Both engines use it. */
import { plain } from '../../base/pure/advice.ts'
import { HYPERDRIVE, missingStringText } from './hyperdrive.ts'

/**
 * Libraries probe these properties when they await, print or copy `env`, which is no use of the
 * binding.
 */
const PROBED = ['then', 'toJSON']

/** Returns an object that throws when any of its members is read. */
export function unavailable({
  name,
  product,
}: Readonly<Record<'name' | 'product', string>>): object {
  return new Proxy(
    {},
    {
      get(target, key) {
        if (typeof key === 'symbol' || key in target || PROBED.includes(key))
          return Reflect.get(target, key)
        if (product === HYPERDRIVE) throw new Error(plain(missingStringText(name)))
        throw new Error(`env.${name} is a binding to ${product}, which raft-p2p does not provide`)
      },
    },
  )
}
