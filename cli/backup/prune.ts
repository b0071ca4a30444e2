/** `backup prune`. */

import { currentStatus } from '../../backup/cluster-calls.ts'
import { exclusively } from '../../backup/exclusive.ts'
import { planPrune, prune as pruneBy } from '../../backup/prune.ts'
import { storeSettings, tiersOf } from '../../backup/settings.ts'
import { joinedRetention } from '../../base/retention.ts'
import type { Client } from '../../client/client.ts'
import { sizeText } from '../../diagnosis/finding.ts'
import { counted } from '../../diagnosis/objects.ts'
import { EXIT, type Invocation, markDone, type Run, report, warn } from '../command.ts'
import { OPERATOR, withClient } from '../connect/with-client.ts'
import { mayProceed } from '../output/confirm.ts'
import { DEFAULTS } from './defaults.ts'
import { openRepository, storedOf } from './given.ts'
import { backupsText } from './losses.ts'
import { givenSettings, settingsOf } from './settings.ts'

export const prune: Run = (invocation) =>
  withClient(invocation, 'admin', (client) => pruneWith(invocation, client), OPERATOR)

async function pruneWith(invocation: Invocation, client: Client): Promise<number> {
  const given = givenSettings(invocation)
  const repository = await openRepository(invocation, invocation.args[0], client)
  const [status, { schedule, damaged }] = [await currentStatus(client), await storedOf(client)]
  const stored = (await settingsOf(repository, schedule, { ...status, ...given })) ?? DEFAULTS
  const keep = given.keep ?? stored.keep
  // The plan is made with the lock, so that it counts a running backup. The question holds none.
  const { removed } = await exclusively(client, repository, client.closed, (turn) =>
    planPrune(repository, tiersOf(keep), { ...turn, damaged }),
  )
  const plan = {
    what: [`The retention ${keep} removes ${backupsText(removed)}.`],
    value: { keep, removed: removed.map(({ id }) => id) },
    wasUnasked: true,
    isMinor: removed.length === 0,
  }
  if (!(await mayProceed(invocation, plan))) return EXIT.ok

  // A shorter --keep applies once. What a longer one keeps, a later prune without it keeps too.
  const longer = joinedRetention(stored.keep, keep)
  const remember = async (): Promise<void> => {
    if (longer === joinedRetention(stored.keep, '')) return
    if (stored !== schedule || status.backup?.isInherited)
      return storeSettings(repository, { ...stored, keep: longer })
    warn(invocation.io, `this --keep applies once, and the schedule goes on with ${stored.keep}`)
  }
  const isRemembered = await remember().then(
    () => true,
    () => false,
  )
  const only = removed.map(({ name }) => name)
  const pruned = await exclusively(client, repository, client.closed, async (turn) => {
    const planning = { ...turn, client, damaged, only }
    return pruneBy(repository, await planPrune(repository, tiersOf(keep), planning), turn)
  })
  markDone(invocation, 'the target is pruned')
  // A full target has room only now.
  if (!isRemembered) await remember()
  const left = await repository.names()
  const gone = removed.filter(({ name }) => !left.includes(name))
  return report(invocation, { ...pruned, keep, removed: gone.map(({ id }) => id) }, [
    `Removed ${counted(gone.length, 'backup')}, and freed ${sizeText(pruned.freedBytes)}.`,
    ...(gone.length > 0 ? [`The retention ${keep} has removed ${backupsText(gone)}.`] : []),
    ...(pruned.versionedBytes > 0
      ? [
          `The bucket keeps ${sizeText(pruned.versionedBytes)} as old versions, until a lifecycle rule expires them.`,
        ]
      : []),
  ])
}
