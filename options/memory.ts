/**
 * What a node needs of its machine's memory, and the limits that follow from that.
 * docs/operating/storage.md has the measurements. Pure.
 */
import type { MachineMemory } from '../base/machine-memory.ts'
import { LIMITS } from './limits.ts'

const MIB = 1024 * 1024
/**
 * A busy node needs this much memory with an empty state: code, heap, buffers and the default
 * size of the history of changes that watches read.
 */
const BUSY_BYTES = 224 * MIB
/**
 * The memory needed for each byte of state. A member that installs the leader's snapshot holds both
 * its old state and the new one.
 */
const BYTES_PER_STATE_BYTE = 2.4
/**
 * The state may take at least this share of the memory, even on a machine with less than
 * BUSY_BYTES, because a quiet node needs far less than that.
 */
const STATE_SHARE_MIN = 1 / 16
const QUIET_BYTES = 80 * MIB
const DEFAULT_HISTORY_BYTES = 16 * MIB
/** Buffers have their full size from this much memory on. */
const AMPLE_BYTES = 2048 * MIB

/**
 * Returns the largest state with which a member can run, take and install snapshots, and restart.
 */
export function stateRoomOf(memoryBytes: number, historyBytes = DEFAULT_HISTORY_BYTES): number {
  const moreHistory = Math.max(0, historyBytes - DEFAULT_HISTORY_BYTES)
  const room = (memoryBytes - BUSY_BYTES) / BYTES_PER_STATE_BYTE - moreHistory
  return Math.floor(Math.max(room, memoryBytes * STATE_SHARE_MIN))
}

/** Returns the memory that a node needs for a state of this size. */
export function memoryFor(stateBytes: number): number {
  return Math.ceil(BUSY_BYTES + BYTES_PER_STATE_BYTE * stateBytes)
}

/**
 * Whether this much data may fit at all. The estimate is low on purpose: a node whose state exceeds
 * the limit for its memory must still start if it can, or nothing could be deleted.
 */
export function mayHold({ bytes, swapBytes }: MachineMemory, dataBytes: number): boolean {
  return memoryToHold(dataBytes) <= bytes + swapBytes
}

/** Returns the least memory for which `mayHold` is true. */
export function memoryToHold(dataBytes: number): number {
  return QUIET_BYTES + dataBytes
}

/**
 * Returns the factor by which buffer sizes are scaled down for this much memory. At the minimum, a
 * quarter, each buffer still holds the largest request twice.
 */
export function bufferShareOf(memoryBytes: number): number {
  return Math.min(1, Math.max(1 / 4, memoryBytes / AMPLE_BYTES))
}

/**
 * Returns how many transfers may hold a chunk in memory at once, or undefined if the machine has
 * enough memory to need no such limit.
 */
export function transfersMaxOf(memoryBytes: number): number | undefined {
  if (memoryBytes > AMPLE_BYTES) return undefined
  return Math.max(16, Math.floor((memoryBytes - 384 * MIB) / (8 * MIB)))
}

export function limitsFor(memoryBytes: number): Partial<Record<keyof typeof LIMITS, number>> {
  const scaled = (bytes: number): number => Math.floor(bytes * bufferShareOf(memoryBytes))
  // A node reads its whole log into memory at the start, so the log's size is limited by the
  // memory.
  const logBytes = Math.floor(memoryBytes / 8)
  return {
    unsavedBytesMax: scaled(LIMITS.unsavedBytesMax),
    inflightBytesMax: scaled(LIMITS.inflightBytesMax),
    pendingRequestBytesMax: scaled(LIMITS.pendingRequestBytesMax),
    snapshotLogBytesMax: Math.min(LIMITS.snapshotLogBytesMax, logBytes),
    snapshotLargeLogBytesMax: Math.min(LIMITS.snapshotLargeLogBytesMax, logBytes),
    snapshotPinnedBytesMax: Math.min(LIMITS.snapshotPinnedBytesMax, 2 * logBytes),
  }
}
