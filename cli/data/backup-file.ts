/**
 * Reads the snapshot file of `snapshot restore`: parses its header, and copies it into a snapshot
 * folder with verification.
 */

import { createHash } from 'node:crypto'
import { advice, locally } from '../../base/pure/advice.ts'
import type { Disk } from '../../directory/disk.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { levelOfConfiguration, refuseNewerData } from '../../node/storage/data-level.ts'
import { openSnapshots } from '../../node/storage/snapshots/snapshot-folder.ts'
import {
  decodeSnapshotHeader,
  refuseNewerSnapshot,
  SNAPSHOT_HEADER_BYTES,
  snapshotHeaderBytes,
} from '../../node/storage/snapshots/snapshot-format.ts'
import type { SnapshotOffer } from '../../node/storage/snapshots/snapshots.ts'
import { promised } from '../../node/storage/storage.ts'
import { backupBytesIn, TRAILER_BYTES } from '../../protocol/etcd/snapshot-trailer.ts'
import { CommandError, type Invocation } from '../command.ts'
import { withOutput } from '../output/output-file.ts'
import { type Advance, withProgress } from '../output/progress.ts'
import type { InputStream } from './input-stream.ts'

const CHUNK_BYTES = 1 << 20
const NOTHING = new Uint8Array(0)

export interface BackupFile {
  readonly path: string
  /** The name used in messages: the path, or `stdin`. */
  readonly name: string
  readonly offer: SnapshotOffer
}

/**
 * Returns the error for a damaged snapshot. Its hint is about the snapshot, not about a node's
 * data.
 */
export function damaged(message: string): CommandError {
  const hint = 'Restore another snapshot: this one cannot be trusted'
  return new CommandError('corrupt-snapshot', message, hint)
}

/**
 * Parses the header and computes the file's SHA-256. Throws CommandError `corrupt-snapshot`, or
 * StorageError.
 */
export async function readBackup(
  invocation: Invocation,
  path: string,
  name = path,
): Promise<BackupFile> {
  const fileBytes = nodeDisk.stat(path)?.sizeBytes ?? 0
  // The file may have assets and a trailer after the snapshot. Those are not verified here, and the
  // snapshot has checksums of its own.
  const tail = nodeDisk.readPart(path, Math.max(0, fileBytes - TRAILER_BYTES), TRAILER_BYTES)
  const sizeBytes = backupBytesIn(fileBytes, tail ?? NOTHING)
  const length = headerBytesOf(nodeDisk.readPart(path, 0, SNAPSHOT_HEADER_BYTES) ?? NOTHING, name)
  const header = decodeSnapshotHeader(nodeDisk.readPart(path, 0, length) ?? NOTHING)
  if (typeof header === 'string') throw damaged(`${name} is not a snapshot: ${header}`)
  refuseNewerData(levelOfConfiguration(header.meta.configuration.payload), `The snapshot ${name}`)
  const hash = createHash('sha256')
  await eachChunk(invocation, { label: 'checking', path, sizeBytes }, (bytes) => hash.update(bytes))
  const { clusterId, index, term } = header.meta
  return { path, name, offer: { clusterId, index, term, sizeBytes, checksum: hash.digest('hex') } }
}

/** Like `readBackup`, for a stream. The stream is first written to `path`. */
export async function receiveBackup(
  invocation: Invocation,
  { name, chunks }: InputStream,
  path: string,
): Promise<BackupFile> {
  await withOutput(invocation, path, (write) =>
    withProgress(
      invocation,
      { label: 'receiving', unit: 'bytes', total: null },
      async (advance) => {
        let isFirst = true
        for await (const chunk of chunks) {
          // Check the header early, because a stream that is not a snapshot may never end.
          if (isFirst && chunk.length >= SNAPSHOT_HEADER_BYTES) headerBytesOf(chunk, name)
          isFirst = false
          await write(chunk)
          advance(chunk.length)
        }
      },
    ),
  )
  return readBackup(invocation, path, name)
}

/**
 * Copies the snapshot into `folder`, because the storage code verifies and loads only files in a
 * snapshot folder.
 */
export async function copyBackup(
  invocation: Invocation,
  { path, offer }: BackupFile,
  folder: string,
): Promise<void> {
  const receiver = openSnapshots({ disk: nodeDisk, directory: folder }).receive(offer)
  await eachChunk(invocation, { label: 'copying', path, sizeBytes: offer.sizeBytes }, (bytes) =>
    promised((done) => receiver.write(bytes, done)),
  )
  await promised((done) => receiver.finish(done))
}

/** Wraps the real disk so that its readers report the bytes they read to `advance`. */
export function countingDisk(advance: Advance): Disk {
  return {
    ...nodeDisk,
    reader(path) {
      const reader = nodeDisk.reader(path)
      return {
        read: (position, length, done) =>
          reader.read(position, length, (error, bytes) => {
            advance(bytes?.length ?? 0)
            done(error, bytes)
          }),
        close: () => reader.close(),
      }
    },
  }
}

function headerBytesOf(head: Uint8Array, name: string): number {
  refuseNewerSnapshot(head, `The snapshot ${name}`)
  const length = snapshotHeaderBytes(head)
  if (typeof length === 'number') return length
  const what = `${name} is not a snapshot: ${length}`
  if (head[0] !== 0x1f || head[1] !== 0x8b) throw damaged(what)
  const hint = advice`It is compressed: gunzip < FILE | ${locally('snapshot restore - --data DIR')}`
  throw new CommandError('corrupt-snapshot', what, hint)
}

function eachChunk(
  invocation: Invocation,
  {
    label,
    path,
    sizeBytes,
  }: { readonly label: string; readonly path: string; readonly sizeBytes: number },
  take: (bytes: Uint8Array) => unknown,
): Promise<void> {
  return withProgress(invocation, { label, unit: 'bytes', total: sizeBytes }, async (advance) => {
    for (let at = 0; at < sizeBytes; at += CHUNK_BYTES) {
      const bytes = nodeDisk.readPart(path, at, Math.min(CHUNK_BYTES, sizeBytes - at)) ?? NOTHING
      await take(bytes)
      advance(bytes.length)
    }
  })
}
