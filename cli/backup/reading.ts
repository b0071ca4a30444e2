/** `backup list` and `backup files`. They need only the target and the key. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { StateReader } from '../../backup/state-reader.ts'
import { CONFIG_FILES } from '../../backup/target.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { sizeText } from '../../diagnosis/finding.ts'
import { decodeObject, type StoredObject } from '../../objects/catalog/catalog.ts'
import { KEYS } from '../../objects/catalog/records.ts'
import { isBucketName } from '../../protocol/objects.ts'
import { CommandError, type Run, report, reportData, warn } from '../command.ts'
import { timeText } from '../objects/bucket.ts'
import { type ObjectPath, pathOf, pathText } from '../objects/paths.ts'
import { alignedLines } from '../output/tables.ts'
import { namesKey, openBackup, openRepository } from './given.ts'
import { withIntactState } from './salvaging.ts'

export const list: Run = async (invocation) => {
  const repository = await openRepository(invocation, invocation.args[0])
  const backups = []
  for (const name of await repository.names()) {
    const backup = await repository
      .backup(name)
      .catch(({ message }: Error) => warn(invocation.io, message))
    if (!backup) continue
    const { id, atMs, clusterId, index, stateBytes, chunkBytes, missing } = backup
    backups.push({
      id,
      atMs,
      clusterId,
      index,
      stateBytes,
      chunkBytes,
      isWhole: missing.length === 0,
    })
  }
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

/** Yields `BUCKET/KEY` and the object, for all objects or those at a path. */
export async function* objectsIn(
  state: StateReader,
  at?: ObjectPath,
): AsyncGenerator<[path: string, object: StoredObject]> {
  const prefix = at ? KEYS.object(at.bucket, at.key) : KEYS.object('', '').slice(0, 1)
  for await (const { key, value } of state.items('catalog', prefix))
    yield [Buffer.from(key).toString('utf8', 1), decodeObject(value)]
}

export const ls: Run = async (invocation) => {
  const [first = '', second] = invocation.args
  // A target comes with its key, so a single word without one is a path in the scheduled target.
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
      return reportData(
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
