/** What a project's compatibility date and flags mean on each engine. */

import { UsageError } from '../../../base/command-error.ts'
import type { Compatibility } from '../../store/record.ts'
import { WORKERD_DATE } from '../../workerd/binary.ts'

export type Dated = Compatibility & { readonly date: string }

/**
 * Flags whose behaviour the built-in engine implements or always has. For example, its functions
 * always have Node's modules, and always fetch other sites over the network.
 */
const BUILT_IN_FLAGS =
  /^(nodejs_|enable_nodejs_|assets_navigation_|global_fetch_strictly_public$|enable_request_signal$|(no_)?websocket_standard_binary_type$)/
const NODE_V2_SINCE = '2024-09-23'
const NODE_BY_DEFAULT_SINCE = '2026-08-04'
const NAVIGATOR_SINCE = '2022-03-21'

export function builtInWarnings({ flags }: Compatibility, file: string): string[] {
  return flags
    .filter((flag) => !BUILT_IN_FLAGS.test(flag))
    .map((flag) => `${file}: the compatibility flag "${flag}" has no effect`)
}

/**
 * Returns a date that the pinned workerd takes, with the flags. Adds to `warnings`, and throws
 * UsageError.
 */
export function workerdCompatibility(
  given: Compatibility,
  file: string,
  warnings: string[],
): Dated {
  const date = given.date ?? WORKERD_DATE
  const flags = [...new Set(given.flags)]
  if (!/^2\d{3}-(0[1-9]|1[0-2])-(0[1-9]|[12]\d|3[01])$/.test(date)) {
    throw new UsageError(
      `${file}: "compatibility_date" must be a date such as ${WORKERD_DATE}, but is "${date}"`,
    )
  }
  if (date <= WORKERD_DATE) return { date, flags }
  warnings.push(
    `${file}: "compatibility_date" is ${date}, which is later than this workerd: the function runs with ${WORKERD_DATE}`,
  )
  return { date: WORKERD_DATE, flags }
}

/**
 * In `v1`, workerd has some `node:` modules. `v2` adds Node's globals and imports without the
 * prefix, and wrangler polyfills the other modules.
 */
export function nodeModeOf(compatibility: Dated): 'none' | 'v1' | 'v2' {
  const hasNode = hasFlag(compatibility, 'nodejs_compat', NODE_BY_DEFAULT_SINCE)
  const v2Since = hasNode ? NODE_V2_SINCE : NODE_BY_DEFAULT_SINCE
  if (hasFlag(compatibility, 'nodejs_compat_v2', v2Since)) return 'v2'
  return hasNode ? 'v1' : 'none'
}

export function hasNavigator(compatibility: Dated): boolean {
  return hasFlag(compatibility, 'global_navigator', NAVIGATOR_SINCE)
}

function hasFlag({ date, flags }: Dated, flag: string, defaultSince: string): boolean {
  return flags.includes(flag) || (date >= defaultSince && !flags.includes(`no_${flag}`))
}
