/** Lists the backups of a target, and chooses one. */
import { CommandError } from '../../base/command-error.ts'
import { counted, timeText } from '../../base/pure/amounts.ts'
import type { Repository, StoredBackup } from '../repository.ts'
import type { BackupInfo, BackupList } from './types.ts'

export async function listBackups(
  repository: Repository,
  signal?: AbortSignal,
): Promise<BackupList> {
  const backups: BackupInfo[] = []
  const warnings: string[] = []
  for (const name of await repository.names()) {
    const backup = await repository
      .backup(name)
      .catch(({ message }: Error) => void warnings.push(message))
    signal?.throwIfAborted()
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
  return { backups, warnings }
}

/**
 * Returns the backup with the given id, or the last one up to the given time. If `when` is null, it
 * returns the newest.
 */
export async function backupAt(
  repository: Repository,
  when: { readonly id?: number; readonly untilMs?: number } | null,
): Promise<StoredBackup> {
  for (const name of (await repository.names()).reverse()) {
    // Skip other ids without reading their manifests, because a damaged one would throw.
    if (when?.id !== undefined && Number.parseInt(name, 10) !== when.id) continue
    const backup = await repository.backup(name)
    if (backup.atMs <= (when?.untilMs ?? Infinity)) return backup
  }
  throw new CommandError(
    'not-found',
    `${repository.location} has no ${when === null ? '' : 'such '}backup`,
    '`backup list` on this target shows its backups',
  )
}

/** Returns a text such as "2 backups: 4 of 2027-01-01T03:00:00Z, 5 of 2027-01-02T03:00:00Z". */
export function backupsText(backups: readonly StoredBackup[]): string {
  const names = backups.map(({ id, atMs }) => `${id} of ${timeText(atMs)}`)
  return `${counted(names.length, 'backup')}${names.length > 0 ? `: ${names.join(', ')}` : ''}`
}
