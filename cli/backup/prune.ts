/** `backup prune`. */

import { backupsText } from '../../backup/calls/list.ts'
import { plannedPrune } from '../../backup/calls/prune.ts'
import type { Client } from '../../client/client.ts'
import { sizeText } from '../../diagnosis/finding.ts'
import { counted } from '../../diagnosis/objects.ts'
import { EXIT, type Invocation, markDone, type Run, report, warn } from '../command.ts'
import { OPERATOR, withClient } from '../connect/with-client.ts'
import { mayProceed } from '../output/confirm.ts'
import { namedTarget } from './given.ts'
import { givenSettings } from './settings.ts'

export const prune: Run = (invocation) =>
  withClient(invocation, 'admin', (client) => pruneWith(invocation, client), OPERATOR)

async function pruneWith(invocation: Invocation, client: Client): Promise<number> {
  const named = namedTarget(invocation, invocation.args[0])
  const { keep, removed, apply } = await plannedPrune(client, named, givenSettings(invocation))
  const plan = {
    what: [`The retention ${keep} removes ${backupsText(removed)}.`],
    value: { keep, removed: removed.map(({ id }) => id) },
    wasUnasked: true,
    isMinor: removed.length === 0,
  }
  if (!(await mayProceed(invocation, plan))) return EXIT.ok

  const { warnings, ...pruned } = await apply(() => markDone(invocation, 'the target is pruned'))
  for (const one of warnings) warn(invocation.io, one)
  const gone = removed.filter(({ id }) => pruned.removed.includes(id))
  return report(invocation, pruned, [
    `Removed ${counted(gone.length, 'backup')}, and freed ${sizeText(pruned.freedBytes)}.`,
    ...(gone.length > 0 ? [`The retention ${keep} has removed ${backupsText(gone)}.`] : []),
    ...(pruned.versionedBytes > 0
      ? [
          `The bucket keeps ${sizeText(pruned.versionedBytes)} as old versions, until a lifecycle rule expires them.`,
        ]
      : []),
  ])
}
