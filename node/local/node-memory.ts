/** The memory of this node's machine, and the check that its stored data fits into it. */

import { closeSync, openSync, readdirSync, readSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { type MachineMemory, machineMemory } from '../../base/machine-memory.ts'
import type { Log } from '../../options/log.ts'
import { mayHold, memoryToHold } from '../../options/memory.ts'
import { MEMORY_LIMIT_LEVEL } from '../../protocol/levels.ts'
import { shortageText } from '../runtime/monitors/memory-shortage.ts'
import {
  decodeRecordHeader,
  decodeSegmentHeader,
  RECORD_HEADER_BYTES,
  recordSeed,
  SEGMENT_HEADER_BYTES,
} from '../storage/wal/segment.ts'
import { StartError } from './start-error.ts'

/**
 * How often the memory is read again, because the limit of a container can change while it runs.
 */
const REREAD_MS = 10_000
const WAY_OUT =
  'Add memory or swap, or move the data directory to a larger machine. Then start the node, and delete keys or files'

/** `givenBytes` is the value of `--memory`. */
export function memoryGauge(givenBytes: number | null): () => MachineMemory {
  let memory = { bytes: givenBytes ?? 0, swapBytes: 0 }
  let dueMs = 0
  return () => {
    if (givenBytes === null && performance.now() >= dueMs) {
      memory = machineMemory()
      dueMs = performance.now() + REREAD_MS
    }
    return memory
  }
}

/**
 * Returns the size of the snapshot and the log. It goes by the sizes of the files, because opening
 * the log would already read it into memory.
 */
export function storedSize(directory: string): {
  readonly bytes: number
  readonly logBytes: number
} {
  // The log's last segment file in use is left out, because it may be nearly empty.
  const segments = sizesIn(join(directory, 'wal'), holdsEntries).slice(0, -1)
  const logBytes = segments.reduce((sum, bytes) => sum + bytes, 0)
  const snapshots = sizesIn(join(directory, 'snapshots'), (path) => path.endsWith('.snapshot'))
  return { bytes: logBytes + (snapshots.length === 0 ? 0 : Math.min(...snapshots)), logBytes }
}

/**
 * Throws StartError if the snapshot and the log cannot fit, and warns if they may not. `level` is
 * the feature level of the data.
 */
export function checkStoredData(
  directory: string,
  level: number,
  memory: MachineMemory,
  log: Log,
): void {
  const { bytes, logBytes } = storedSize(directory)
  // Replaying the log may add its size to the state, and the byte arrays that hold the keys
  // (state/kv/block.ts) are not completely full.
  const peakBytes = 1.25 * (bytes + logBytes)
  const text = `${shortageText('its snapshot and log', bytes, memory, memoryToHold(peakBytes))} ${WAY_OUT}.`
  if (level >= MEMORY_LIMIT_LEVEL && !mayHold(memory, bytes))
    throw new StartError(
      'memory',
      `${text} The data is unchanged. To try anyway, name a larger size with --memory.`,
    )
  if (!mayHold(memory, peakBytes)) log('warn', 'memory.short', { text })
}

/**
 * Whether a segment file has any entry. The log keeps many spare segments, in which no record has a
 * valid checksum.
 */
function holdsEntries(path: string): boolean {
  if (!path.endsWith('.wal')) return false
  const head = new Uint8Array(SEGMENT_HEADER_BYTES + RECORD_HEADER_BYTES)
  const file = openSync(path, 'r')
  try {
    readSync(file, head)
  } finally {
    closeSync(file)
  }
  const header = decodeSegmentHeader(head)
  if (typeof header === 'string') return false
  const seed = recordSeed(header.storageId, header.number)
  return typeof decodeRecordHeader(head, SEGMENT_HEADER_BYTES, seed) !== 'string'
}

function sizesIn(folder: string, counts: (path: string) => boolean): number[] {
  try {
    const paths = readdirSync(folder).map((name) => join(folder, name))
    return paths.filter(counts).map((path) => statSync(path).size)
  } catch {
    // A new node has no such folder, and the storage reports any other fault when it opens.
    return []
  }
}
