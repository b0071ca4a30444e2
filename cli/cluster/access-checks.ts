/**
 * The `access` checks of `doctor`. They warn of callers that get more access than an operator may
 * expect.
 */

import { onCluster } from '../../base/pure/advice.ts'
import type { NodeStatus } from '../../client/client.ts'
import { step } from '../../diagnosis/diagnosis.ts'
import { GAPS, type Gap } from '../../protocol/access-setting.ts'
import { type Check, check } from './machine-checks.ts'

export function accessChecks(statuses: readonly NodeStatus[]): Check[] {
  return [...statuses.flatMap(networkUserChecks), ...gapChecks(statuses)]
}

function networkUserChecks({ name, networkUsers = [] }: NodeStatus): Check[] {
  if (networkUsers.length === 0) return []
  const detail = `${name} admits callers without credentials by --network-user ${networkUsers.join(',')}. Every program in these networks has that user's grants`
  const look = step('Check that the user exists, and what it may do', onCluster('user list'))
  return [check('access', 'warning', detail, look)]
}

/**
 * Reports the ways in which the `access` setting lets callers in. A status has no `access` field if
 * the user's grants are too narrow to see it.
 */
function gapChecks(statuses: readonly NodeStatus[]): Check[] {
  const known = statuses.filter(({ access, clusterId }) => access && clusterId !== null)
  if (known.length === 0) return []
  const open = new Set(known.flatMap(({ access }) => access?.open ?? []))
  if (open.size === 0)
    return [
      check('access', 'ok', `access is ${known[0]?.access?.setting}, and leaves nothing open`),
    ]
  const close = step(
    'If no program relies on that, close it all',
    onCluster('config set access=strict'),
  )
  const texts = [...open].map((gap) => GAPS[gap as Gap] ?? gap)
  return [check('access', 'warning', `access is not strict: ${texts.join('; ')}`, close)]
}
