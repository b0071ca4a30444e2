/**
 * What an export reads: a running cluster, or a backup. Both provide a snapshot and the chunks of
 * its files. In a cluster, a *hold* keeps those chunks from being deleted during the export.
 */
import { randomBytes } from 'node:crypto'
import { CommandError } from '../../base/command-error.ts'
import {
  holdPoint,
  persistently,
  reachableChunk,
  statusAtStart,
  whileRenewing,
} from '../../client/admin/cluster-calls.ts'
import type { Client } from '../../client/client.ts'
import { askFiles } from '../../client/file-requests.ts'
import { earlierTokensOf } from '../../hosting/access.ts'
import type { EarlierTokens } from '../../protocol/host-answers.ts'
import { ID_DIGITS } from '../../protocol/object-names.ts'
import { PATHS, type Repository, type StoredBackup } from '../repository.ts'
import { snapshotFrom } from '../state-copy.ts'

export interface Snapshot {
  /** The id of the hold, or the name of the backup, that keeps the snapshot's chunks. */
  readonly id: string
  readonly clusterId: string
  readonly index: number
  readonly atMs: number
  /** The number of the backup, or null. */
  readonly backup: number | null
  readonly sizeBytes: number
  readonly chunks: AsyncIterable<Uint8Array>
}

export interface Source {
  /** An export is resumed only from a source of the same name. */
  readonly name: string
  /** Calls `read` with a snapshot, and with a new one after a transient failure. */
  capture<T>(read: (snapshot: Snapshot) => Promise<T>): Promise<T>
  /** Keeps the chunks of a captured snapshot while `work` runs. */
  holding<T>(id: string, work: () => Promise<T>): Promise<T>
  release(id: string): Promise<void>
  /** Returns the admin tokens that may have signed the apps. */
  tokens(id: string): Promise<EarlierTokens>
  /** Throws CommandError `bad-file` if only this chunk is at fault. */
  readChunk(name: string): Promise<Uint8Array>
}

export async function clusterSource(client: Client, signal: AbortSignal): Promise<Source> {
  const { clusterId, machine } = await statusAtStart(client, signal, 'an export')
  if (machine !== null) throw customMachine()
  // A failure to remove the hold is ignored, because it expires by itself.
  const release = async (blob: string): Promise<void> =>
    void (await askFiles(client, 'removePoint', { blob }).catch(() => {}))
  return {
    name: `cluster ${clusterId}`,
    async capture(read) {
      const id = randomBytes(ID_DIGITS / 2).toString('hex')
      const attempt = async () =>
        read({ id, atMs: Date.now(), backup: null, ...(await snapshotFrom(client, signal)) })
      await holdPoint(client, id, 'begin', signal)
      return whileRenewing(client, id, () => persistently(attempt, { signal })).catch(
        async (error) => {
          await release(id)
          throw error
        },
      )
    },
    async holding(id, work) {
      // Take the hold again, because it expires during a long interruption. Blobs never change, so
      // those that still exist belong to the same instant.
      await holdPoint(client, id, 'begin', signal)
      await holdPoint(client, id, 'taken', signal)
      return whileRenewing(client, id, work)
    },
    release,
    tokens: () => persistently(() => earlierTokensOf({ client }), { signal }),
    async readChunk(name) {
      const bytes = await reachableChunk(client, name, signal).catch((error: CommandError) => {
        if (error.code !== 'not-found') throw error
        throw new CommandError(
          'bad-file',
          "it was deleted or replaced after the export's instant, and the cluster no longer keeps it",
        )
      })
      if (bytes !== null) return bytes
      throw new CommandError('bad-file', `the cluster has no reachable copy of chunk ${name}`)
    },
  }
}

/**
 * Reads from a backup. A resumed export continues with the backup that it began with, even if "the
 * newest" or "a day ago" now means another one. If the caller has named a backup by its number
 * (`isNumbered`), it must be that one.
 */
export function backupSource(
  repository: Repository,
  backup: StoredBackup,
  isNumbered: boolean,
): Source {
  const { name, clusterId, index, atMs, stateBytes: sizeBytes } = backup
  return {
    name: `the backups of target ${repository.id}`,
    capture: (read) =>
      read({
        id: name,
        clusterId,
        index,
        atMs,
        backup: backup.id,
        sizeBytes,
        chunks: repository.snapshotOf(backup),
      }),
    async holding(id, work) {
      const isKept = (await repository.names()).includes(id)
      if (isKept && (id === name || !isNumbered)) return work()
      throw new CommandError(
        'not-empty',
        `the unfinished export needs backup ${Number.parseInt(id, 10)}, but ${isKept ? `backup ${backup.id} is named` : 'that was pruned'}`,
        'Name a new folder',
      )
    },
    release: async () => {},
    tokens: async (id) => ({ trusted: (await repository.backup(id)).tokens, retired: [] }),
    readChunk: (chunk) => repository.read(PATHS.chunk(chunk)),
  }
}

export function customMachine(): CommandError {
  return new CommandError(
    'unsupported',
    'an export needs the key-value store, but this cluster has a custom state machine',
  )
}
