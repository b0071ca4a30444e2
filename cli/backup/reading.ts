/** `backup list` and `backup files`. They need only the target and the key. */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { listBackups } from '../../backup/calls/list.ts'
import { objectsIn } from '../../backup/state-reader.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { sizeText } from '../../diagnosis/finding.ts'
import { CONFIG_FILES } from '../../protocol/backup-files.ts'
import { isBucketName } from '../../protocol/objects.ts'
import { CommandError, type Run, report, warn } from '../command.ts'
import { timeText } from '../objects/bucket.ts'
import { pathOf, pathText } from '../objects/paths.ts'
import { alignedLines } from '../output/tables.ts'
import { namesKey, openBackup, openRepository } from './given.ts'
import { withIntactState } from './salvaging.ts'

export const list: Run = async (invocation) => {
  const repository = await openRepository(invocation, invocation.args[0])
  const { backups, warnings } = await listBackups(repository)
  for (const one of warnings) warn(invocation.io, one)
  const rows = backups.map((one) => [
    `${one.id}`,
    timeText(one.atMs),
    one.clusterId.slice(0, 8),
    sizeText(one.stateBytes),
    sizeText(one.chunkBytes) + (one.isWhole ? '' : ', not whole'),
  ])
  return report(
    invocation,
    { backups },
    rows.length === 0
      ? ['There are no backups yet.']
      : alignedLines(['BACKUP', 'TAKEN', 'CLUSTER', 'STATE', 'LARGER FILES'], rows),
  )
}

export const ls: Run = async (invocation) => {
  const [first = '', second] = invocation.args
  // A user who names a target also gives a key flag. So a single argument without a key flag is
  // taken as a path in the scheduled target, unless it names a local backup folder.
  const isPath =
    second === undefined &&
    !namesKey(invocation) &&
    isBucketName(first.split('/')[0]) &&
    !CONFIG_FILES.some((name) => existsSync(join(first, name)))
  const [target, path] = isPath ? [undefined, first] : invocation.args
  const at = path === undefined ? undefined : pathOf(path)
  const [repository, backup] = await openBackup(invocation, [target])
  return withIntactState(
    invocation,
    [repository, backup],
    () => at,
    async (state) => {
      const files = []
      for await (const [path, { size, etag, modifiedMs }] of objectsIn(state, at))
        files.push({ path, size, etag, modifiedMs })
      if (at && files.length === 0)
        throw new CommandError('not-found', `backup ${backup.id} has no files at ${pathText(at)}`)
      return report(
        invocation,
        { id: backup.id, files },
        files.map(
          ({ path, size, modifiedMs }) =>
            `${timeText(modifiedMs)} ${sizeText(size).padStart(9)}  ${escapeControls(path)}`,
        ),
      )
    },
  )
}
