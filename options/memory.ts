/**
 * What a node needs of its machine's memory, and the limits that follow from that.
 * docs/operating/storage.md has the measurements. Pure.
 */
import type { MachineMemory } from '../base/machine-memory.ts'
import { LIMITS } from './limits.ts'

const MIB = 1024 * 1024
/** A busy node needs this much with an empty state: code, heap, buffers and the default history. */
const BUSY_BYTES = 224 * MIB
/** A member that installs the leader's snapshot holds its old state and the new one. */
const BYTES_PER_STATE_BYTE = 2.4
/** Even a machine below BUSY_BYTES may fill this share, since a quiet node needs far less. */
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

/** Returns the memory that gives room for a state of this size. */
export function memoryFor(stateBytes: number): number {
  return Math.ceil(BUSY_BYTES + BYTES_PER_STATE_BYTE * stateBytes)
}

/**
 * Whether this much data may fit at all. The estimate is low on purpose: a node that is over its
 * room must still start if it can, or nothing could be deleted.
 */
export function mayHold({ bytes, swapBytes }: MachineMemory, dataBytes: number): boolean {
  return memoryToHold(dataBytes) <= bytes + swapBytes
}

/** Returns the least memory for which `mayHold` is true. */
export function memoryToHold(dataBytes: number): number {
  return QUIET_BYTES + dataBytes
}

/** Returns the factor for buffers. At a quarter, each still holds the largest request twice. */
export function bufferShareOf(memoryBytes: number): number {
  return Math.min(1, Math.max(1 / 4, memoryBytes / AMPLE_BYTES))
}

/** Returns how many transfers may each hold a chunk on a small machine. */
export function transfersMaxOf(memoryBytes: number): number | undefined {
  if (memoryBytes > AMPLE_BYTES) return undefined
  return Math.max(16, Math.floor((memoryBytes - 384 * MIB) / (8 * MIB)))
}

export function limitsFor(memoryBytes: number): Partial<Record<keyof typeof LIMITS, number>> {
  const scaled = (bytes: number): number => Math.floor(bytes * bufferShareOf(memoryBytes))
  // A start reads the whole log into memory.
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
