/**
 * Sends snapshot files to followers, which pull them chunk by chunk. While a follower pulls a file, the file stays readable, even after
 * a newer snapshot. It must never queue more for a peer than that peer has asked for.
 */
import type { PeerFrame } from '../frames.ts'
import { mark } from '../raft/marks.ts'
import type { Index, PeerId } from '../raft/types.ts'
import type { SnapshotStatus } from '../service.ts'
import type { SnapshotInfo, SnapshotReader, SnapshotStorage } from '../storage/snapshots.ts'
import { StorageError } from '../storage/storage.ts'

type Pull = PeerFrame & { readonly type: 'snapshotPull' }

export interface SendingParts {
  readonly storage: SnapshotStorage
  readonly send: (to: PeerId, frame: PeerFrame) => void
  readonly chunkBytes: number
  readonly pullsMax: number
  readonly idleTicks: number
  /** Its bytes could not be read. */
  readonly broken: (info: SnapshotInfo, error: StorageError) => void
}

interface Served {
  readonly info: SnapshotInfo
  reader: SnapshotReader | null
  /** Since the last pull. */
  quietTicks: number
  /** The offset of the last pull. */
  offset: number
  /** The last peer that pulled the end of the file. */
  endedBy: PeerId | null
  /** Cancels the verification of the file; null while none runs. */
  stopCheck: (() => void) | null
}

const NOTHING = new Uint8Array(0)

export class SnapshotSending {
  readonly #parts: SendingParts
  readonly #served = new Map<string, Served>()
  /** Reads under way, by peer. */
  readonly #reading = new Map<PeerId, number>()
  #newest: string | null = null

  constructor(parts: SendingParts) {
    this.#parts = parts
  }

  /** The files that must stay on disk: the newest, and those that followers pull. */
  get needed(): SnapshotInfo[] {
    return [...this.#served.values()].map(({ info }) => info)
  }

  /** The lowest index of the files that followers pull now: they need the log from there on. */
  get lowestPulledIndex(): Index | null {
    const pulled = [...this.#served.values()].filter(({ reader }) => reader !== null)
    return pulled.length === 0 ? null : Math.min(...pulled.map(({ info }) => info.index))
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
    // A file that replaces a damaged one may have its name. What is open still reads the damaged one.
    const replaced = this.#served.get(info.checksum)
    replaced?.reader?.close()
    replaced?.stopCheck?.()
    const idle = { reader: null, quietTicks: 0, offset: 0, endedBy: null, stopCheck: null }
    this.#served.set(info.checksum, { info, ...idle })
    this.#forget((served) => served.reader === null)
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
    // Drop what exceeds the limit: the follower pulls it again.
    if (reading >= pullsMax || offset >= served.info.sizeBytes) return
    served.quietTicks = 0
    served.offset = offset
    const length = Math.max(1, Math.min(lengthBytes, chunkBytes))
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

  tick(): void {
    const { idleTicks } = this.#parts
    for (const served of this.#served.values()) {
      if (served.reader === null || ++served.quietTicks < idleTicks) continue
      served.reader.close()
      served.reader = null
    }
    this.#forget((served) => served.reader === null)
  }

  close(): void {
    for (const { reader, stopCheck } of this.#served.values()) {
      reader?.close()
      stopCheck?.()
    }
    this.#served.clear()
  }

  /**
   * Verifies the file, because a follower that had pulled all of it starts again. The file may be damaged on this disk: it is sent
   * unchecked, and only the follower notices.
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
    this.#parts.broken(served.info, error)
  }

  #forget(mayGo: (served: Served) => boolean): void {
    for (const [checksum, served] of this.#served) {
      if (checksum === this.#newest || !mayGo(served)) continue
      served.stopCheck?.()
      this.#served.delete(checksum)
    }
  }
}
