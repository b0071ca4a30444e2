/** `backup downgrade`: lets version 0.4.0 open a target again. It changes no backup. */

import { nullIfDamaged } from '../../backup/damage.ts'
import { PATHS, type Repository, type StoredBackup } from '../../backup/repository.ts'
import { advice, locally } from '../../base/pure/advice.ts'
import { snapshotVersion } from '../../node/storage/snapshots/snapshot-format.ts'
import { POINTS_LEVEL } from '../../protocol/points.ts'
import { CommandError, type Run, report } from '../command.ts'
import { timeText } from '../objects/bucket.ts'
import { openRepository } from './given.ts'
import { targetWords } from './restore-modes.ts'

export const downgrade: Run = async (invocation) => {
  const repository = await openRepository(invocation, invocation.args[0])
  const { id, atMs } = await newestForRelease(repository)
  await repository.downgrade()
  return report(invocation, { id, atMs }, [
    `0.4.0 opens ${repository.location} until a later version backs up to it again.`,
    `The newest backup that it reads is ${id}, of ${timeText(atMs)}. With 0.4.0, run:`,
    advice`  ${locally(`backup restore ${targetWords(invocation)} --at ${id} --data restored`)}`,
    'Then give the restored cluster a new target, because 0.4.0 cannot prune later backups.',
    'It says "no manifest" of those, and advises to delete them. They are whole, so keep them.',
  ])
}

async function newestForRelease(repository: Repository): Promise<StoredBackup> {
  for (const backup of (await repository.backups(await repository.names())).reverse()) {
    if (backup.isSegmented) continue
    const start = await repository.read(PATHS.state(backup.name, 0)).catch(nullIfDamaged)
    if (start !== null && snapshotVersion(start) === POINTS_LEVEL) return backup
  }
  throw new CommandError(
    'not-found',
    `0.4.0 needs a backup of feature level ${POINTS_LEVEL}, but ${repository.location} has none. Nothing was changed`,
    'While the cluster runs, make one on a new target, with `backup init` and `backup run` of 0.4.0',
  )
}
