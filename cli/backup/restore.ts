/** `backup restore` and `backup refill`. */

import { join } from 'node:path'
import { nullIfDamaged } from '../../backup/damage.ts'
import { refillChunks } from '../../backup/refill.ts'
import { PATHS, type Repository, SALVAGED, type StoredBackup } from '../../backup/repository.ts'
import { inheritOwner } from '../../base/files/owner.ts'
import { advice, locally, onCluster, type Text } from '../../base/pure/advice.ts'
import { runWhole } from '../../base/pure/slices.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { CHECK_FILES, counted } from '../../diagnosis/objects.ts'
import { OBJECTS_FOLDER } from '../../directory/file-names.ts'
import { FORMER_TOKEN, formerTopics, setFormerTopics } from '../../directory/former-topics.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { freeBlobs } from '../../node/state/catalog/blobs.ts'
import { type Catalog, decodeObject } from '../../node/state/catalog/catalog.ts'
import { changePoint, releaseKept } from '../../node/state/catalog/points.ts'
import { type Chunk, chunksOfExtent, KEYS } from '../../node/state/catalog/records.ts'
import { DiskNotes } from '../../objects/in-node/disk-notes.ts'
import { LogReserve } from '../../objects/in-node/log-reserve.ts'
import { MarkedDisk } from '../../objects/in-node/marked-disk.ts'
import { dataFlag } from '../../options/data-flag.ts'
import { BATCH_MAX } from '../../protocol/object-names.ts'
import { EXIT, type Run, report, switchFlag, warn } from '../command.ts'
import { type RestoreSource, restoreFrom } from '../data/snapshot-restore.ts'
import { withFiles } from '../objects/requests.ts'
import { withProgress } from '../output/progress.ts'
import { openBackup, openRepository } from './given.ts'
import { hasOtherChunks, restoreChunks } from './restore-chunks.ts'
import {
  describe,
  OLD_DISKS,
  planOf,
  silenced,
  targetWords,
  topicLine,
  withBackups,
} from './restore-modes.ts'
import { gapLines, type SalvagedState, salvaged } from './salvaging.ts'

const ALL = Number.POSITIVE_INFINITY

/**
 * If a chunk is damaged, everything else is still restored. With `--salvage`, the same holds for a
 * damaged state. In both cases the exit code is 1.
 */
export const restore: Run = async (given) => {
  let lostCount = 0
  const unreadable: string[] = []
  const lost: Text[] = []
  const code = await restoreFrom(given, async (invocation, destination) => {
    const [repository, backup] = await openBackup(invocation)
    const { io, json } = invocation
    const { id, atMs, clusterId, missing } = backup
    if (!json) io.stdout.write(`${describe(backup)}\n`)
    const rest = switchFlag(invocation, 'salvage')
      ? await salvagedIfDamaged(repository, backup)
      : null
    if (rest)
      lost.push(
        `Backup ${id} is damaged, so only its intact part is restored.`,
        ...gapLines(rest.gaps),
        ...rest.losses,
      )
    const complete: RestoreSource['complete'] = async (old, made) => {
      const catalog = old.applied.changes?.catalog
      const { path, objectsDir, isDrill, invites } = destination
      const isStateOnly = switchFlag(invocation, 'state-only')
      const lines = [] as Text[]
      if (catalog) {
        const tokens = backup.tokens.map((one) => FORMER_TOKEN + one)
        setFormerTopics(nodeDisk, path, [...formerTopics(nodeDisk, path), ...tokens])
        dropPoints(catalog)
        // A salvaged state lacks the cluster secret, so the backup's tokens cannot show whether the
        // topic is the old one.
        lines.push(
          old.record.reason === SALVAGED
            ? 'The role tokens are new. Generated S3 keys stay valid only under the old topic.'
            : await topicLine(invocation, destination, old, backup),
        )
      }
      const folder = objectsDir ?? join(path, OBJECTS_FOLDER)
      const hasNewer = catalog?.store && (await hasOtherChunks(folder, catalog))
      if (catalog?.store && !isStateOnly) {
        const member = old.record.configuration.nextMemberId
        const source = {
          chunks: catalog.chunks('', '', ALL),
          read: ({ name }: Chunk) =>
            repository.read(PATHS.chunk(name)).catch((error) => {
              if (error.fault === 'unreadable') unreadable.push(error.message)
              return nullIfDamaged(error)
            }),
        }
        const chunks = await withProgress(
          invocation,
          { label: 'restoring files', unit: 'bytes', total: backup.chunkBytes },
          (advance) => restoreChunks(source, catalog, { folder, member, advance }),
        )
        lostCount = chunks.size
        if (lostCount > 0)
          for (const file of filesWith(catalog, chunks))
            lost.push(escapeControls(`Damaged: ${file}`))
      }
      if (invites && objectsDir !== null && catalog?.store && !isStateOnly)
        await markFolder(path, objectsDir, catalog.store.id)
      // If the restore is incomplete, the operator may want chunks that only the old disks still
      // have. Garbage collection then stays paused, so that it does not delete them.
      const resumesCollection =
        invites && lostCount === 0 && rest === null && !isStateOnly && !hasNewer
      if (hasNewer)
        lines.push(
          `${folder} has the data of files that are not in this backup. It stays until you resume the collection.`,
        )
      if (resumesCollection && !isDrill && catalog?.store) lines.push(OLD_DISKS)
      const left = [
        ...(isStateOnly || unreadable.length > 0
          ? [`backup refill ${targetWords(invocation)}`]
          : []),
        ...(resumesCollection ? [] : ['files check', 'files resume-collection']),
      ]
      if (catalog?.store && left.length > 0)
        lines.push(
          'When all machines have joined, run:',
          ...left.map((one) => advice`  ${locally(`${one} ${dataFlag(path)}`)}`),
        )
      const [state, line] = isDrill
        ? silenced(old)
        : await withBackups(invocation, [repository, backup], old, made)
      return { state, resumesCollection, lines: [line, ...lines] }
    }
    return {
      snapshot: { name: `backup ${id}`, chunks: rest?.chunks() ?? repository.snapshotOf(backup) },
      what: [...planOf(invocation, repository), ...lost],
      fields: {
        backup: { id, atMs, clusterId, isWhole: missing.length === 0 && rest === null },
        lost,
      },
      complete,
    }
  })
  if (switchFlag(given, 'dry-run')) return code
  for (const line of lost) warn(given.io, line)
  if (unreadable.length > 0)
    warn(
      given.io,
      `${counted(unreadable.length, 'chunk')} could not be read, and may be intact: ${unreadable[0]}. Once the target can read them, \`backup refill\` adds them`,
    )
  if (lostCount > unreadable.length)
    warn(
      given.io,
      advice`the backup has lost ${counted(lostCount - unreadable.length, 'chunk')}. All else is restored; \`${onCluster(`backup verify ${targetWords(given)}`)}\` names the files`,
    )
  return lostCount > 0 || lost.length > 0 ? EXIT.error : code
}

async function salvagedIfDamaged(
  repository: Repository,
  backup: StoredBackup,
): Promise<SalvagedState | null> {
  const blobs = await repository.stateOf(backup).blobs().catch(nullIfDamaged)
  return blobs === null ? salvaged(repository, backup) : null
}

/** Yields `BUCKET/KEY` of each file that has one of these chunks. */
function* filesWith(catalog: Catalog, chunks: ReadonlySet<string>): Generator<string> {
  for (const { key, value } of catalog.table.scan(KEYS.object('', '').slice(0, 1)))
    if (
      decodeObject(value)
        .extents.flatMap(chunksOfExtent)
        .some(({ name }) => chunks.has(name))
    )
      yield key.slice(1)
}

/**
 * Records `objectsDir` in the data directory as the folder of its chunks, so that `service install`
 * finds it. A folder with other contents may belong to another node. It is not marked here, and the
 * node checks it when it starts.
 */
async function markFolder(directory: string, objectsDir: string, store: string): Promise<void> {
  const others = (): string[] =>
    nodeDisk.list(objectsDir).filter((name) => ![store, 'lost+found'].includes(name))
  if (others().length > 0) return
  const reserve = new LogReserve(directory, () => ({ bytes: 0, bytesMax: 0, historyBytes: 0 }))
  await new MarkedDisk({ directory, objectsDir }, new DiskNotes(directory), reserve).accept()
  for (const marker of others()) inheritOwner(join(objectsDir, marker))
}

/**
 * Removes the restore points from the catalog, and the deleted files that they keep, because a
 * backup does not hold their data.
 */
function dropPoints(catalog: Catalog): void {
  for (const { blob } of catalog.points())
    runWhole(changePoint(catalog, { type: 'removePoint', point: blob }))
  runWhole(
    releaseKept(
      catalog,
      catalog.keptBlobs('', ALL).map(([blob]) => blob),
    ),
  )
  while (catalog.garbage('', 1).length > 0)
    runWhole(freeBlobs(catalog, { type: 'freeBlobs', blobs: catalog.garbage('', BATCH_MAX) }))
}

export const refill: Run = (invocation) =>
  withFiles(invocation, 'admin', async (client) => {
    const repository = await openRepository(invocation, invocation.args[0], client)
    const stage = { label: 'refilling', unit: 'bytes', total: null } as const
    const counts = await withProgress(invocation, stage, (advance) =>
      refillChunks(client, repository, advance),
    )
    report(invocation, counts, [
      `Refilled ${counted(counts.refilled, 'chunk')}.`,
      ...(counts.lost > 0
        ? [advice`No backup has ${counted(counts.lost, 'further chunk')}. See: ${CHECK_FILES}`]
        : []),
    ])
    return counts.lost > 0 ? EXIT.error : EXIT.ok
  })
