/**
 * Sends snapshot files to followers, which pull them chunk by chunk. A follower that has begun a
 * file gets a *hold*: the file stays, even after a newer snapshot and while the link is down, and
 * so does the log that the follower needs next, up to a size limit. A hold ends when the follower
 * has caught up or makes no progress for `holdTicks`. The sender must never queue more for a peer
 * than that peer has asked for.
 */

import { mark } from '../../base/pure/marks.ts'
import { StorageError } from '../../directory/storage-error.ts'
import type { PeerFrame } from '../frames.ts'
import type { Index, PeerId } from '../raft/types.ts'
import type { SnapshotStatus } from '../service.ts'
import type {
  SnapshotInfo,
  SnapshotReader,
  SnapshotStorage,
} from '../storage/snapshots/snapshots.ts'

type Pull = PeerFrame & { readonly type: 'snapshotPull' }

export interface SendingParts {
  readonly storage: SnapshotStorage
  readonly send: (to: PeerId, frame: PeerFrame) => void
  readonly chunkBytes: number
  readonly pullsMax: number
  readonly idleTicks: number
  readonly holdTicks: number
  /** Called when a snapshot file cannot be read, or fails its verification. */
  readonly broken: (info: SnapshotInfo, error: StorageError) => void
}

interface Served {
  readonly info: SnapshotInfo
  reader: SnapshotReader | null
  /** The ticks since the last pull. */
  quietTicks: number
  /** The offset of the last pull. */
  offset: number
  /** The last peer that pulled the end of the file. */
  endedBy: PeerId | null
  /** Cancels the verification of the file; null while none runs. */
  stopCheck: (() => void) | null
}

interface Hold {
  /** The file that the follower is fetching; null once it has installed the snapshot. */
  file: { readonly info: SnapshotInfo; readonly sentBytes: number } | null
  /** The follower needs the entries after this one. */
  index: Index
  /** The ticks since the follower last made progress. */
  quietTicks: number
}

/**
 * The replication progress as the leader sees it. On any other node `matchIndexOf` returns null.
 */
export interface Replication {
  readonly commitIndex: Index
  readonly matchIndexOf: (peer: PeerId) => Index | null
}

const NOTHING = new Uint8Array(0)

export class SnapshotSending {
  readonly #parts: SendingParts
  readonly #served = new Map<string, Served>()
  /** Reads under way, by peer. */
  readonly #reading = new Map<PeerId, number>()
  readonly #holds = new Map<PeerId, Hold>()
  #newest: string | null = null
  /**
   * The commit index at the previous tick. A follower has caught up when it reaches this one,
   * because under load it always trails the current one.
   */
  #commitIndex: Index = 0

  constructor(parts: SendingParts) {
    this.#parts = parts
  }

  /** The files that must stay on disk: the newest, and those that followers have begun. */
  get needed(): SnapshotInfo[] {
    return [...this.#served.values()].map(({ info }) => info)
  }

  /** The lowest index after which some follower still needs the log; null when there is no hold. */
  get heldIndex(): Index | null {
    const indexes = [...this.#holds.values()].map(({ index }) => index)
    return indexes.length === 0 ? null : Math.min(...indexes)
  }

  /** The file that this follower has begun. */
  fileOf(peer: PeerId): Hold['file'] {
    return this.#holds.get(peer)?.file ?? null
  }

  get progress(): SnapshotStatus | null {
    const served = [...this.#served.values()].find(({ reader }) => reader !== null)
    if (served === undefined) return null
    const { info, offset } = served
    return { state: 'sending', index: info.index, bytes: offset, sizeBytes: info.sizeBytes }
  }

  /** Followers are offered this snapshot from now on. */
  setNewest(info: SnapshotInfo): void {
    this.#newest = info.checksum
    // A file that replaces a damaged one may have its name. An open reader would still read the
    // damaged one.
    const replaced = this.#served.get(info.checksum)
    replaced?.reader?.close()
    replaced?.stopCheck?.()
    const idle = { reader: null, quietTicks: 0, offset: 0, endedBy: null, stopCheck: null }
    this.#served.set(info.checksum, { info, ...idle })
    this.#forgetUnused()
  }

  onPull(from: PeerId, { checksum, offset, lengthBytes }: Pull): void {
    const { chunkBytes, pullsMax, send } = this.#parts
    const served = this.#served.get(checksum)
    const gone = { type: 'snapshotChunk', checksum, offset, bytes: NOTHING } as const
    if (served === undefined) {
      mark('snapshots: a follower pulls a snapshot that is gone')
      return send(from, gone)
    }
    const reading = this.#reading.get(from) ?? 0
    // Ignore a pull while `pullsMax` reads are under way for this follower. It will repeat the
    // pull.
    if (reading >= pullsMax || offset >= served.info.sizeBytes) return
    served.quietTicks = 0
    served.offset = offset
    const length = Math.max(1, Math.min(lengthBytes, chunkBytes))
    const file = { info: served.info, sentBytes: offset }
    this.#holds.set(from, { file, index: served.info.index, quietTicks: 0 })
    if (offset === 0 && served.endedBy === from) this.#check(served)
    if (offset + length >= served.info.sizeBytes) served.endedBy = from
    try {
      served.reader ??= this.#parts.storage.open(served.info)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      return this.#reportDamage(served, error)
    }
    this.#reading.set(from, reading + 1)
    served.reader.read(offset, length, (error, bytes) => {
      const left = (this.#reading.get(from) ?? 1) - 1
      if (left === 0) this.#reading.delete(from)
      else this.#reading.set(from, left)
      if (error === null && bytes !== null) send(from, { ...gone, bytes })
      else this.#reportDamage(served, error as StorageError)
    })
  }

  tick({ commitIndex, matchIndexOf }: Replication): void {
    const { idleTicks, holdTicks } = this.#parts
    for (const [peer, hold] of this.#holds) {
      const matchIndex = matchIndexOf(peer) ?? -1
      if (matchIndex >= hold.index) hold.file = null
      if (matchIndex > hold.index) Object.assign(hold, { index: matchIndex, quietTicks: 0 })
      const hasCaughtUp = hold.file === null && matchIndex >= this.#commitIndex
      if (hasCaughtUp || ++hold.quietTicks >= holdTicks) this.#holds.delete(peer)
    }
    this.#commitIndex = commitIndex
    for (const served of this.#served.values()) {
      if (served.reader === null || ++served.quietTicks < idleTicks) continue
      served.reader.close()
      served.reader = null
    }
    this.#forgetUnused()
  }

  close(): void {
    for (const { reader, stopCheck } of this.#served.values()) {
      reader?.close()
      stopCheck?.()
    }
    this.#served.clear()
  }

  /**
   * Verifies the file when a follower that had pulled all of it starts again. That suggests damage
   * on this disk: files are sent unchecked, so only the follower would notice.
   */
  #check(served: Served): void {
    served.endedBy = null
    if (served.stopCheck !== null) return
    mark('snapshots: a snapshot is verified when a follower pulls it again')
    served.stopCheck = this.#parts.storage.load(served.info, {
      piece: () => {},
      done: (error) => {
        served.stopCheck = null
        if (error !== null) this.#reportDamage(served, error)
      },
    })
  }

  #reportDamage(served: Served, error: StorageError): void {
    if (this.#served.get(served.info.checksum) !== served) return
    served.reader?.close()
    served.reader = null
    for (const [peer, { file }] of this.#holds) {
      if (file?.info.checksum === served.info.checksum) this.#holds.delete(peer)
    }
    this.#parts.broken(served.info, error)
  }

  #forgetUnused(): void {
    for (const [checksum, served] of this.#served) {
      if (checksum === this.#newest || served.reader !== null) continue
      if ([...this.#holds.values()].some(({ file }) => file?.info.checksum === checksum)) continue
      served.stopCheck?.()
      this.#served.delete(checksum)
    }
  }
}
