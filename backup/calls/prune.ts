/** A prune that a user asks for. It removes only the backups that its plan has listed. */
import { joinedRetention } from '../../base/retention.ts'
import { currentStatus } from '../../client/admin/cluster-calls.ts'
import type { Client } from '../../client/client.ts'
import { exclusively } from '../exclusive.ts'
import { planPrune, prune } from '../prune.ts'
import type { StoredBackup } from '../repository.ts'
import type { Settings } from '../schedule.ts'
import { storeSettings, tiersOf } from '../settings.ts'
import { DEFAULTS } from './defaults.ts'
import { type NamedTarget, openTarget, storedOf } from './opening.ts'
import { settingsOf } from './settings.ts'
import type { PrunedBackups } from './types.ts'

interface PlannedPrune {
  readonly keep: string
  readonly removed: readonly StoredBackup[]
  /**
   * Runs the prune. `onPruned` is called once the backups are removed, because a later step may
   * still fail.
   */
  apply(onPruned?: () => void): Promise<PrunedBackups>
}

export async function plannedPrune(
  client: Client,
  named: NamedTarget,
  given: Partial<Settings>,
): Promise<PlannedPrune> {
  const { signal = client.closed } = named
  const repository = await openTarget(client, named)
  const status = await currentStatus(client, named)
  const { schedule, damaged } = await storedOf(client)
  const stored =
    (await settingsOf(repository.forPrune(), schedule, { ...status, ...given })) ?? DEFAULTS
  const keep = given.keep ?? stored.keep
  // Plan under the target's lock, so that a running backup ends first and is counted. The lock is
  // released before the user is asked to confirm.
  const { removed } = await exclusively(client, repository, signal, (turn) =>
    planPrune(repository, tiersOf(keep), { ...turn, damaged }),
  )
  const warnings: string[] = []
  // A shorter `--keep` applies only to this prune. A longer retention is stored on the target, so
  // that a later prune without the flag does not remove what this one has kept.
  const remember = async (): Promise<void> => {
    const longer = joinedRetention(stored.keep, keep)
    if (longer === joinedRetention(stored.keep, '')) return
    if (stored !== schedule || status.backup?.isInherited)
      return storeSettings(repository, { ...stored, keep: longer })
    warnings.push(`this --keep applies once, and the schedule goes on with ${stored.keep}`)
  }
  const apply: PlannedPrune['apply'] = async (onPruned) => {
    const isRemembered = await remember().then(
      () => true,
      () => false,
    )
    const only = removed.map(({ name }) => name)
    const pruned = await exclusively(client, repository, signal, async (turn) => {
      const planning = { ...turn, client, damaged, only }
      return prune(repository, await planPrune(repository, tiersOf(keep), planning), turn)
    })
    onPruned?.()
    // Storing the retention may have failed because the target was full, so try again now that
    // space is freed.
    if (!isRemembered) await remember()
    const left = await repository.names()
    const gone = removed.filter(({ name }) => !left.includes(name))
    return { ...pruned, keep, removed: gone.map(({ id }) => id), warnings }
  }
  return { keep, removed, apply }
}
