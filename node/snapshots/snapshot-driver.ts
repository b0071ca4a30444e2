/**
 * Decides for the runtime when to take a snapshot and which log entries to compact, sends and
 * fetches snapshot files, and loads the state at a start. It uses neither promises nor a clock, so
 * that the simulator can drive it. It must never remove a file or entries before their replacement
 * is durable and was read back (rule 54).
 */

import type { MachineMemory } from '../../base/machine-memory.ts'
import { messageIn, type Text } from '../../base/pure/advice.ts'
import { mark } from '../../base/pure/marks.ts'
import type { AlarmKind } from '../../diagnosis/kinds.ts'
import { StorageError } from '../../directory/storage-error.ts'
import type { LIMITS } from '../../options/limits.ts'
import { mayHold } from '../../options/memory.ts'
import { type ErrorBody, errorBody } from '../../protocol/protocol.ts'
import type { PeerFrame } from '../frames.ts'
import { featureLevelOf } from '../members/feature-level.ts'
import type { Save } from '../raft/ready.ts'
import type { SnapshotAt, SnapshotOffer } from '../raft/snapshots.ts'
import type { Index, PeerId } from '../raft/types.ts'
import type { Captured, Replica } from '../replica/replica.ts'
import { shortageText } from '../runtime/monitors/memory-shortage.ts'
import type { Backup, SnapshotStatus } from '../service.ts'
import type { AppliedState, RestorerUse, StateRestorer } from '../state/applied-state.ts'
import type {
  SnapshotOffer as FileOffer,
  SnapshotInfo,
  SnapshotStorage,
} from '../storage/snapshots/snapshots.ts'
import type { LogStorage } from '../storage/storage.ts'
import { Backups } from './snapshot-backup.ts'
import { type Loaded, loadNewest, SnapshotFetching } from './snapshot-fetching.ts'
import { SnapshotSending } from './snapshot-sending.ts'
import { SnapshotTaking } from './snapshot-taking.ts'

/** The `snapshot*` limits, which options/limits.ts documents. */
export type SnapshotLimits = Record<Extract<keyof typeof LIMITS, `snapshot${string}`>, number>

export interface SnapshotDriverParts {
  readonly storage: SnapshotStorage
  readonly logStorage: Pick<LogStorage, 'compact' | 'recovered' | 'retire'>
  readonly clusterId: string
  readonly limits: SnapshotLimits
  readonly tickMs: number
  /** Returns the free bytes on the disk, or null when they are unknown. */
  readonly freeBytes: () => number | null
  readonly memory?: (() => MachineMemory) | undefined
  readonly restorer: (use: RestorerUse) => StateRestorer
  readonly alarms: {
    raise(kind: AlarmKind, detail: string): void
    clear(kind: AlarmKind): void
  }
  readonly send: (to: PeerId, frames: readonly PeerFrame[]) => void
  /** Asks the runtime to drain the replica, which has new output. */
  readonly wake: () => void
  readonly note: (level: 'info' | 'warn' | 'error', event: string, fields: object) => void
  readonly fatal: (code: string, message: Text) => void
}

/**
 * What a purge (`snapshot purge`, see `SnapshotDriver.purge`) waits for: a further entry in the
 * log, work that is under way, or nothing.
 */
export type PurgeNeed = 'entry' | 'time' | null

/** What a replica starts with. */
export interface Restored {
  readonly snapshot: SnapshotAt | null
  readonly applied: AppliedState | null
}

/** The alarm for a snapshot that cannot be read back, or a state that cannot be serialised. */
const UNREADABLE = 'snapshot-unreadable'
/** Advice for damage that does not stop the node. For damage that does, see damage-remedy.ts. */
const ADVICE = {
  atStart: 'This node tries an older snapshot or its log instead. Check its disk.',
  fetched:
    "This node fetches a snapshot again. If this repeats, check its disk and the sender's, and that both run the same version and state machine.",
  sent: 'This node takes a new snapshot if it needs one. Check its disk.',
}
/**
 * At this multiple of `snapshotEntries` a snapshot is due however small the entries are, because
 * each entry has a fixed memory overhead.
 */
const ENTRIES_MAX_TIMES = 4
/**
 * The retry delay doubles this many times: from 10 s to 21 minutes with the default
 * `snapshotRetryMs`.
 */
const RETRY_DOUBLINGS_MAX = 7

/**
 * A snapshot is due when deletes have freed this much of the state. Until then a start, and a new
 * member, would need the memory for the deleted data.
 */
const SHRINKAGE = { bytesMin: 32 * 1024 * 1024, share: 1 / 3 }

export class SnapshotDriver {
  readonly #parts: SnapshotDriverParts
  readonly #taking: SnapshotTaking
  readonly #sending: SnapshotSending
  readonly #fetching: SnapshotFetching
  #replica: Replica | null = null
  #cancelRestoring = (): void => {}
  /**
   * Cancels the verification of the newest file, which runs before that file is used as a backup.
   */
  #stopChecking: (() => void) | null = null
  /** Bytes of the log that the newest snapshot covers. */
  #bytesBefore = 0
  /** The size of the applied log when the snapshot that is being written was captured. */
  #bytesAtCapture = 0
  /** The largest size of the state since the last snapshot began. */
  #peakBytes = 0
  /** The index of the snapshot that was last refused for lack of memory, or 0. */
  #refusedIndex: Index = 0
  /** How many ticks to wait before the next snapshot. */
  #restTicks = 0
  /** How many snapshots in a row could not be written and read back. */
  #failuresInRow = 0
  /**
   * Whether the newest file is damaged. Then another snapshot is due, even if little has changed.
   */
  #needsAnother = false
  /**
   * The index of an entry that could not be read from disk or must be purged, or 0. While the log
   * contains it, compaction goes right up to the snapshot's index.
   */
  #unwantedIndex: Index = 0
  /** The snapshot that a restart would load. */
  #newest: SnapshotInfo | null = null
  readonly #backups: Backups
  /**
   * A received snapshot that is in use, while the log on disk does not yet start at its index.
   * Until then the previous snapshot must stay.
   */
  #installing: SnapshotInfo | null = null
  #isClosed = false

  constructor(parts: SnapshotDriverParts) {
    const { storage, clusterId, limits, tickMs, restorer } = parts
    const ticks = (ms: number): number => Math.max(1, Math.ceil(ms / tickMs))
    const send = (to: PeerId, frame: PeerFrame): void => parts.send(to, [frame])
    const chunks = { chunkBytes: limits.snapshotChunkBytes, pullsMax: limits.snapshotPullsMax }
    this.#parts = parts
    this.#backups = new Backups(storage)
    this.#taking = new SnapshotTaking({
      storage,
      clusterId,
      durableIndex: () => this.#replica?.raft.log.stableIndex ?? 0,
      logBytes: () => this.#appliedLogBytes,
      checker: () => restorer('check'),
      unusable: (index, error) => this.#retryLater(index, error),
      taken: (info, captured) => this.#taken(info, captured),
      failed: (error) => this.#failed(error, 'snapshot.not-saved'),
    })
    this.#sending = new SnapshotSending({
      storage,
      send,
      ...chunks,
      idleTicks: ticks(limits.snapshotSendIdleMs),
      holdTicks: ticks(limits.snapshotHoldMs),
      broken: (info, error) => this.#broken(info, error),
    })
    this.#fetching = new SnapshotFetching({
      storage,
      clusterId,
      send,
      restorer: () => restorer('state'),
      ...chunks,
      pullAgainTicks: ticks(limits.snapshotPullAgainMs),
      patienceTicks: ticks(limits.snapshotPatienceMs),
      retryTicks: ticks(limits.snapshotRetryMs),
      began: () => this.#removeUnneeded(),
      loaded: (loaded, info) => this.#loaded(loaded, info),
      failed: (error) => {
        const isDamaged = error.code === 'corrupt-snapshot'
        const message = isDamaged ? withAdvice(error, ADVICE.fetched) : error.message
        this.#failed({ code: error.code, message }, 'snapshot.not-installed')
      },
    })
  }

  get progress(): SnapshotStatus {
    const idle = { state: 'idle', index: null, bytes: 0, sizeBytes: null } as const
    if (this.#replica === null) return { ...idle, state: 'loading' }
    return this.#fetching.progress ?? this.#taking.progress ?? this.#sending.progress ?? idle
  }

  /**
   * A low estimate of the state's memory. The size that `max-state` counts would be too high by
   * itself, because it counts more for small keys than they take.
   */
  get heldBytes(): number {
    const storedBytes = (this.#newest?.sizeBytes ?? 0) + this.#appliedLogBytes
    return Math.min(this.#replica?.quota.size.bytes ?? 0, storedBytes)
  }

  /**
   * Returns the progress of the snapshot that this follower has begun to fetch, or else of the one
   * that it is offered.
   */
  transferTo(peer: PeerId): { index: Index; sizeBytes: number; sentBytes: number } | null {
    const { info = this.#newest, sentBytes = 0 } = this.#sending.fileOf(peer) ?? {}
    return info && { index: info.index, sizeBytes: info.sizeBytes, sentBytes }
  }

  // --- starting ----------------------------------------------------------------------------------

  /**
   * Loads the newest snapshot that matches the recovered log; calls back at once when there is
   * none. Throws StorageError `corrupt-snapshot` when the log needs one and there is none; a
   * failure during loading goes to `fatal`.
   */
  restore(done: (restored: Restored) => void): void {
    const { storage, clusterId, logStorage, restorer, fatal, note } = this.#parts
    const parts = {
      storage,
      clusterId,
      recovered: logStorage.recovered,
      restorer: () => restorer('state'),
      damaged: ({ index }: SnapshotInfo, error: StorageError) =>
        note('warn', 'snapshot.unreadable', { index, reason: withAdvice(error, ADVICE.atStart) }),
    }
    this.#cancelRestoring = loadNewest(parts, (result) => {
      if (result === null) return done({ snapshot: null, applied: null })
      if (result instanceof StorageError) return fatal(result.code, messageIn(result))
      this.#sending.setNewest(result.info)
      this.#newest = result.info
      done(result)
    })
  }

  /**
   * Attaches the replica that was made from the restored state, and compacts its log. Partly
   * received files stay: a leader may offer them again.
   */
  attach(replica: Replica): void {
    this.#replica = replica
    this.#peakBytes = replica.quota.size.bytes
    const { log } = replica.raft
    for (let index = log.firstIndex; index <= log.snapshotIndex; index++) {
      this.#bytesBefore += log.bytesAt(index)
    }
    this.#compact(replica)
  }

  // --- inputs ------------------------------------------------------------------------------------

  tick(): void {
    if (this.#restTicks > 0) this.#restTicks--
    const raft = this.#replica?.raft
    this.#sending.tick({
      commitIndex: raft?.log.commitIndex ?? 0,
      matchIndexOf: (peer) => raft?.tracker.progress.get(peer)?.matchIndex ?? null,
    })
    this.#fetching.tick()
  }

  receive(from: PeerId, frame: PeerFrame): void {
    if (frame.type === 'snapshotPull') this.#sending.onPull(from, frame)
    else if (frame.type === 'snapshotChunk') this.#fetching.onChunk(from, frame)
  }

  linkClosed(peer: PeerId): void {
    this.#fetching.linkClosed(peer)
  }

  /** Called once per event-loop turn, after the replica was drained. */
  step(offers: readonly SnapshotOffer[]): void {
    const replica = this.#replica
    if (replica === null || this.#isClosed) return
    const { log } = replica.raft
    this.#fetching.committed(log.commitIndex)
    for (const offer of offers) if (this.#hasMemoryFor(offer)) this.#fetching.onOffer(offer)
    // End the refusal once the log has reached that snapshot's index: another leader may still have
    // had the entries that it would have replaced.
    if (log.commitIndex >= this.#refusedIndex) this.#endRefusal()
    this.#peakBytes = Math.max(this.#peakBytes, replica.quota.size.bytes)
    this.#taking.step()
    if (this.#isDue(replica)) this.#take(replica)
  }

  /** Called when a save of the log is durable. */
  saved(batch: Save): void {
    const info = this.#installing
    if (info === null || batch.base?.index !== info.index) return
    this.#installing = null
    this.#removeUnneeded()
    const { index, term, sizeBytes } = info
    this.#parts.note('info', 'snapshot.installed', { index, term, sizeBytes })
  }

  /**
   * Called when a follower needs an entry that cannot be read from this disk. Once the log is
   * compacted beyond it, the follower gets a snapshot.
   */
  replaceUnreadable(index: Index, error: StorageError): void {
    if (this.#replica === null || this.#isClosed || index <= this.#unwantedIndex) return
    this.#parts.note('warn', 'log.unreadable', { index, reason: withAdvice(error, ADVICE.sent) })
    this.#unwantedIndex = index
    this.#compact(this.#replica)
  }

  /**
   * Begins a purge: the log and the snapshots are replaced by files that hold only the present
   * state, and no older data from before the commit index. Call the returned function periodically,
   * until it returns null.
   */
  purge(): () => PurgeNeed {
    const replica = this.#replica
    const { logStorage } = this.#parts
    if (replica === null) throw new Error('bug: a purge before the state is loaded')
    const { log } = replica.raft
    const retired = logStorage.retire?.()
    const { commitIndex } = log
    return () => {
      const left = retired?.() ?? null
      if (left === 'save') return 'entry'
      const index = Math.max(commitIndex, left ?? 0)
      // The log must first grow past the last segment file that the purge has retired
      // (`LogStorage.retire`). That segment may end with entries that a later leader has replaced
      // by fewer.
      if (index > log.lastIndex) return 'entry'
      if (index > log.appliedIndex || this.#isClosed) return 'time'
      this.#unwantedIndex = Math.max(this.#unwantedIndex, index)
      this.#compact(replica)
      if (log.base.index < index || this.#installing !== null) return 'time'
      // This repeats a removal that a full disk has refused.
      if (left !== null) logStorage.compact(index)
      this.#removeUnneeded()
      const hasOlder = this.#sending.needed.some((one) => one.index < commitIndex)
      return left !== null || hasOlder ? 'time' : null
    }
  }

  /**
   * Answers with a snapshot that holds everything applied by now, or with an error. Returns a
   * function that cancels.
   */
  backup(answer: (backup: Backup | ErrorBody) => void): () => void {
    const index = this.#replica?.raft.log.appliedIndex ?? 0
    // An operator's request skips the retry delay.
    if (this.#failuresInRow > 0) this.#restTicks = 0
    const giveUp = this.#backups.request(index, answer)
    // If the newest snapshot is recent enough, no new one is needed.
    if (this.#newest !== null && this.#newest.index >= index) this.#verifyForBackup(this.#newest)
    return giveUp
  }

  /**
   * Verifies the newest snapshot before it becomes a backup: the file may have been on this disk
   * for months.
   */
  #verifyForBackup(info: SnapshotInfo): void {
    this.#stopChecking ??= this.#parts.storage.load(info, {
      piece: () => {},
      done: (error) => {
        this.#stopChecking = null
        if (error === null) this.#backups.serve(info)
        else this.#broken(info, error)
        // A newer snapshot may have been made during this verification, and a backup request may
        // now be waiting for that one to be verified.
        const newest = this.#newest
        if (newest !== null && newest !== info && this.#backups.isRequested)
          this.#verifyForBackup(newest)
      },
    })
  }

  /** Idempotent. Partly received files stay; an unfinished snapshot of this node is removed. */
  close(): void {
    this.#isClosed = true
    this.#backups.failed(errorBody('closing', 'this node is stopping'))
    this.#cancelRestoring()
    this.#stopChecking?.()
    this.#taking.abort()
    this.#fetching.close()
    this.#sending.close()
  }

  // --- taking ------------------------------------------------------------------------------------

  #isDue({ raft: { log }, quota, committed }: Replica): boolean {
    const count = log.appliedIndex - log.snapshotIndex
    if (
      (count === 0 && !this.#needsAnother) ||
      this.#restTicks > 0 ||
      this.#taking.progress !== null
    )
      return false
    // Take none while a newer snapshot is being fetched or installed.
    if (this.#fetching.progress !== null || log.unsavedBase !== null) return false
    if (this.#needsAnother || this.#backups.isRequested) return true
    if (this.#unwantedIndex > log.snapshotIndex) return true
    // After a rise of the feature level, no start should replay the entries of the earlier one.
    if (featureLevelOf(committed) > this.#levelStored(log)) return true
    const freedBytes = this.#peakBytes - quota.size.bytes
    if (freedBytes >= Math.max(SHRINKAGE.bytesMin, SHRINKAGE.share * this.#peakBytes)) return true
    const logBytes = log.payloadBytes - this.#bytesBefore
    return this.#hasEnoughEntries(count, logBytes) || this.#hasEnoughBytes(logBytes, quota)
  }

  /** Returns the feature level at which a start would begin to replay. */
  #levelStored(log: Replica['raft']['log']): number {
    return featureLevelOf(log.configurationAt(Math.max(log.snapshotIndex, 1))?.record ?? null)
  }

  /**
   * Whether `count` new entries make a snapshot due. A snapshot writes the whole state, so while
   * the log has few bytes compared with the last snapshot, the threshold is ENTRIES_MAX_TIMES times
   * as high.
   */
  #hasEnoughEntries(count: number, logBytes: number): boolean {
    const { snapshotEntries, snapshotLogShare } = this.#parts.limits
    const hasShare = logBytes >= snapshotLogShare * (this.#newest?.sizeBytes ?? 0)
    return count >= (hasShare ? 1 : ENTRIES_MAX_TIMES) * snapshotEntries
  }

  #hasEnoughBytes(logBytes: number, quota: Replica['quota']): boolean {
    const { limits, freeBytes } = this.#parts
    const lastBytes = this.#newest?.sizeBytes ?? 0
    const forLarge = Math.min(
      limits.snapshotLargeLogFactor * lastBytes,
      limits.snapshotLargeLogBytesMax,
    )
    const bytesMax = Math.max(limits.snapshotLogBytesMax, forLarge)
    if (logBytes >= bytesMax) return true
    // On a nearly full disk, the log must also have space to grow while the snapshot is written.
    if (logBytes < limits.snapshotLogBytes / 2) return false
    const isTight = (freeBytes() ?? Number.POSITIVE_INFINITY) < 3 * limits.snapshotLogBytes
    if (logBytes < limits.snapshotLogBytes && !isTight) return false
    const { bytes } = quota.size
    // A long log must not use up the disk space for the snapshot that would shorten it.
    const hasRoom = (freeBytes() ?? Number.POSITIVE_INFINITY) > bytesMax + 2 * bytes
    if (!hasRoom && logBytes >= limits.snapshotLogBytesMax) return true
    return logBytes >= bytes * (hasRoom ? limits.snapshotLogFactor : limits.snapshotLogShare)
  }

  get #appliedLogBytes(): number {
    const log = this.#replica?.raft.log
    return log === undefined ? 0 : log.payloadBytes - log.unappliedBytes
  }

  #take(replica: Replica): void {
    const captured = replica.capture()
    if (captured === null) {
      const { quarantined, alarm } = replica.comparison
      // A quarantined (diverged) state must not become a backup. Fail the waiting requests, because
      // the quarantine lasts until the next start.
      if (quarantined) this.#backups.failed(errorBody('no-leader', alarm ?? 'in quarantine'))
      return
    }
    this.#needsAnother = false
    this.#peakBytes = replica.quota.size.bytes
    this.#bytesAtCapture = this.#appliedLogBytes
    this.#taking.start(captured)
  }

  #taken(info: SnapshotInfo, { id, configuration }: Captured): void {
    const replica = this.#replica
    if (replica === null) return
    this.#parts.alarms.clear('snapshot')
    this.#parts.alarms.clear(UNREADABLE)
    this.#failuresInRow = 0
    // A newer snapshot from the leader was installed while this one was being written.
    if (info.index < replica.raft.log.snapshotIndex) return this.#removeUnneeded()
    const { sizeBytes, checksum } = info
    // An estimated size of the state falls when a snapshot measures it. That must not count as
    // freed memory, which would make another snapshot due.
    this.#peakBytes = Math.min(this.#peakBytes, sizeBytes)
    replica.raft.snapshotSaved({ id, configuration, sizeBytes, checksum })
    this.#sending.setNewest(info)
    this.#newest = info
    this.#backups.serve(info)
    this.#removeUnneeded()
    this.#bytesBefore = this.#bytesAtCapture
    this.#compact(replica)
    this.#parts.note('info', 'snapshot.saved', { index: id.index, term: id.term, sizeBytes })
  }

  /**
   * Compacts the log up to the snapshot, but keeps a tail, so that a follower that was briefly away
   * needs no snapshot.
   */
  #compact({ raft }: Replica): void {
    const { log } = raft
    const { snapshotTailEntries, snapshotTailBytes, snapshotPinnedBytesMax } = this.#parts.limits
    let to = Math.max(log.base.index, log.snapshotIndex - snapshotTailEntries)
    let bytes = 0
    for (let index = log.snapshotIndex; index > to; index--) {
      bytes += log.bytesAt(index)
      if (bytes > snapshotTailBytes) to = index
    }
    // Keep the entries after the snapshot that a follower is fetching, or it would need the next
    // snapshot too, again and again.
    const held = this.#sending.heldIndex
    if (held !== null && held < to && log.payloadBytes < snapshotPinnedBytesMax) to = held
    if (this.#unwantedIndex > log.base.index) to = log.snapshotIndex
    if (to <= log.base.index) return
    const bytesAll = log.payloadBytes
    raft.compactTo(to)
    this.#parts.logStorage.compact(to)
    this.#bytesBefore = Math.max(0, this.#bytesBefore - (bytesAll - log.payloadBytes))
  }

  // --- installing --------------------------------------------------------------------------------

  /**
   * Returns whether the offered snapshot fits into memory, and raises an alarm if not. The old
   * state stays in memory until the new one is verified, so both must fit.
   */
  #hasMemoryFor({ id, sizeBytes }: SnapshotOffer): boolean {
    const memory = this.#parts.memory?.()
    if (memory === undefined || mayHold(memory, this.heldBytes + sizeBytes)) {
      this.#endRefusal()
      return true
    }
    this.#refusedIndex = id.index
    const shortage = shortageText("the leader's snapshot", sizeBytes, memory)
    this.#parts.alarms.raise(
      'memory-short',
      `${shortage} It catches up once it has more memory, or enough keys or files are deleted.`,
    )
    return false
  }

  #endRefusal(): void {
    if (this.#refusedIndex > 0) this.#parts.alarms.clear('memory-short')
    this.#refusedIndex = 0
  }

  #loaded({ snapshot, applied }: Loaded, info: SnapshotInfo): void {
    const replica = this.#replica
    if (replica === null) return
    this.#parts.alarms.clear('snapshot')
    if (!replica.installed(snapshot, applied)) return this.#removeUnneeded()
    // Any snapshot that this node is writing holds the state that was just replaced.
    this.#taking.abort()
    this.#installing = info
    this.#peakBytes = 0
    this.#newest = info
    this.#sending.setNewest(info)
    // The received snapshot is recent enough for every waiting backup request. Serve them now,
    // since this node might not take another snapshot.
    this.#backups.serve(info)
    this.#bytesBefore = 0
    this.#parts.wake()
  }

  /** Removes every file that is not needed, but never one that the log on disk may still need. */
  #removeUnneeded(): void {
    const { storage, clusterId } = this.#parts
    // After `close` the list of needed files is empty, and a save may still end: remove nothing.
    if (this.#isClosed || this.#installing !== null) return
    // Keep the file that is being fetched or loaded: it may soon be the only one that fits the log.
    const { offer } = this.#fetching
    const coming: FileOffer[] = offer === null ? [] : [{ clusterId, ...offer.id, ...offer }]
    // Keep the file that is being read back: it is about to replace a part of the log.
    const { written } = this.#taking
    if (written !== null) coming.push(written)
    storage.keepOnly([...this.#sending.needed, ...coming])
  }

  /**
   * After an unreadable new snapshot, keeps the log and the older one. Each attempt writes the
   * whole state, so the pauses between attempts grow.
   */
  #retryLater(index: Index, { code, message: reason }: StorageError): void {
    const { limits, tickMs, alarms, note } = this.#parts
    const retryMs =
      limits.snapshotRetryMs * 2 ** Math.min(this.#failuresInRow++, RETRY_DOUBLINGS_MAX)
    this.#restTicks = Math.ceil(retryMs / tickMs)
    alarms.raise(
      UNREADABLE,
      `A new snapshot cannot be read back, so this node keeps its log and the older snapshot. Nothing is lost, but the log grows: ${reason}. ` +
        'Restart this node. If the alarm comes back, make room on its disk, keep its data directory, and install a version that fixes this.',
    )
    this.#backups.failed(
      errorBody(
        'internal',
        `the backup cannot be read back on the node that wrote it, so ask another node: ${reason}`,
      ),
    )
    note('error', 'snapshot.unreadable', { index, code, reason })
    this.#removeUnneeded()
  }

  #failed({ code, message }: Pick<StorageError, 'code' | 'message'>, event: string): void {
    // An I/O error ends the node: after a failed fsync the content of other files is unknown too.
    if (code === 'io') return this.#parts.fatal(code, message)
    this.#restTicks = Math.ceil(this.#parts.limits.snapshotRetryMs / this.#parts.tickMs)
    this.#parts.alarms.raise('snapshot', message)
    this.#backups.failed(errorBody(code === 'disk-full' ? code : 'internal', message))
    this.#parts.note('warn', event, { code, reason: message })
  }

  /**
   * Handles a damaged snapshot file. If it is the newest, a new snapshot becomes due, which
   * followers are then offered.
   */
  #broken(info: SnapshotInfo, error: StorageError): void {
    mark('snapshots: a snapshot cannot be read for sending')
    this.#needsAnother ||= info.checksum === this.#newest?.checksum
    this.#parts.note('warn', 'snapshot.unreadable', {
      index: info.index,
      reason: withAdvice(error, ADVICE.sent),
    })
  }
}

function withAdvice({ message }: StorageError, advice: string): string {
  return `${message.replace(/\.$/, '')}. ${advice}`
}
