/**
 * Measures on the leader which linked members are behind, by how many bytes, and how fast they
 * catch up. The result is for display only.
 */
import type { MemberBehind } from '../../../protocol/status.ts'
import type { RaftLog } from '../../raft/log.ts'
import type { Progress } from '../../raft/progress.ts'
import type { Index, PeerId } from '../../raft/types.ts'
import type { Replica } from '../../replica/replica.ts'
import type { Link } from '../../transport/transport.ts'

/** A member is behind when it lacks an entry that was committed this many samples ago. */
const PATIENCE_SAMPLES = 2
/** An entry of 1 MiB takes seconds on a slow link, so the speed is measured over many samples. */
const SPEED_SAMPLES = 20

/** The progress of the snapshot that a member is receiving, or will receive. */
export interface Transfer {
  readonly index: Index
  readonly sizeBytes: number
  readonly sentBytes: number
}

export interface CatchUpParts {
  readonly linkTo: (peer: PeerId) => Link | null
  readonly transferTo: (peer: PeerId) => Transfer | null
}

interface Sample {
  readonly atMs: number
  /** The member needs the entries after this one. */
  readonly index: Index
  readonly snapshotBytes: number
  /** The bytes of entries and snapshots that the member has stored since the first sample. */
  readonly storedBytes: number
  readonly link: Pick<Link, 'linkId' | 'sentBytes'>
}

export class CatchUp {
  readonly #parts: CatchUpParts
  #commitIndexes: Index[] = []
  #samples: ReadonlyMap<PeerId, readonly Sample[]> = new Map()

  constructor(parts: CatchUpParts) {
    this.#parts = parts
  }

  /**
   * Takes a sample and returns the members that are behind, or none on a node that does not lead.
   * Call it about once a second.
   */
  sample(replica: Replica, nowMs: number): MemberBehind[] {
    const { log, tracker } = replica.raft
    const [dueIndex = 0] = this.#commitIndexes
    this.#commitIndexes = [...this.#commitIndexes, log.commitIndex].slice(-PATIENCE_SAMPLES)
    const all = new Map<PeerId, readonly Sample[]>()
    const behind: MemberBehind[] = []
    for (const [peer, progress] of tracker.progress) {
      const link = this.#parts.linkTo(peer)
      const member = replica.memberOf(peer)
      if (link === null || member === null || progress.matchIndex >= dueIndex) continue
      const earlier = this.#samples.get(peer)?.filter((one) => one.link.linkId === link.linkId)
      const transfer = progress.state === 'snapshot' ? this.#parts.transferTo(peer) : null
      const now = sampleOf({ log, progress, transfer, link, nowMs }, earlier?.at(-1))
      all.set(peer, [...(earlier ?? []), now].slice(-SPEED_SAMPLES))
      // A member that has just fallen behind or reconnected is not reported until its second
      // sample.
      if (earlier?.[0] === undefined) continue
      const snapshotBytes = transfer === null ? 0 : transfer.sizeBytes - transfer.sentBytes
      const isLineBusy = (link.queuedBytes ?? 0) > 0
      behind.push({
        memberId: member.memberId,
        bytes: snapshotBytes + bytesBetween(log, now.index, log.lastIndex),
        bytesPerSecond: speedOf(earlier[0], now, isLineBusy),
        isLineBusy,
      })
    }
    this.#samples = all
    return behind
  }
}

interface Seen {
  readonly log: RaftLog
  readonly progress: Progress
  readonly transfer: Transfer | null
  readonly link: Link
  readonly nowMs: number
}

function sampleOf({ log, progress, transfer, link, nowMs }: Seen, last?: Sample): Sample {
  const known = progress.state === 'replicate' ? progress.matchIndex : progress.nextIndex - 1
  const index = transfer?.index ?? known
  const snapshotBytes = transfer?.sentBytes ?? 0
  const newBytes =
    transfer === null
      ? bytesBetween(log, last?.index ?? index, index)
      : Math.max(0, snapshotBytes - (last?.snapshotBytes ?? snapshotBytes))
  return {
    atMs: nowMs,
    index,
    snapshotBytes,
    storedBytes: (last?.storedBytes ?? 0) + newBytes,
    link: { linkId: link.linkId, sentBytes: link.sentBytes ?? 0 },
  }
}

/**
 * Returns how fast the member stores data, in bytes per second. While frames are queued on the
 * link, it returns how fast the link sends instead: the link is then the bottleneck, and its
 * throughput is known before a large entry is acknowledged.
 */
function speedOf(first: Sample, last: Sample, isLineBusy: boolean): number {
  const bytes = isLineBusy
    ? (last.link.sentBytes ?? 0) - (first.link.sentBytes ?? 0)
    : last.storedBytes - first.storedBytes
  return Math.round((1000 * bytes) / Math.max(1, last.atMs - first.atMs))
}

/**
 * Returns the total size of the entries after `from`, up to and including `to`. Compacted entries
 * are not counted.
 */
function bytesBetween(log: RaftLog, from: Index, to: Index): number {
  let bytes = 0
  for (let index = Math.max(from, log.base.index) + 1; index <= to; index++) {
    bytes += log.bytesAt(index)
  }
  return bytes
}
