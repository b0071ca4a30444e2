/**
 * Makes a snapshot file of an earlier feature level. A download begins with the size and checksum,
 * so the snapshot is first written to an unlinked temporary file.
 */
import { createHash } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  decodeConfigurationRecord,
  encodeConfigurationRecord,
} from '../../node/raft/configuration.ts'
import type { Runtime } from '../../node/runtime/runtime.ts'
import type { Backup } from '../../node/service.ts'
import { pieceAtLevel } from '../../node/state/applied-state.ts'
import { recordAtLevel } from '../../node/state/earlier-levels.ts'
import { SnapshotReading } from '../../node/storage/snapshots/snapshot-format.ts'
import { ByteWriter } from '../../protocol/bytes.ts'
import { errorBody } from '../../protocol/protocol.ts'
import { clusterError } from '../errors.ts'
import type { Span } from '../segments/cutter.ts'
import { withSnapshotFile } from './node-host.ts'
import { snapshotSpans } from './snapshot-spans.ts'
import { openNameless, WRITE_BYTES } from './spilling-pieces.ts'
import { betweenEntries, streamState } from './state-stream.ts'

export interface DownloadParts {
  readonly runtime: Runtime
  readonly directory: string
  /**
   * Whether the state may be cloned. A hand-written state machine may assume that there is only one
   * clone at a time, and the node's own snapshots use that one.
   */
  readonly mayClone: boolean
}

type Source = Pick<Backup['info'], 'clusterId' | 'index' | 'term'> & {
  readonly spans: AsyncIterable<Span> | Iterable<Span>
}

/** The node must have caught up. Rejects with LevelError if `level` cannot hold the state. */
export async function snapshotAtLevel(
  parts: DownloadParts,
  level: number,
  signal: AbortSignal,
): Promise<Backup> {
  const { runtime, directory, mayClone } = parts
  const store = (source: Source): Promise<Backup> =>
    stored(directory, source, signal).catch(({ message }: Error) => {
      const text = `this node cannot write a snapshot of level ${level} to ${directory}: ${message}`
      throw clusterError(errorBody('internal', text))
    })
  if (!mayClone)
    return withSnapshotFile(runtime, (size, bytes) => converted(size, bytes, level).then(store))
  const stream = await betweenEntries(runtime, () =>
    streamState({ runtime, sleep }, 'backup', level),
  )
  return store(stream).finally(stream.close)
}

/** Converts the snapshot file of a custom machine. */
async function converted(
  size: number,
  file: AsyncIterable<Uint8Array>,
  level: number,
): Promise<Source> {
  const reading = new SnapshotReading(size)
  const parts = file[Symbol.asyncIterator]()
  const waiting: Uint8Array[] = []
  const readMore = async (): Promise<void> => {
    const { value, done } = await parts.next()
    const fault = done
      ? 'it ends too early'
      : reading.push(value, (piece) => void waiting.push(pieceAtLevel(piece, level)))
    if (fault !== null)
      throw clusterError(errorBody('internal', `this node's snapshot cannot be read: ${fault}`))
  }
  async function* pieces(): AsyncGenerator<Uint8Array> {
    for (; !reading.isWhole; await readMore()) yield* waiting.splice(0)
    yield* waiting
  }
  while (reading.meta === null) await readMore()
  const { configuration, ...id } = reading.meta
  const record = decodeConfigurationRecord(configuration.payload)
  if (record === null) throw new Error('bug: this node has written a malformed configuration')
  const payload = encodeConfigurationRecord(recordAtLevel(record, level))
  const meta = { ...id, configuration: { ...configuration, payload } }
  return { ...id, spans: snapshotSpans(meta, pieces(), false) }
}

async function stored(directory: string, source: Source, signal: AbortSignal): Promise<Backup> {
  const { clusterId, index, term, spans } = source
  const file = await openNameless(directory)
  const hash = createHash('sha256')
  const close = (): void => void file.close().catch(() => {})
  let batch = new ByteWriter()
  let sizeBytes = 0
  const flush = async (): Promise<void> => {
    signal.throwIfAborted()
    hash.update(batch.since(0))
    sizeBytes += batch.length
    await file.append(batch.since(0))
    await file.datasync()
    batch = new ByteWriter(batch.room)
  }
  try {
    for await (const { framing, content } of spans) {
      if (framing) batch.raw(framing)
      if (batch.raw(content).length >= WRITE_BYTES) await flush()
    }
    await flush()
  } catch (error) {
    close()
    throw error
  }
  return {
    info: { clusterId, index, term, sizeBytes, checksum: hash.digest('hex') },
    read: (offset, length, done) =>
      void file.read(new Uint8Array(length), 0, length, offset).then(
        ({ buffer, bytesRead }) => done(buffer.subarray(0, bytesRead)),
        () => done(null),
      ),
    close,
  }
}
