/**
 * Fetches the snapshot that a leader has offered: pulls the file chunk by chunk, continues after a
 * broken link, and loads the state from it. A snapshot holds only committed entries, so a change of
 * leader does not stop the transfer. It must never report a state that was not verified.
 */

import { mark } from '../../base/pure/marks.ts'
import { StorageError } from '../../directory/storage-error.ts'
import { MalformedError } from '../../protocol/bytes.ts'
import type { PeerFrame } from '../frames.ts'
import { decodeConfigurationRecord } from '../raft/configuration.ts'
import type { SnapshotAt, SnapshotOffer } from '../raft/snapshots.ts'
import type { Index, PeerId } from '../raft/types.ts'
import type { SnapshotStatus } from '../service.ts'
import type { AppliedState, StateRestorer } from '../state/applied-state.ts'
import {
  type SnapshotInfo,
  type SnapshotReceiver,
  type SnapshotStorage,
  snapshotFor,
} from '../storage/snapshots/snapshots.ts'
import type { LogStorage } from '../storage/storage.ts'

type Chunk = PeerFrame & { readonly type: 'snapshotChunk' }

/** A *pull* is a request for one chunk. This many are in flight at the start of a transfer. */
const PULLS_FIRST = 4

export interface FetchingParts {
  readonly storage: SnapshotStorage
  readonly clusterId: string
  readonly send: (to: PeerId, frame: PeerFrame) => void
  readonly restorer: () => StateRestorer
  readonly chunkBytes: number
  readonly pullsMax: number
  readonly pullAgainTicks: number
  readonly patienceTicks: number
  readonly retryTicks: number
  /**
   * Called when the transfer of a file begins, so that the partial files of earlier ones can be
   * removed.
   */
  readonly began: () => void
  /** Called when the state in the file is loaded and verified. */
  readonly loaded: (loaded: Loaded, info: SnapshotInfo) => void
  readonly failed: (error: StorageError) => void
}

interface Receiving {
  readonly offer: SnapshotOffer
  from: PeerId
  readonly receiver: SnapshotReceiver
  /** The offsets of unanswered pulls. */
  readonly pulls: Set<number>
  /** The chunks that are not written yet, by offset. They may arrive out of order. */
  readonly chunks: Map<number, Uint8Array>
  /** Everything before this offset has been requested, but may not have arrived. */
  nextOffset: number
  /** Everything before this offset was given to the disk. */
  position: number
  writing: boolean
  /** Whether any chunk has arrived since this attempt began. */
  hasMoved: boolean
  quietTicks: number
  /**
   * A decaying count of the chunks that arrived within about half of `pullAgainTicks`. It sets the
   * number of pulls in flight.
   */
  recentChunks: number
}

export class SnapshotFetching {
  readonly #parts: FetchingParts
  #receiving: Receiving | null = null
  /** The complete file, while it is checked and loaded. */
  #loading: { readonly offer: SnapshotOffer; cancel: () => void } | null = null
  /** A transfer that has lost its link or stalled, with a part of the file on disk. */
  #interrupted: SnapshotOffer | null = null
  /** How many ticks to wait after a failure before the next attempt. */
  #restTicks = 0

  constructor(parts: FetchingParts) {
    this.#parts = parts
  }

  get progress(): SnapshotStatus | null {
    const offer = this.#receiving?.offer ?? this.#loading?.offer
    if (offer === undefined) return null
    const { id, sizeBytes } = offer
    const { position = sizeBytes } = this.#receiving ?? {}
    const state = this.#receiving === null ? 'loading' : 'receiving'
    return { state, index: id.index, bytes: position, sizeBytes }
  }

  /**
   * The offer whose file is being received or loaded, or will be resumed. That file must not be
   * deleted.
   */
  get offer(): SnapshotOffer | null {
    return this.#receiving?.offer ?? this.#loading?.offer ?? this.#interrupted
  }

  /**
   * Handles a leader's offer, but first finishes a file that was already begun: a leader may offer
   * a newer snapshot every minute, and a slow link would never complete one. The sender keeps the
   * older file and the log after it, or says that the file is gone. Another leader keeps neither,
   * so its offer replaces an interrupted transfer.
   */
  onOffer(offer: SnapshotOffer): void {
    if (this.#loading !== null || this.#restTicks > 0) return
    const receiving = this.#receiving
    if (receiving !== null) {
      if (receiving.offer.checksum !== offer.checksum || receiving.from === offer.from) return
      mark('snapshots: a second node offers the same file')
      receiving.from = offer.from
      return this.#askAgain(receiving)
    }
    const begun = this.#interrupted?.from === offer.from ? this.#interrupted : offer
    if (begun.checksum !== offer.checksum) mark('snapshots: an older file is finished first')
    this.#interrupted = null
    this.#begin(begun)
  }

  onChunk(from: PeerId, { checksum, offset, bytes }: Chunk): void {
    const receiving = this.#receiving
    if (receiving === null || receiving.offer.checksum !== checksum) return
    if (bytes.length === 0) {
      if (receiving.from !== from) return
      mark('snapshots: the sender dropped the snapshot during a transfer')
      return this.#stopReceiving()
    }
    // The chunk is a repeated one, or was not pulled.
    if (bytes.length !== this.#lengthAt(receiving, offset) || !receiving.pulls.delete(offset)) {
      return mark('snapshots: an unexpected chunk')
    }
    receiving.chunks.set(offset, bytes)
    receiving.recentChunks++
    receiving.hasMoved = true
    receiving.quietTicks = 0
    this.#write(receiving)
  }

  linkClosed(peer: PeerId): void {
    if (this.#receiving?.from !== peer) return
    mark('snapshots: a link breaks during a transfer')
    this.#interrupt(this.#receiving)
  }

  /**
   * Notes that this node's log is committed up to `index`. Cancels the transfer of a snapshot at or
   * below it, which is not needed any more.
   */
  committed(index: Index): void {
    if (this.#interrupted !== null && this.#interrupted.id.index <= index) this.#interrupted = null
    if (this.#receiving === null || this.#receiving.offer.id.index > index) return
    mark('snapshots: the log overtakes a transfer')
    this.#stopReceiving()
  }

  tick(): void {
    if (this.#restTicks > 0) this.#restTicks--
    const receiving = this.#receiving
    if (receiving === null) return
    if (++receiving.quietTicks >= this.#parts.patienceTicks) {
      mark('snapshots: a transfer stalls')
      // A sender that cannot read the file answers nothing, so a transfer that got no chunk in this
      // attempt is not resumed.
      return receiving.hasMoved ? this.#interrupt(receiving) : this.#stopReceiving()
    }
    const { pullAgainTicks } = this.#parts
    receiving.recentChunks *= Math.max(0, 1 - 2 / pullAgainTicks)
    // Repeat the pulls only after a silence. While chunks arrive, the missing ones are just queued
    // on a slow link, and would be sent twice.
    if (receiving.quietTicks % pullAgainTicks === 0) this.#askAgain(receiving)
  }

  close(): void {
    this.#stopReceiving()
    this.#loading?.cancel()
    this.#loading = null
  }

  #begin(offer: SnapshotOffer): void {
    const { storage, clusterId } = this.#parts
    const { id, sizeBytes, checksum } = offer
    const receiver = storage.receive({ clusterId, ...id, sizeBytes, checksum })
    const { position } = receiver
    if (position > 0) mark('snapshots: an interrupted transfer continues')
    const receiving: Receiving = {
      offer,
      from: offer.from,
      receiver,
      pulls: new Set(),
      chunks: new Map(),
      nextOffset: position,
      position,
      writing: false,
      hasMoved: false,
      quietTicks: 0,
      recentChunks: 0,
    }
    this.#receiving = receiving
    this.#parts.began()
    if (position >= sizeBytes) this.#finish(receiving)
    else this.#pump(receiving)
  }

  #interrupt({ offer, from, position }: Receiving): void {
    if (position > 0) this.#interrupted = { ...offer, from }
    this.#stopReceiving()
  }

  #stopReceiving(): void {
    this.#receiving?.receiver.close()
    this.#receiving = null
  }

  #lengthAt({ offer }: Receiving, offset: number): number {
    return Math.min(this.#parts.chunkBytes, offer.sizeBytes - offset)
  }

  #pull(receiving: Receiving, offset: number): void {
    receiving.pulls.add(offset)
    const { checksum } = receiving.offer
    const lengthBytes = this.#lengthAt(receiving, offset)
    this.#parts.send(receiving.from, { type: 'snapshotPull', checksum, offset, lengthBytes })
  }

  #askAgain(receiving: Receiving): void {
    for (const offset of [...receiving.pulls]) this.#pull(receiving, offset)
  }

  /**
   * Keeps about as many pulls in flight as the link has lately carried in a second. That fills a
   * high-latency link, and little is repeated on a slow one. Chunks that wait for the disk count as
   * pulls, so a slow disk applies backpressure.
   */
  #pump(receiving: Receiving): void {
    const { pullsMax } = this.#parts
    const { pulls, chunks, offer, recentChunks } = receiving
    const wanted = Math.min(pullsMax, Math.max(PULLS_FIRST, recentChunks))
    while (pulls.size + chunks.size < wanted && receiving.nextOffset < offer.sizeBytes) {
      const offset = receiving.nextOffset
      receiving.nextOffset += this.#lengthAt(receiving, offset)
      this.#pull(receiving, offset)
    }
  }

  #write(receiving: Receiving): void {
    const bytes = receiving.chunks.get(receiving.position)
    if (receiving.writing || bytes === undefined) return
    receiving.writing = true
    receiving.receiver.write(bytes, (error) => {
      if (this.#receiving !== receiving) return
      if (error !== null) return this.#fail(error)
      receiving.writing = false
      receiving.chunks.delete(receiving.position)
      receiving.position += bytes.length
      receiving.quietTicks = 0
      if (receiving.position >= receiving.offer.sizeBytes) return this.#finish(receiving)
      this.#pump(receiving)
      this.#write(receiving)
    })
  }

  #finish(receiving: Receiving): void {
    this.#receiving = null
    const loading = { offer: receiving.offer, cancel: () => receiving.receiver.close() }
    this.#loading = loading
    receiving.receiver.finish((error, info) => {
      if (this.#loading !== loading) return
      if (error !== null || info === null) return this.#fail(error as StorageError)
      loading.cancel = loadState(this.#parts.storage, info, this.#parts.restorer(), (result) => {
        if (this.#loading !== loading) return
        if (result instanceof StorageError) return this.#fail(result)
        this.#loading = null
        this.#parts.loaded(result, info)
      })
    })
  }

  #fail(error: StorageError): void {
    mark('snapshots: a transfer fails')
    this.close()
    this.#restTicks = this.#parts.retryTicks
    this.#parts.failed(error)
  }
}

/** A state that was restored from a snapshot file. */
export interface Loaded {
  readonly snapshot: SnapshotAt
  readonly applied: AppliedState
}

/**
 * Restores a state from a snapshot file, and reports `corrupt-snapshot` when it cannot be restored.
 * Returns a function that cancels.
 */
export function loadState(
  storage: SnapshotStorage,
  info: SnapshotInfo,
  restorer: StateRestorer,
  done: (result: Loaded | StorageError) => void,
): () => void {
  const snapshot = snapshotAtOf(info)
  let problem: string | null = null
  // Catch every exception, also those of an application's state machine: an older snapshot or the
  // log may still work.
  const attempt = (run: () => void): void => {
    if (problem !== null) return
    try {
      run()
    } catch (error) {
      problem = error instanceof Error ? error.message : String(error)
    }
  }
  return storage.load(info, {
    borrows: true,
    piece: (bytes) => attempt(() => restorer.write(bytes)),
    done: (error) => {
      if (error !== null) return done(error)
      let loaded: Loaded | null = null
      attempt(() => {
        if (snapshot === null)
          throw new MalformedError('its members and settings cannot be decoded')
        loaded = { snapshot, applied: restorer.finish() }
      })
      done(loaded ?? unreadable(info, problem ?? 'no reason'))
    },
  })
}

export type Newest = Loaded & { readonly info: SnapshotInfo }

interface NewestParts {
  readonly storage: SnapshotStorage
  readonly recovered: LogStorage['recovered']
  readonly clusterId: string
  readonly restorer: () => StateRestorer
  readonly damaged?: (info: SnapshotInfo, error: StorageError) => void
}

/**
 * Loads the newest snapshot that matches the recovered log, or reports null when the log needs
 * none. When the newest is damaged, it falls back on an older one or on none, if the log reaches
 * back that far. May call back at once. Returns a function that cancels.
 */
export function loadNewest(
  { storage, recovered, clusterId, restorer, damaged }: NewestParts,
  done: (result: Newest | StorageError | null) => void,
): () => void {
  let cancel = (): void => {}
  const load = (found: readonly SnapshotInfo[]): void => {
    const info = snapshotFor(recovered, found, clusterId)
    if (info === null) return done(null)
    cancel = loadState(storage, info, restorer(), (result) => {
      if (!(result instanceof StorageError)) return done({ ...result, info })
      if (result.code !== 'corrupt-snapshot') return done(result)
      mark('snapshots: the newest snapshot cannot be read')
      damaged?.(info, result)
      try {
        // Exclude only the damaged file, not its index: a replacement may have the same index, if
        // the node died before it removed the damaged file.
        load(found.filter((other) => other !== info))
      } catch (error) {
        const { code, message } = error as StorageError
        done(new StorageError(code, `${result.message} ${message}`))
      }
    })
  }
  try {
    load(storage.found)
  } catch (error) {
    if (error instanceof StorageError && error.code === 'corrupt-snapshot' && storage.lack)
      error.message = `${storage.lack} ${error.message}`
    throw error
  }
  return () => cancel()
}

function unreadable(info: SnapshotInfo, why: string): StorageError {
  return new StorageError(
    'corrupt-snapshot',
    `The snapshot at index ${info.index} in this node's data directory is damaged, or does not fit its state machine: ${why}`,
  )
}

/** Returns null when the snapshot's configuration is malformed. */
function snapshotAtOf(info: SnapshotInfo): SnapshotAt | null {
  const { term, index, configuration, sizeBytes, checksum } = info
  const record = decodeConfigurationRecord(configuration.payload)
  if (record === null || configuration.index > index) return null
  const id = { term, index }
  return { id, configuration: { index: configuration.index, record }, sizeBytes, checksum }
}
