/** `backup list`, `ls` and `get`. They need only the target and the key. */
import { escapeControls } from '../../base/text/escape.ts'
import { expandHome } from '../../base/text/read.ts'
import { sizeText } from '../../diagnosis/finding.ts'
import { PATHS, Repository } from '../../node/backup/repository.ts'
import type { StateReader } from '../../node/backup/state-reader.ts'
import { decodeObject, type StoredObject } from '../../objects/catalog/catalog.ts'
import { chunksOfExtent, KEYS } from '../../objects/catalog/records.ts'
import { CommandError, type Run, report, warn } from '../command.ts'
import { timeText } from '../objects/bucket.ts'
import { type ObjectPath, pathOf, pathText } from '../objects/paths.ts'
import { reportOutput, withOutput } from '../output/output-file.ts'
import { alignedLines } from '../output/tables.ts'
import { accessOf, openBackup } from './given.ts'

export const list: Run = async (invocation) => {
  const repository = await Repository.open(accessOf(invocation))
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
  const at = invocation.args[1] === undefined ? undefined : pathOf(invocation.args[1])
  const [repository, backup] = await openBackup(invocation)
  const files = []
  for await (const [path, { size, etag, modifiedMs }] of objectsIn(repository.stateOf(backup), at))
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
}

export const get: Run = async (invocation) => {
  const [path, file] = [pathOf(invocation.args[1]), expandHome(invocation.args[2] ?? '')]
  const [repository, backup] = await openBackup(invocation)
  const row = await repository.stateOf(backup).value('catalog', KEYS.object(path.bucket, path.key))
  if (row === null)
    throw new CommandError(
      'not-found',
      `backup ${backup.id} has no file ${pathText(path)}`,
      'See: raft-p2p backup ls',
    )
  const { inline, extents, size } = decodeObject(row)
  await withOutput(invocation, file, async (write) => {
    await write(inline)
    for (const { name } of extents.flatMap(chunksOfExtent))
      await write(await repository.read(PATHS.chunk(name)))
  })
  return reportOutput(invocation, file, { id: backup.id, file, size }, [
    `OK ${file}  (${sizeText(size)} from backup ${backup.id})`,
  ])
}
