/** Tells `doctor` what the setting `access` leaves open on this node. */

import type { NodeOptions } from '../../options/config.ts'
import { type AccessSetting, GAPS, type Gap } from '../../protocol/access-setting.ts'
import type { NodeStatus, UserDirectory } from '../service.ts'

/** A gap counts only where somebody can use it. */
export function accessStatusOf(
  setting: AccessSetting,
  options: NodeOptions,
  users: UserDirectory | null,
): NonNullable<NodeStatus['access']> {
  const hasKeys = !options.machine && !options.machineExec
  const isOpen: Record<Gap, boolean> = {
    // Only Linux tells who is at the other end of a connection.
    'local-programs': !options.requireToken && process.platform === 'linux',
    certificates: setting === 'open' && options.tlsClientCa !== null,
    'built-in-apps': Boolean(options.functions),
    'app-keys': hasKeys,
    'roaming-users': hasRoaming(users),
  }
  const gaps = Object.keys(GAPS) as Gap[]
  return { setting, open: setting === 'strict' ? [] : gaps.filter((gap) => isOpen[gap]) }
}

/** The status is built often, and the users change rarely. */
const KNOWN = new WeakMap<UserDirectory, { readonly serial: number; readonly has: boolean }>()

function hasRoaming(users: UserDirectory | null): boolean {
  if (users === null) return false
  const known = KNOWN.get(users)
  if (known?.serial === users.serial) return known.has
  const has = users.list('user').some(({ roaming, state }) => roaming && state === 'active')
  KNOWN.set(users, { serial: users.serial, has })
  return has
}
