/** What an undo restores from: a restore point, or a backup. */

import { decodeJsonObject } from '../../base/json.ts'
import { persistently, readChunk, SLOW } from '../../client/admin/cluster-calls.ts'
import type { Client } from '../../client/client.ts'
import { askFiles } from '../../client/file-requests.ts'
import { chunksOfExtent } from '../../node/state/catalog/records.ts'
import { SnapshotReading } from '../../node/storage/snapshots/snapshot-format.ts'
import { ByteWriter } from '../../protocol/bytes.ts'
import { reasonOf } from '../../protocol/point-text.ts'
import { kindOfPoint, type PointInfo } from '../../protocol/points.ts'
import { PATHS, type Repository, type StoredBackup } from '../repository.ts'
import { type Seek, StateReader } from '../state-reader.ts'
import type { UndoKind } from './wanted.ts'

/** Matches the reasons of the restore points that `d1 migrate` and `deploy` take automatically. */
const OF_APP = /^before the (migration .+\.sql|deletion of a class of \S+)$/i

export interface Source {
  readonly noun: 'point' | 'backup'
  readonly id: number
  readonly atMs: number
  readonly reason: string
  /**
   * Whether this is a restore point that was taken on request, for this kind of undo. It is then
   * used as the default without further checks.
   */
  isRequested(kind: UndoKind): boolean
  readonly state: StateReader
  /** Set only for a backup. The chunks of a restore point are still in the cluster. */
  readonly readChunk?: (name: string) => Promise<Uint8Array>
  /** The admin tokens that may have signed the functions of a backup. */
  readonly tokens: readonly string[]
  /** Returns the current time on the clock that the TTLs of the source's keys refer to. */
  logTimeMs(): Promise<number>
  /** Yields the sources before it, the newest first. */
  earlier(): AsyncIterable<Source> | Iterable<Source>
}

export function pointSource(
  client: Client,
  all: readonly PointInfo[],
  point: PointInfo,
  signal: AbortSignal | undefined,
): Source {
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for (const { name } of chunksOfExtent(point)) yield await readChunk(client, name, { signal })
  }
  const seek: Seek = async ({ table, prefix, from }) => {
    const options = { ...SLOW, signal, body: new ByteWriter().bytes(prefix).raw(from).finish() }
    const ask = () => askFiles(client, 'readRows', { blob: point.blob, table }, options)
    return (await persistently(ask, { signal })).body
  }
  return {
    noun: 'point',
    id: point.id,
    atMs: point.atMs,
    reason: reasonOf(point),
    isRequested: (kind) =>
      kindOfPoint(point.reason) === 'requested' && (kind === 'app' || !OF_APP.test(point.reason)),
    state: new StateReader(
      point.size,
      chunks,
      point.snapshotBytes === undefined ? undefined : seek,
    ),
    tokens: [],
    logTimeMs: async () => (await persistently(() => client.status())).logTimeMs ?? 0,
    earlier: () =>
      all
        .slice(0, all.indexOf(point))
        .map((one) => pointSource(client, all, one, signal))
        .reverse(),
  }
}

export function backupSource(client: Client, repository: Repository, backup: StoredBackup): Source {
  return {
    noun: 'backup',
    id: backup.id,
    atMs: backup.atMs,
    reason: `cluster ${backup.clusterId.slice(0, 8)}`,
    isRequested: () => false,
    state: repository.stateOf(backup),
    readChunk: (name) => repository.read(PATHS.chunk(name)),
    tokens: backup.tokens,
    async logTimeMs() {
      const { clusterId, logTimeMs = 0 } = await persistently(() => client.status())
      if (clusterId === backup.clusterId) return logTimeMs
      // Another cluster has its own log time, so take the backup's and add the backup's age.
      return (await logTimeIn(repository, backup)) + Math.max(0, Date.now() - backup.atMs)
    },
    async *earlier() {
      for (const name of (await repository.names()).filter((one) => one < backup.name).reverse()) {
        // A damaged manifest must not hide the backups before it.
        const one = await repository.backup(name).catch(() => null)
        if (one !== null) yield backupSource(client, repository, one)
      }
    },
  }
}

/** The first piece of a snapshot is a type byte and its metadata (applied-state.ts). */
async function logTimeIn(repository: Repository, backup: StoredBackup): Promise<number> {
  const reading = new SnapshotReading(backup.stateBytes)
  let logTimeMs: number | undefined
  for await (const bytes of repository.snapshotOf(backup)) {
    reading.push(bytes, (piece) => {
      logTimeMs ??= Number(decodeJsonObject(piece.subarray(1))?.logTimeMs)
    })
    if (logTimeMs !== undefined) break
  }
  return logTimeMs ?? 0
}
