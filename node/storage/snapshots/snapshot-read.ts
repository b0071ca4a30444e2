/**
 * Reads a snapshot file from its start to its end and verifies it, a little at a time, so that the
 * event loop is not blocked.
 */
import { createHash } from 'node:crypto'
import { mark } from '../../../base/pure/marks.ts'
import type { Disk, DiskReader } from '../../../directory/disk.ts'
import { StorageError } from '../../../directory/storage-error.ts'
import { PIECE_BYTES_MAX, SnapshotReading } from './snapshot-format.ts'
import type { SnapshotMeta } from './snapshots.ts'

/**
 * The size of one read, which is processed without yielding: about a millisecond for the checksums,
 * plus the time to restore its pieces.
 */
const SLICE_BYTES = 128 * 1024
/**
 * From this size on, the file's hash is computed on a thread, which costs time and memory to start.
 */
export const THREADED_BYTES_MIN = 64 * 1024 * 1024

export interface SnapshotContent {
  readonly meta: SnapshotMeta
  /** SHA-256 of the file. */
  readonly checksum: string
}

/**
 * Calls `sink.done` once, with an error or the content. Never calls the sink synchronously. Returns
 * a function that cancels the read, after which the sink is not called.
 */
export function readSnapshot(
  disk: Disk,
  path: string,
  sink: {
    /** True promises that the sink keeps no piece, so that buffers can be reused. */
    readonly borrows?: boolean | undefined
    piece(bytes: Uint8Array): void
    done(error: StorageError | null, content: SnapshotContent | null): void
  },
): () => void {
  let reader: DiskReader | null = null
  let isWanted = true
  const end = (error: StorageError | null, content: SnapshotContent | null) => {
    isWanted = false
    reader?.close()
    sink.done(error, content)
  }
  const sizeBytes = disk.stat(path)?.sizeBytes ?? 0
  const reading = new SnapshotReading(sizeBytes, sink.borrows)
  const buffers: Uint8Array[] = []
  const hash = createHash('sha256')
  let threaded: Promise<string | StorageError> | undefined
  const finish = (meta: SnapshotMeta): void => {
    if (threaded === undefined) return end(null, { meta, checksum: hash.digest('hex') })
    void threaded.then((checksum) => {
      if (!isWanted) return
      if (typeof checksum === 'string') end(null, { meta, checksum })
      else end(checksum, null)
    })
  }
  const read = (open: DiskReader, at: number): void => {
    const wanted = Math.min(Math.max(SLICE_BYTES, reading.wantedBytes), PIECE_BYTES_MAX)
    const arrived = (error: StorageError | null, bytes: Uint8Array | null): void => {
      if (!isWanted) return
      if (error !== null || bytes === null) return end(error, null)
      if (sink.borrows) buffers.push(bytes)
      const next = at + bytes.length
      // The next read starts now, so that it overlaps with verifying these bytes.
      const isAhead = bytes.length > 0 && next < sizeBytes
      if (isAhead) read(open, next)
      if (threaded === undefined) hash.update(bytes)
      const fault =
        bytes.length === 0
          ? 'it ends too early'
          : reading.push(bytes, (piece) => {
              if (isWanted) sink.piece(piece)
            })
      if (!isWanted) return
      if (fault !== null) return end(corrupt(path, fault), null)
      const { meta, isWhole } = reading
      if (isWhole && meta !== null) return finish(meta)
      if (!isAhead) read(open, next)
    }
    // The two newest buffers cannot be reused: one is being verified, and the one before it may
    // hold the start of its first piece.
    open.read(at, wanted, arrived, buffers.length > 2 ? buffers.shift() : undefined)
  }
  try {
    reader = disk.reader(path)
    if (sizeBytes >= THREADED_BYTES_MIN) threaded = reader.sha256?.()
    read(reader, 0)
  } catch (failure) {
    if (!(failure instanceof StorageError)) throw failure
    disk.soon(() => {
      if (isWanted) end(failure, null)
    })
  }
  return () => {
    if (isWanted) reader?.close()
    isWanted = false
  }
}

export function corrupt(path: string, what: string): StorageError {
  mark('snapshots: a damaged snapshot is refused')
  return new StorageError('corrupt-snapshot', `The snapshot ${path} is damaged: ${what}.`, { path })
}
