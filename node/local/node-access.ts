/**
 * Who may use this node beyond the holders of tokens: the setting `access`, and the revoked links
 * to files.
 */

import type { NodeOptions } from '../../options/config.ts'
import {
  ACCESS_SETTINGS,
  type AccessSetting,
  GAPS,
  type Gap,
} from '../../protocol/access-setting.ts'
import { REVOKED_LINKS_NOTE } from '../../protocol/notes.ts'
import type { Runtime } from '../runtime/runtime.ts'
import type { NodeStatus, UserDirectory } from '../service.ts'

/** A value that only a later release knows counts as the strictest one. */
export function accessSettingOf(runtime: Runtime, options: NodeOptions): AccessSetting {
  const given = runtime.accessSetting ?? options.access ?? 'open'
  return ACCESS_SETTINGS.find((one) => one === given) ?? 'strict'
}

export function revokedLinksOf(runtime: Runtime): string {
  return runtime.notes[REVOKED_LINKS_NOTE] ?? ''
}

/**
 * Tells `doctor` what is open. A security gap (protocol/access-setting.ts) is listed only if
 * somebody can use it on this node.
 */
export function accessStatusOf(
  runtime: Runtime,
  options: NodeOptions,
): NonNullable<NodeStatus['access']> {
  const setting = accessSettingOf(runtime, options)
  const hasKeys = !options.machine && !options.machineExec
  const isOpen: Record<Gap, boolean> = {
    // Only Linux tells who is at the other end of a connection.
    'local-programs': !options.requireToken && process.platform === 'linux',
    certificates: setting === 'open' && options.tlsClientCa !== null,
    'built-in-apps': Boolean(options.functions),
    'app-keys': hasKeys,
    'roaming-users': hasRoaming(runtime.users()),
  }
  const gaps = Object.keys(GAPS) as Gap[]
  return { setting, open: setting === 'strict' ? [] : gaps.filter((gap) => isOpen[gap]) }
}

/**
 * Caches whether any user has a roaming token (protocol/secure/roaming-token.ts), because the
 * status is built often and the users change rarely.
 */
const KNOWN = new WeakMap<UserDirectory, { readonly serial: number; readonly has: boolean }>()

function hasRoaming(users: UserDirectory | null): boolean {
  if (users === null) return false
  const known = KNOWN.get(users)
  if (known?.serial === users.serial) return known.has
  const has = users.list('user').some(({ roaming, state }) => roaming && state === 'active')
  KNOWN.set(users, { serial: users.serial, has })
  return has
}
