/** Streams a snapshot from a clone of this node's state, for a restore point or a backup. */

import type { AccessRecord } from '../../node/raft/configuration.ts'
import type { Captured, Replica } from '../../node/replica/replica.ts'
import type { Runtime } from '../../node/runtime/runtime.ts'
import { metaOf } from '../../node/snapshots/snapshot-taking.ts'
import type { StateRestorer } from '../../node/state/applied-state.ts'
import { errorBody } from '../../protocol/protocol.ts'
import { clusterError, ObjectError } from '../errors.ts'
import type { StateStream } from '../host.ts'
import { onlyTables, snapshotSpans } from './snapshot-spans.ts'
import { SpillingPieces } from './spilling-pieces.ts'

/**
 * After this many bytes of writes, the rest of the stream is spilled to disk and the clone is
 * released. That bounds the memory of old data that the clone keeps alive.
 */
const CLONE_LOG_BYTES_MAX = 16 * 1024 * 1024
const POLL_MS = 100
/** Other work runs after this many pieces, which take a few milliseconds. */
const TURN_PIECES = 4

interface StreamParts {
  readonly runtime: Runtime
  /** The data directory. A simulated node has none, and keeps its clone. */
  readonly directory?: string
  readonly sleep: (ms: number) => Promise<void>
}

/**
 * Call it between two log entries. A restore point gets only the keys and the catalog.
 */
export function streamState(
  { runtime, directory, sleep }: StreamParts,
  use: 'point' | 'backup',
): StateStream {
  const { replica, clusterId } = runtime
  const captured = replica?.capture({ hasHistory: false })
  if (!replica || !clusterId || !captured)
    throw clusterError(errorBody('internal', 'this node has no sound state; use another node'))
  const source = new SpillingPieces(begun(captured.pieces()))
  const unwatch = directory ? watchLog(replica, () => void source.spill(directory)) : () => {}
  const close = (): void => {
    unwatch()
    source.close()
  }
  async function* checked(checker: StateRestorer): AsyncGenerator<Uint8Array> {
    try {
      for (let count = 1, piece = await source.next(); piece; piece = await source.next()) {
        checker.write(piece)
        yield piece
        if (count++ % TURN_PIECES === 0) await sleep(0)
      }
      checker.finish()
    } catch (error) {
      if (error instanceof ObjectError) throw error
      const text = `this node cannot make a snapshot: ${(error as Error).message}`
      throw clusterError(errorBody('internal', text))
    } finally {
      close()
    }
  }
  const pieces = checked(runtime.stateChecker())
  const isKeyValue = captured.configuration.record.settings.machine === undefined
  return {
    clusterId,
    index: captured.id.index,
    // The estimated size of a custom machine grows with each command. Using it would keep changing
    // the segment size, so that snapshots would share no segments.
    estimatedBytes: isKeyValue ? replica.quota.size.bytes : 0,
    spans:
      use === 'point'
        ? snapshotSpans(metaOf(clusterId, withoutSecrets(captured)), onlyTables(pieces), true)
        : snapshotSpans(metaOf(clusterId, captured), pieces, isKeyValue),
    close,
  }
}

/**
 * The disks for chunks may be less protected than the data directory, so the header of a restore
 * point has none of the configuration's secrets. It keeps only the epochs, by which `undo app`
 * knows the tokens of that time.
 */
function withoutSecrets(captured: Captured): Captured {
  const { index, record } = captured.configuration
  const { epoch = 0, rekeying } = record.access ?? {}
  const access: AccessRecord = {
    epoch,
    ...(rekeying && { rekeying }),
    secret: '0'.repeat(64),
    earlier: [],
    invites: [],
    changedAtMs: 0,
    earlierUntilMs: 0,
    revoked: false,
  }
  return {
    ...captured,
    configuration: { index, record: { ...record, access } },
  }
}

/**
 * Starts the generator. One that has not started skips its `finally` when it is closed, and so
 * would never release the clone.
 */
function begun(pieces: Iterable<Uint8Array>): Iterator<Uint8Array> {
  const iterator = pieces[Symbol.iterator]()
  const first = [iterator.next()]
  return {
    next: () => first.pop() ?? iterator.next(),
    return: () => iterator.return?.() ?? { done: true, value: undefined },
  }
}

/**
 * Calls `outgrown` once, when the state may have moved far from the present one: after many writes,
 * or after a snapshot, which may be one from the leader. Returns a function that cancels.
 */
function watchLog({ raft }: Replica, outgrown: () => void): () => void {
  const { payloadBytes, firstIndex } = raft.log
  const timer = setInterval(() => {
    const { log } = raft
    if (log.firstIndex === firstIndex && log.payloadBytes < payloadBytes + CLONE_LOG_BYTES_MAX)
      return
    clearInterval(timer)
    outgrown()
  }, POLL_MS).unref()
  return () => clearInterval(timer)
}

export function betweenEntries<T>(runtime: Runtime, look: () => T): Promise<T> {
  return new Promise((resolve, reject) => {
    const attempt = (): void => {
      try {
        if (runtime.isReadable(attempt)) resolve(look())
      } catch (error) {
        reject(error)
      }
    }
    attempt()
  })
}
