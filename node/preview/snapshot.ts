/**
 * Reads snapshots and backups of the preview, the version before the first release. They have the
 * released file format and version number, but different pieces. The fields of the first piece tell
 * them apart: every release writes `movedMs` and `maxStateBytes` there.
 */

import { decodeAsciiJson } from '../../base/pure/ascii-json.ts'
import { type Checked, integer, objectOf } from '../../base/pure/shapes.ts'
import type { Disk } from '../../directory/disk.ts'
import { StorageError } from '../../directory/storage-error.ts'
import { MalformedError } from '../../protocol/bytes.ts'
import type { Restorer, StateMachine } from '../state/machine.ts'
import { PieceJoiner } from '../state/pieces.ts'
import { SnapshotReading } from '../storage/snapshots/snapshot-format.ts'
import type { SnapshotInfo, SnapshotStorage } from '../storage/snapshots/snapshots.ts'
import { promised } from '../storage/storage.ts'
import { Deduplication } from './deduplication.ts'

/** The first byte of a piece. */
const PART = { meta: 0, sessions: 1, machine: 2, keys: 3 } as const
const META_FIELDS = 'hash hashVersion hashes index keys logTimeMs moves sessions'
const CHUNK_BYTES = 64 * 1024

const isMeta = objectOf({
  logTimeMs: integer(0),
  moves: integer(0),
  sessions: integer(0),
  keys: integer(0),
})
type Meta = Checked<typeof isMeta>

export interface PreviewState {
  readonly machine: StateMachine
  readonly deduplication: Deduplication
}

/** The data is intact, but the state machine cannot read it. */
export class OtherMachineError extends Error {
  override readonly name = 'OtherMachineError'
}

/** Runs code of the state machine, and turns any exception into OtherMachineError. */
export function inMachine<T>(run: () => T): T {
  try {
    return run()
  } catch (error) {
    throw new OtherMachineError(error instanceof Error ? error.message : String(error))
  }
}

/**
 * Whether the file is a snapshot of the preview. Reads only as far as its first piece, and returns
 * false if it is damaged up to there.
 */
export function isPreviewSnapshot(disk: Disk, path: string): boolean {
  const sizeBytes = disk.stat(path)?.sizeBytes ?? 0
  const reading = new SnapshotReading(sizeBytes)
  const pieces: Uint8Array[] = []
  for (let at = 0; at < sizeBytes && pieces.length === 0; at += CHUNK_BYTES) {
    const bytes = disk.readPart(path, at, CHUNK_BYTES) ?? new Uint8Array(0)
    if (reading.push(bytes, (piece) => pieces.push(piece)) !== null) break
  }
  return pieces[0] !== undefined && metaIn(pieces[0]) !== null
}

function metaIn(piece: Uint8Array): Meta | null {
  const meta = piece[0] === PART.meta ? decodeAsciiJson(piece.subarray(1)) : null
  return isMeta(meta) && Object.keys(meta).sort().join(' ') === META_FIELDS ? meta : null
}

/**
 * Rejects with StorageError when the file is damaged, else with OtherMachineError when `restorer`
 * refuses the records.
 */
export async function loadPreviewSnapshot(
  snapshots: SnapshotStorage,
  info: SnapshotInfo,
  restorer: Restorer,
): Promise<PreviewState> {
  const reader = pieceReader(restorer)
  const failures: unknown[] = []
  // The file is verified to its end first: damage explains whatever else has failed.
  await promised((done) => {
    snapshots.load(info, {
      piece: (piece) => {
        try {
          if (failures.length === 0) reader.write(piece)
        } catch (error) {
          failures.push(error)
        }
      },
      done,
    })
  })
  try {
    if (failures.length > 0) throw failures[0]
    return reader.finish()
  } catch (error) {
    if (!(error instanceof MalformedError)) throw error
    const what = `The preview's snapshot at index ${info.index} is damaged: ${error.message}.`
    throw new StorageError('corrupt-snapshot', what)
  }
}

function pieceReader(restorer: Restorer): {
  write(piece: Uint8Array): void
  finish(): PreviewState
} {
  const deduplication = new Deduplication()
  const joiners = new Map<number | undefined, PieceJoiner>([
    [PART.sessions, new PieceJoiner((record) => deduplication.restoreSessions(record))],
    [PART.machine, new PieceJoiner((record) => inMachine(() => restorer.write(record)))],
    [PART.keys, new PieceJoiner((record) => deduplication.restoreKeys(record))],
  ])
  let meta: Meta | null = null
  return {
    write(piece) {
      if (meta === null) {
        meta = metaIn(piece)
        if (meta === null)
          throw new MalformedError(
            'its first piece was not written by the preview, the version before 0.1.0',
          )
        return deduplication.restoreTime(meta)
      }
      const joiner = joiners.get(piece[0])
      if (joiner === undefined) throw new MalformedError(`a piece has the unknown type ${piece[0]}`)
      joiner.write(piece.subarray(1))
    },
    finish() {
      for (const joiner of joiners.values()) joiner.finish()
      const { sessions, keys } = deduplication.counts
      if (sessions !== meta?.sessions || keys !== meta.keys) {
        throw new MalformedError(
          'the snapshot holds fewer sessions or idempotency keys than it announces',
        )
      }
      return { machine: inMachine(() => restorer.finish()), deduplication }
    },
  }
}
