/** Computes how much of the data directory's disk files must leave to the log and the snapshots. */
import type { StatsFs } from 'node:fs'
import { readdir, stat, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import { LOG_FOLDER, SNAPSHOT_FOLDER } from '../../directory/file-names.ts'
import { LIMITS } from '../../options/limits.ts'
import type { LogRoom } from '../host.ts'

const MIB = 1024 * 1024
/**
 * Even an empty state needs space for the log up to its first snapshot, and for four more of the
 * log's 16 MiB files, at its tail and head.
 */
const EMPTY_BYTES = LIMITS.snapshotLogBytes + 64 * MIB
/** The longest log, and the sixteen log files that are kept for reuse. */
const LOG_BYTES_MAX = LIMITS.snapshotLargeLogBytesMax + 256 * MIB
/** Space for the state to grow to `max-state` is reserved, up to this share of the disk. */
const GROWTH_SHARE = 0.1
const CRAMPED_MARGIN_BYTES_MAX = 64 * MIB
/** The volumes of Btrfs and ZFS have their own device numbers, but share their free space. */
const POOLED_TYPES = [0x9123_683e, 0x2fc1_2fc1]

/**
 * Returns the most that log and snapshots take for a state of this size. There may be three
 * snapshots: the newest, the next, and one that a follower is fetching. Each has the history of the
 * watches too.
 */
export function diskBytesFor(stateBytes: number, historyBytes: number): number {
  return EMPTY_BYTES + 3 * (stateBytes + historyBytes) + Math.min(4 * stateBytes, LOG_BYTES_MAX)
}

/**
 * Files leave this much of a disk free for the chunks of apps, and as much again for the apps'
 * working files.
 */
export function spareBytesOf({ blocks, bsize }: StatsFs): number {
  return Math.floor(Math.min(512 * MIB, 0.02 * blocks * bsize))
}

type StateSize = Readonly<Record<'bytes' | 'bytesMax' | 'historyBytes', number>>

export class LogReserve {
  readonly #directory: string
  readonly #stateSize: () => StateSize
  #sample: { disk: StatsFs; readonly device: number; readonly usedBytes: number } | null = null
  #sampling: Promise<void> | null = null
  #isShared = true

  constructor(directory: string, stateSize: () => StateSize) {
    this.#directory = directory
    this.#stateSize = stateSize
  }

  /** It uses the current size of the state with the last measurement of the disk. */
  get room(): LogRoom {
    const disk = this.#sample?.disk
    const isShared = this.#isShared
    if (disk === undefined || !(disk.blocks > 0)) return { lackBytes: 0, isShared }
    const marginBytes = Math.min(CRAMPED_MARGIN_BYTES_MAX, 2 * spareBytesOf(disk))
    return {
      lackBytes: this.#unusedBytes(disk, 0) + marginBytes - disk.bavail * disk.bsize,
      isShared,
    }
  }

  /** Returns how much of a chunk disk must stay free, which is 0 unless the log is on it too. */
  async bytesOn(disk: StatsFs, device: number): Promise<number> {
    if (this.#sample === null) await this.refresh()
    const sample = this.#sample
    const isPooled = disk.type === sample?.disk.type && POOLED_TYPES.includes(disk.type >>> 0)
    if (sample?.device === device) sample.disk = disk
    this.#isShared = sample === null || sample.device === device || isPooled
    if (!this.#isShared) return 0
    const { bytesMax, historyBytes } = this.#stateSize()
    const growthBytes = Math.min(
      diskBytesFor(bytesMax, historyBytes),
      GROWTH_SHARE * disk.blocks * disk.bsize,
    )
    return Math.ceil(this.#unusedBytes(disk, growthBytes)) + spareBytesOf(disk)
  }

  /** Measures the disk again. After a failure the last sample stays. */
  refresh(): Promise<void> {
    this.#sampling ??= this.#measure()
      .catch(() => {})
      .finally(() => {
        this.#sampling = null
      })
    return this.#sampling
  }

  /** Returns what log and snapshots may need beyond what they take now. */
  #unusedBytes({ blocks, bsize }: StatsFs, bytesMin: number): number {
    const { bytes, historyBytes } = this.#stateSize()
    // On a tiny disk, part of the reserve is waived, so that it can store some files while the
    // state is empty.
    const waivedBytes = Math.max(0, diskBytesFor(0, historyBytes) - (blocks * bsize) / 2)
    const neededBytes = Math.max(bytesMin, diskBytesFor(bytes, historyBytes) - waivedBytes)
    return Math.max(0, neededBytes - (this.#sample?.usedBytes ?? 0))
  }

  async #measure(): Promise<void> {
    let usedBytes = 0
    for (const folder of [LOG_FOLDER, SNAPSHOT_FOLDER].map((one) => join(this.#directory, one))) {
      for (const name of await readdir(folder).catch(() => []))
        usedBytes += await stat(join(folder, name)).then(
          ({ blocks }) => 512 * blocks,
          () => 0,
        )
    }
    const device = (await stat(this.#directory)).dev
    this.#sample = { disk: await statfs(this.#directory), device, usedBytes }
  }
}
