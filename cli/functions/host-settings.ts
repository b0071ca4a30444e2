/**
 * Checks the flags with which `serve` and `join --functions` configure how deployed functions run.
 */

import type { FunctionSettings } from '../../functions/host/deployed-function.ts'
import { networkOf } from '../../hosting/http/caller.ts'
import { UsageError } from '../command.ts'

interface Given {
  readonly proxies: readonly string[]
  /** The idle time after which a function's process is stopped. 0 means never. */
  readonly idleMs?: number | undefined
  readonly unconfined: boolean
}

/**
 * `prefix` is the start of the flag names in messages: `--` for `serve`, `--functions-` for `join`.
 */
export function hostSettings(
  { proxies, idleMs, unconfined }: Given,
  prefix: string,
): Pick<FunctionSettings, 'trustedProxies' | 'idleMs' | 'unconfined'> {
  const trustedProxies = proxies.map((text) => {
    const network = networkOf(text)
    if (network !== null) return network
    throw new UsageError(
      `${prefix}trust-proxy takes IP addresses or networks such as 10.0.0.0/8, not "${text}"`,
    )
  })
  const idle = idleMs === undefined ? {} : { idleMs: idleMs || Number.POSITIVE_INFINITY }
  return { trustedProxies, unconfined, ...idle }
}
