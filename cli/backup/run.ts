/** `backup run`. */

import { currentStatus, FIRST_CONTACT_MS, persistently } from '../../backup/cluster-calls.ts'
import { BackupRun, type RunOptions, requireWhole } from '../../backup/run.ts'
import { settingsOn } from '../../backup/settings.ts'
import type { Client } from '../../client/client.ts'
import { askFiles } from '../../client/file-requests.ts'
import { sizeText } from '../../diagnosis/finding.ts'
import { BACKUP_DONE_OPERATION } from '../../protocol/points.ts'
import { type Invocation, type Run, report, warn } from '../command.ts'
import { OPERATOR, withClient } from '../connect/with-client.ts'
import { withProgress } from '../output/progress.ts'
import { atAnyEnd } from '../signals.ts'
import { openRepository } from './given.ts'
import { givenSettings } from './settings.ts'

export const run: Run = (invocation) =>
  withClient(invocation, 'admin', (client) => runWith(invocation, client), OPERATOR)

async function runWith(invocation: Invocation, client: Client): Promise<number> {
  const given = givenSettings(invocation)
  // A run that has begun outlasts a reboot. Before that, only an election is worth the wait.
  const endMs = performance.now() + FIRST_CONTACT_MS
  const briefly = { givesUp: (): boolean => performance.now() > endMs }
  // With full disks a node may win elections and still commit nothing, which only a read shows.
  if ((await currentStatus(client, briefly)).machine === null)
    await persistently(() => askFiles(client, 'points', {}), briefly)
  const repository = await openRepository(invocation, invocation.args[0], client)
  // Settings that cannot be read must not prevent a backup.
  const { bytesPerSecond } = { ...(await settingsOn(repository).catch(() => null)), ...given }
  const stage: RunOptions['stage'] = (label, total, work) =>
    withProgress(invocation, { label, unit: 'bytes', total }, work)
  const running = new BackupRun(client, repository, {
    stop: client.closed,
    bytesPerSecond,
    stage,
  })
  const backup = await running.run().finally(atAnyEnd(() => running.release()))
  requireWhole(backup)
  if (running.mendFailure)
    warn(
      invocation.io,
      `the new backup is whole, but older files on the target still lack a second copy: ${running.mendFailure.message}`,
    )
  const [{ id, atMs, index, stateBytes, chunkBytes }, { sentBytes }] = [backup, running]
  const done = { atMs, location: repository.location, repository: repository.id }
  await persistently(() => client.admin(BACKUP_DONE_OPERATION, done)).catch(({ message }: Error) =>
    warn(invocation.io, `the backup is whole, but status will not show it: ${message}`),
  )
  return report(invocation, { id, atMs, index, stateBytes, chunkBytes, sentBytes }, [
    `OK backup ${id}  (${sizeText(stateBytes)} of state and ${sizeText(chunkBytes)} of larger files, ${sizeText(sentBytes)} sent)`,
  ])
}
