/**
 * The `access` checks of `doctor`. They warn of callers that get more access than an operator may
 * expect.
 */

import { onCluster, onMachine } from '../../base/pure/advice.ts'
import type { NodeStatus } from '../../client/client.ts'
import { step } from '../../diagnosis/diagnosis.ts'
import { OPEN_ACCESS } from '../../protocol/access-setting.ts'
import { type Check, check } from './machine-checks.ts'

export function accessChecks(statuses: readonly NodeStatus[]): Check[] {
  return [...statuses.flatMap(networkUserChecks), ...settingChecks(statuses)]
}

function networkUserChecks({ name, networkUsers = [] }: NodeStatus): Check[] {
  if (networkUsers.length === 0) return []
  const detail = `${name} admits callers without credentials by --network-user ${networkUsers.join(',')}. Every program in these networks has that user's grants`
  const look = step('Check that the user exists, and what it may do', onCluster('user list'))
  return [check('access', 'warning', detail, look)]
}

/** A status has no `access` field if the user's grants are too narrow to see it. */
function settingChecks(statuses: readonly NodeStatus[]): Check[] {
  const known = statuses.flatMap(({ access, clusterId }) => (clusterId !== null && access) || [])
  if (known.length === 0) return []
  const ending = new Set(known.flatMap(({ ending = [] }) => ending))
  if (ending.size > 0) {
    const detail = `when all members run this version, they refuse ${[...ending].join('; ')}`
    const steps = [
      step('Give each such program a token', onMachine('a member', 'token')),
      step('See the grants of users and apps, and add what they need', onCluster('user list')),
    ]
    return [check('access', 'warning', detail, ...steps)]
  }
  if (!known.some(({ open }) => open.includes('local-programs')))
    return [check('access', 'ok', 'every caller needs a token')]
  const close = step('If no program relies on that, end it', onCluster('config set access=strict'))
  return [check('access', 'warning', `access is open: ${OPEN_ACCESS}`, close)]
}
