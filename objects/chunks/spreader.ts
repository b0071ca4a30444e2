/**
 * The quorum write of a new chunk.
 *
 * Guarantee: `spread` resolves only when the required copies (`copiesRequired`) are synced on
 * distinct members, in the required number of zones. The exception is a member whose copy may
 * suffice alone (`Layout.soleHolders`). With one voter, such a copy is enough once the other writes
 * have failed or are overdue. With more voters it is enough only once they have failed, so a
 * cluster without a fault never has just one copy.
 *
 * `spread` rejects only when every member that could help has been tried, and no write is in
 * flight. Repair makes the copies that are still missing.
 */

import { isDiskFull } from '../../base/files/disk-full.ts'
import { advice, onCluster } from '../../base/pure/advice.ts'
import { invariant } from '../../base/pure/assert.ts'
import { mark } from '../../base/pure/marks.ts'
import { ObjectError } from '../errors.ts'
import type { Host } from '../host.ts'
import type { Copies } from './copies.ts'
import type { ChunkFile } from './own-copies.ts'
import { type Layout, reachableIds, takesChunks } from './placement.ts'

/**
 * A *late* copy is one that is still being written after its upload has moved on. A member with
 * this many late bytes gets only the copies that an upload requires. Repair makes the others later.
 */
const LATE_BYTES_MAX = 16 * 1024 * 1024

/**
 * If all wanted copies are required, a slow write is hedged: after each such interval, one more
 * member is tried.
 */
const HEDGE_MS = 500

/**
 * After a sole holder has synced its copy, an upload waits this long for the second copy. So on a
 * LAN the stand-by has each acknowledged file, and a slow or hung stand-by does not delay uploads
 * for long.
 */
const SECOND_COPY_MS = 1000

/**
 * A chunk of up to this size is sent directly to all its members, even distant ones, because
 * leaving a copy to repair would cost as much.
 */
const SMALL_BYTES = 32 * 1024

/**
 * A write is suspected of hanging after `ms`. For a distant member (one whose round trip is too
 * long for a LAN), the time to send all open chunks at the rate of a slow link is added.
 */
const HANGING = { ms: 1500, bytesPerMs: 200 }

export interface Demands {
  readonly isOfApp?: boolean
  /** The number of zones that must have a copy. */
  readonly zones?: number
}

export interface Spread {
  /** The members that have synced the chunk. The list grows until `settled` resolves. */
  readonly holders: readonly number[]
  /** Its result is true if nothing can read the chunk's bytes any more. */
  readonly settled: Promise<boolean>
}

/**
 * Decides which members get a copy of one chunk. It does no I/O. A member goes from `untried` to
 * `inflight`, and then becomes a holder or fails. Example, for the ranking n1 n2 n3 n4 n5:
 *
 *   event      untried  inflight  holders   phase
 *   start      n4 n5    n1 n2 n3  -         writing
 *   n2 fails   n5       n1 n3 n4  -         writing
 *   n1 syncs   n5       n3 n4     n1        writing
 *   n4 syncs   n5       n3        n1 n4     durable: the upload goes on, and n3's copy is *late*
 *   n3 syncs   n5       -         n1 n4 n3  durable
 *
 * Had n3 failed in the last step, n5 would not have been tried.
 *
 * Another zone gets a second copy only if that is required. Repair makes it within that zone, so
 * the chunk crosses the link between the zones once. Likewise a second distant member fetches its
 * copy from the first, which spares this node's uplink.
 */
class QuorumWrite {
  /** Invariant: the holders are distinct. */
  readonly holders: number[] = []
  readonly inflight = new Set<number>()
  readonly #untried: number[]
  readonly #failures: Error[] = []
  readonly #layout: Layout
  readonly #wanted: number
  readonly #required: number
  readonly #zones: number
  readonly #isSlow: (member: number) => boolean
  readonly #soleHolders: readonly number[]
  /** While this is set, a second distant member gets a copy only if that is required. */
  #sparesUplink: boolean
  #isPatient = true

  constructor(
    layout: Layout,
    { name, size }: ChunkFile,
    { isOfApp = false, zones = 1 }: Demands,
    isSlow: (member: number) => boolean,
  ) {
    this.#layout = layout
    this.#wanted = layout.copiesWanted(isOfApp)
    this.#required = layout.copiesRequired(isOfApp)
    this.#zones = zones
    this.#sparesUplink = size > SMALL_BYTES
    this.#isSlow = isSlow
    this.#soleHolders = zones > 1 ? [] : layout.soleHolders
    const able = reachableIds(layout.members).filter((one) => takesChunks(layout.member(one)))
    this.#untried = [true, false].flatMap((isFit) =>
      layout.ranked(
        name,
        able.filter((one) => this.#isFit(one) === isFit),
      ),
    )
  }

  /** The phases `durable` and `failed` are final. */
  get phase(): 'writing' | 'durable' | 'failed' {
    if (this.holders.length >= this.#required && !this.#lacksZone(this.holders)) return 'durable'
    if (this.hasSoleHolder) return this.#isPatient && this.inflight.size > 0 ? 'writing' : 'durable'
    return this.inflight.size > 0 ? 'writing' : 'failed'
  }

  get isClean(): boolean {
    return this.phase === 'durable' && this.inflight.size + this.#failures.length === 0
  }

  get hasSoleHolder(): boolean {
    return this.#soleHolders.some((one) => this.holders.includes(one))
  }

  /** Whether the write may end while a second copy is merely slow. */
  get mayLosePatience(): boolean {
    return this.hasSoleHolder && this.#layout.soleVoter !== null
  }

  /** From now on, the copy of a sole holder is enough. */
  losePatience(): void {
    this.#isPatient = false
  }

  /** Returns the members to write to first. */
  start(): number[] {
    return Array.from({ length: this.#wanted }).flatMap(() => this.#takeNext())
  }

  /** Records the end of a member's write. Returns the members to write to now: one or none. */
  end(member: number, failure: Error | null): number[] {
    invariant(this.inflight.delete(member), 'only a write that is in flight may end')
    if (failure !== null) {
      mark('spreader: a copy cannot be written')
      this.#failures.push(failure)
      return this.#takeNext()
    }
    invariant(!this.holders.includes(member), 'a member must count only once as a holder')
    this.holders.push(member)
    return []
  }

  /** Whether the write waits for all its wanted copies, although another member could take one. */
  get needsHedge(): boolean {
    const isShort = this.#required === this.#wanted && this.holders.length < this.#required
    return isShort && this.phase === 'writing' && this.#untried.length > 0
  }

  /** Allows one more copy, and returns its member. Repair removes a surplus later. */
  hedge(): number[] {
    return this.needsHedge ? this.#takeNext() : []
  }

  /**
   * Whether every write in flight is required, because a distant member was skipped to spare the
   * uplink.
   */
  get lacksSpare(): boolean {
    const isSpared = this.#untried.some((one) => this.#layout.member(one).isDistant)
    const isTight = this.holders.length + this.inflight.size <= this.#required
    return this.#sparesUplink && isSpared && isTight && this.phase === 'writing'
  }

  /**
   * Returns the skipped member to write to after all. Call it when a write takes longer than a slow
   * link would explain.
   */
  addSpare(): number[] {
    if (!this.lacksSpare) return []
    this.#sparesUplink = false
    return this.#takeNext()
  }

  error(): ObjectError {
    invariant(this.phase === 'failed', 'a chunk may be refused only after every member was tried')
    mark('spreader: a chunk gets no majority')
    const full = this.#failures.find(isDiskFull)
    const reason = (full ?? this.#failures[0])?.message ?? 'the other members are out of reach'
    const { members } = this.#layout
    if (members.length > 0 && !members.some(takesChunks))
      return new ObjectError(
        'InsufficientStorage',
        advice`a member${members.some((one) => one.isOftenAway) ? ' that is not often away' : ''} must have a capacity above 0, but none has; see \`${onCluster('layout')}\``,
      )
    const lack = this.#lacksZone(this.holders)
      ? 'the bucket requires a copy in a second zone, but none could be written'
      : `${this.#required} copies are required, but ${this.holders.length} could be written`
    return new ObjectError(
      full ? 'InsufficientStorage' : 'ServiceUnavailable',
      `${lack}: ${reason}`,
    )
  }

  #takeNext(): number[] {
    if (this.phase === 'durable') return []
    const layout = this.#layout
    const expected = [...this.holders, ...this.inflight]
    const zones = layout.zonesOf(expected).size
    const addsZone = (one: number): boolean => layout.zonesOf([...expected, one]).size > zones
    const isDistant = (one: number): boolean =>
      this.#sparesUplink && layout.member(one).isDistant === true
    const isCheap = (one: number): boolean =>
      this.#isFit(one) &&
      !this.#isSlow(one) &&
      (!layout.isFar(one) || addsZone(one)) &&
      !(isDistant(one) && expected.some(isDistant))
    const lacksZone = this.#lacksZone(expected)
    const candidates = lacksZone ? this.#untried.filter(addsZone) : this.#untried
    const hasSole =
      layout.soleVoter !== null && this.#soleHolders.some((one) => expected.includes(one))
    const isRequired = lacksZone || (expected.length < this.#required && !hasSole)
    const member = candidates.find(isCheap) ?? (isRequired ? candidates[0] : undefined)
    if (member === undefined) {
      if (candidates.length > 0) mark('spreader: a full, leaving or slow member is skipped')
      return []
    }
    this.#untried.splice(this.#untried.indexOf(member), 1)
    this.inflight.add(member)
    return [member]
  }

  /**
   * Whether the member should get copies. One that is not fit gets a copy only if that is required.
   */
  #isFit(member: number): boolean {
    const { storingMembers, store } = this.#layout
    return (
      storingMembers.includes(member) &&
      this.#layout.isSound(member) &&
      !store.full.includes(member) &&
      !store.leaving.includes(member)
    )
  }

  #lacksZone(members: readonly number[]): boolean {
    return this.#zones > 1 && this.#layout.zonesOf(members).size < this.#zones
  }
}

/** Performs the writes that each chunk's QuorumWrite asks for. */
export class Spreader {
  readonly #host: Host
  readonly #copies: Pick<Copies, 'writeNew'>
  /** For each member, the bytes in flight of chunks that are durable already. */
  readonly #lateBytes = new Map<number, number>()
  /** The members that have missed SECOND_COPY_MS, until all their late copies have ended. */
  readonly #overdue = new Set<number>()
  /** The total size of the chunks whose writes have no spare member (`lacksSpare`). */
  #tightBytes = 0

  constructor(host: Host, copies: Pick<Copies, 'writeNew'>) {
    this.#host = host
    this.#copies = copies
  }

  spread(
    layout: Layout,
    file: ChunkFile,
    bytes: Uint8Array,
    demands: Demands = {},
  ): Promise<Spread> {
    const isSlow = (member: number): boolean => (this.#lateBytes.get(member) ?? 0) >= LATE_BYTES_MAX
    const write = new QuorumWrite(layout, file, demands, isSlow)
    return new Promise((resolve, reject) => {
      const finish = (): void => {
        for (const late of write.inflight) this.#addLate(late, file.size)
        resolve({ holders: write.holders, settled })
      }
      const limitWait = async (): Promise<void> => {
        if ([...write.inflight].some((one) => !this.#overdue.has(one)))
          await this.#host.sleep(SECOND_COPY_MS)
        if (write.phase !== 'writing') return
        mark('spreader: an upload goes on without its second copy')
        for (const late of write.inflight) this.#overdue.add(late)
        write.losePatience()
        finish()
      }
      const writeTo = async (member: number): Promise<void> => {
        const failure = await this.#copies
          .writeNew(member, file, bytes)
          .catch((error: Error) => error)
        const before = write.phase
        const next = write.end(member, failure ?? null)
        if (before === 'durable') this.#addLate(member, -file.size)
        else if (write.phase === 'durable') finish()
        else if (write.phase === 'failed') reject(write.error())
        else if (write.mayLosePatience) limitWait().catch(reject)
        await Promise.all(next.map(writeTo))
      }
      const hedge = async (): Promise<void> => {
        while (write.needsHedge) {
          await this.#host.sleep(HEDGE_MS)
          for (const member of write.hedge()) void writeTo(member)
        }
      }
      const addSpare = async (): Promise<void> => {
        this.#tightBytes += file.size
        for (let waitedMs = 0, mostBytes = 0; write.lacksSpare; waitedMs += HEDGE_MS) {
          mostBytes = Math.max(mostBytes, this.#tightBytes)
          const isOnLine = [...write.inflight].some((one) => layout.member(one).isDistant)
          if (waitedMs >= HANGING.ms + (isOnLine ? mostBytes / HANGING.bytesPerMs : 0))
            for (const member of write.addSpare()) void writeTo(member)
          else await this.#host.sleep(HEDGE_MS)
        }
        this.#tightBytes -= file.size
      }
      const settled = Promise.all(write.start().map(writeTo)).then(() => write.isClean)
      if (write.phase === 'failed') reject(write.error())
      else hedge().catch(reject)
      if (write.lacksSpare) addSpare().catch(reject)
    })
  }

  #addLate(member: number, bytes: number): void {
    const lateBytes = (this.#lateBytes.get(member) ?? 0) + bytes
    invariant(lateBytes >= 0, 'a late copy must be counted before it ends')
    this.#lateBytes.set(member, lateBytes)
    if (lateBytes === 0) this.#overdue.delete(member)
  }
}
