/** Opens the log and the snapshots of one data directory, in the form that the runtime takes. */
import type { Disk } from '../../directory/disk.ts'
import { LOG_FOLDER, SNAPSHOT_FOLDER } from '../../directory/file-names.ts'
import { openSnapshots } from './snapshots/snapshot-folder.ts'
import type { SnapshotStorage } from './snapshots/snapshots.ts'
import type { LogStorage } from './storage.ts'
import { createWal, openWal } from './wal/wal.ts'

export function storageIn(
  disk: Disk,
  dataDirectory: string,
  log: { readonly storageId: string; readonly segmentBytes?: number },
): {
  /**
   * Opens the log. `create` replaces whatever is there with an empty log. Both modes throw
   * StorageError.
   */
  openLog(how: 'create' | 'open'): LogStorage
  openSnapshots(): SnapshotStorage
} {
  const wal = { disk, directory: `${dataDirectory}/${LOG_FOLDER}`, ...log }
  return {
    openLog: (how) => (how === 'create' ? createWal(wal) : openWal(wal)),
    openSnapshots: () => openSnapshots({ disk, directory: `${dataDirectory}/${SNAPSHOT_FOLDER}` }),
  }
}
