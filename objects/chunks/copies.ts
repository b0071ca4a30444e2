/**
 * Sends requests about chunk copies to any member, this node included, and answers such requests
 * from other members.
 */
import { advice, onCluster } from '../../base/pure/advice.ts'
import { mark } from '../../base/pure/marks.ts'
import {
  flag,
  integer,
  isObject,
  listOf,
  objectOf,
  oneOf,
  optional,
} from '../../base/pure/shapes.ts'
import { Semaphore } from '../../base/semaphore.ts'
import { isRetained } from '../../node/state/catalog/fallbacks.ts'
import { blobOf, CHUNK_BYTES, type Chunk } from '../../node/state/catalog/records.ts'
import { BATCH_MAX, isChunkName, isId } from '../../protocol/object-names.ts'
import { decodeMessage, encodeMessage } from '../../protocol/objects.ts'
import { ObjectError } from '../errors.ts'
import type { ByteRange, Host, Pieces } from '../host.ts'
import { PACKED_BYTES_MAX } from '../packs/format.ts'
import { type ChunkFile, type MemberRoom, OwnCopies, requireWhole } from './own-copies.ts'
import { Pins } from './pins.ts'
import { type Layout, reachableIds } from './placement.ts'
import { ranked } from './ranking.ts'
import { SLOW_DISK } from './watched-disk.ts'

/**
 * The most concurrent chunk writes to one member, by kind. Files then fill at most a quarter of the
 * link's send queue, and the state of apps another quarter.
 */
const WRITES_MAX = { packed: 32, large: 4 }
/**
 * Round-trip times that differ by less than this count as equal, so that reads are spread over all
 * members of a LAN.
 */
const RTT_STEP_MS = 10
/** How many blobs this node remembers having sent to other members. */
const SENT_BLOBS_MAX = 4096
const SENT_ALREADY = 'this member has sent that chunk once already'

const isOffset = integer(0, CHUNK_BYTES)
const isFile = objectOf({
  store: isId,
  name: isChunkName,
  size: isOffset,
  crc: integer(0),
  isAppState: optional(flag),
})
const isWrite = objectOf({ type: oneOf(['write']), file: isFile })
const isRead = objectOf({
  type: oneOf(['read']),
  file: isFile,
  start: isOffset,
  end: isOffset,
  isImpatient: flag,
  /**
   * Whether repair is asking a distant member for a chunk that has other holders too. A member is
   * *distant* if its round trip is too long for a LAN. To spare its uplink, it refuses such a read
   * if it has already sent copies of that blob during the upload.
   */
  isSpreading: flag,
})
const isPinned = objectOf({ type: oneOf(['pinned']), blobs: listOf(isId, BATCH_MAX) })
const isUnknown = objectOf({
  type: oneOf(['unknown']),
  names: listOf(isChunkName, BATCH_MAX),
  asker: integer(0),
})
const isSending = objectOf({ type: oneOf(['sending']), name: isChunkName })

export class Copies {
  readonly own: OwnCopies
  readonly pins = new Pins()
  /**
   * When the leader last asked which garbage blobs are *pinned*, that is, still read by a download
   * (pins.ts). It frees the others right after.
   */
  collectedMs = 0
  readonly #host: Host
  readonly #writes = new Map<string, Semaphore>()
  readonly #sending = new Set<Pick<Chunk, 'name'>>()
  readonly #sentBlobs = new Set<string>()

  constructor(host: Host) {
    this.#host = host
    this.own = new OwnCopies(host)
  }

  /** Returns those of the garbage blobs that the member reads, or may still begin to read. */
  pinnedOn(member: number, blobs: readonly string[]): Promise<readonly string[]> {
    return this.#query(member, { type: 'pinned', blobs })
  }

  /**
   * Returns those of the named chunk files that may be deleted, according to the member's catalog.
   * The catalog lists a blob as pending before its first file is written, so a current catalog
   * knows every file that is in use.
   */
  unknownTo(member: number, names: readonly string[]): Promise<readonly string[]> {
    return this.#query(member, { type: 'unknown', names, asker: this.#host.view().self })
  }

  /** Whether the member answers that it has its copies (`OwnCopies.isConfirmed`). */
  isConfirmed(member: number): Promise<boolean> {
    return this.#query<boolean>(member, { type: 'confirm' }).catch(() => false)
  }

  /** Returns the member's free space, or null if it does not answer. */
  roomOn(member: number): Promise<MemberRoom | null> {
    return this.#query<MemberRoom>(member, { type: 'room' }).catch(() => null)
  }

  /** Whether the member is still sending a copy of a new chunk. */
  isSending(member: number, name: string): Promise<boolean> {
    return this.#query<boolean>(member, { type: 'sending', name }).catch(() => false)
  }

  /** Resolves when the member's log has synced every change that was acknowledged before. */
  syncLog(member: number): Promise<void> {
    return this.#query(member, { type: 'sync' })
  }

  /** Runs `WatchedDisk.accept` on the member. */
  acceptDisk(member: number): Promise<boolean> {
    return this.#query(member, { type: 'accept' })
  }

  /** Writes a new chunk to the member. The caller has just computed the CRC from these bytes. */
  async writeNew(member: number, file: ChunkFile, bytes: Uint8Array): Promise<void> {
    if (member === this.#host.view().self) return this.own.write(file, bytes)
    const sent = isFile.pick(file)
    this.#sending.add(sent)
    if (this.#sentBlobs.add(blobOf(file.name)).size > SENT_BLOBS_MAX)
      this.#sentBlobs.delete(this.#sentBlobs.values().next().value as string)
    await this.#queueOf(member, file)
      .run(() => this.#host.tell(member, [encodeMessage({ type: 'write', file: sent }), bytes]))
      .finally(() => this.#sending.delete(sent))
  }

  /** Whether the member can read an intact copy now. */
  verify(member: number, file: ChunkFile): Promise<boolean> {
    return this.#read(member, file, { start: 0, end: 0 }).then(
      () => true,
      () => false,
    )
  }

  /**
   * Reads the nearest copy, and waits for a slow disk only if no other member can serve the read.
   * For repair, a distant member that has already uploaded the chunk once is also asked last.
   */
  async fetch(
    layout: Layout,
    file: ChunkFile & Pick<Chunk, 'holders'>,
    range: ByteRange,
    isRepair = false,
  ): Promise<Uint8Array> {
    const tries = sourcesOf(layout, file).map((member) => ({ member, isImpatient: true }))
    for (const { member, isImpatient } of tries) {
      try {
        const isSpreading =
          isRepair &&
          isImpatient &&
          file.holders.length > 1 &&
          layout.member(member).isDistant === true
        const bytes = await this.#read(member, file, range, { isImpatient, isSpreading })
        if (bytes.length === range.end - range.start) return bytes
      } catch (error) {
        // Errors travel between members as plain text, so these two texts serve as error codes and
        // must not change.
        if (
          isImpatient &&
          [SLOW_DISK, SENT_ALREADY].some((one) => (error as Error).message.includes(one))
        ) {
          mark('copies: a slow disk is passed over')
          tries.push({ member, isImpatient: false })
        } else mark('copies: a member cannot serve a read')
      }
    }
    const away = layout.members
      .filter(({ memberId, isReachable }) => !isReachable && file.holders.includes(memberId))
      .map(({ memberId, name }) => name ?? `member ${memberId}`)
    const remedy =
      away.length === 0
        ? advice`start any member that is down, and see \`${onCluster('files check')}\``
        : advice`it is on ${away.join(' and ')}, which this node does not reach; see \`${onCluster('status')}\``
    throw new ObjectError(
      'ServiceUnavailable',
      advice`no reachable member has a whole copy of chunk ${file.name}; ${remedy}`,
    )
  }

  /**
   * Answers another member's request. The message comes in several byte arrays, and the first
   * contains its whole header.
   */
  answer([first = new Uint8Array(0), ...others]: Pieces): Promise<Uint8Array> {
    const { head, body } = decodeMessage(first)
    return this.#serve(head, [body, ...others])
  }

  #queueOf(member: number, { size, isAppState = false }: ChunkFile): Semaphore {
    const kind = size > PACKED_BYTES_MAX ? 'large' : 'packed'
    const key = `${member} ${kind} ${isAppState}`
    return this.#writes.getOrInsertComputed(key, () => new Semaphore(WRITES_MAX[kind]))
  }

  #read(
    member: number,
    file: ChunkFile,
    { start, end }: ByteRange,
    manner = { isImpatient: false, isSpreading: false },
  ): Promise<Uint8Array> {
    return this.#ask(member, { type: 'read', file: isFile.pick(file), start, end, ...manner })
  }

  async #query<Answer>(member: number, head: object): Promise<Answer> {
    return decodeMessage(await this.#ask(member, head)).head as Answer
  }

  #ask(member: number, head: object): Promise<Uint8Array> {
    return member === this.#host.view().self
      ? this.#serve(head, [])
      : this.#host.ask(member, [encodeMessage(head)])
  }

  async #serve(head: unknown, body: Pieces): Promise<Uint8Array> {
    if (isRead(head)) {
      if (head.isSpreading && this.#sentBlobs.has(blobOf(head.file.name)))
        throw new Error(SENT_ALREADY)
      return (await this.own.read(head.file, head.isImpatient)).subarray(head.start, head.end)
    }
    if (!isWrite(head)) return encodeMessage((await this.#reply(head)) ?? null)
    requireWhole(head.file, body)
    await this.own.write(head.file, ...body)
    return new Uint8Array(0)
  }

  async #reply(head: unknown): Promise<unknown> {
    const host = this.#host
    if (isPinned(head)) {
      this.collectedMs = host.nowMs()
      return this.pins.among(head.blobs)
    }
    if (isUnknown(head)) {
      await host.catchUp()
      return host.read((catalog) =>
        catalog.store?.isHeld === false
          ? head.names.filter(
              (one) => !catalog.knowsChunk(one) && !isRetained(catalog, one, head.asker),
            )
          : [],
      )
    }
    if (isSending(head)) return [...this.#sending].some(({ name }) => name === head.name)
    const type = isObject(head) && head.type
    if (type === 'confirm') return this.own.disk.examineAnew().then(() => this.own.isConfirmed)
    if (type === 'room') return this.own.room()
    if (type === 'sync') return host.catchUpDurably()
    if (type === 'accept') return this.own.disk.accept()
    throw new Error('a request for chunks is malformed; run the same version on all members')
  }
}

/**
 * Orders the reachable members for a read: working disks first, then this zone, then the holders,
 * then the shortest round trip. Any member may have a copy that is not listed yet.
 */
function sourcesOf(layout: Layout, { name, holders }: Pick<Chunk, 'name' | 'holders'>): number[] {
  const rank = (one: number): number =>
    (layout.isSound(one) ? 0 : 8) +
    (layout.isFar(one) ? 4 : 0) +
    (holders.includes(one) ? 0 : 2) +
    (one === layout.self ? 0 : 1)
  const distance = (one: number): number =>
    Math.floor((layout.member(one).rttMs ?? 0) / RTT_STEP_MS)
  return ranked(name, reachableIds(layout.members)).sort(
    (a, b) => rank(a) - rank(b) || distance(a) - distance(b),
  )
}
