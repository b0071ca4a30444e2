/**
 * The quorum write of a new chunk.
 *
 * Guarantee: `spread` resolves only when the required copies (`copiesRequired`)
 * are synced on distinct members. It rejects only when every member that was reachable at the start
 * has been tried, and no write is in flight. Repair makes the copies that are still missing.
 */
import { invariant } from '../../base/pure/assert.ts'
import { mark } from '../../base/pure/marks.ts'
import type { StoreRecord } from '../catalog/records.ts'
import { ObjectError } from '../errors.ts'
import type { Host } from '../host.ts'
import { isDiskFull } from './chunk-files.ts'
import type { ChunkFile, Copies } from './copies.ts'
import { copiesRequired, copiesWanted, ranked, reachableIds } from './placement.ts'

/**
 * A member with this many bytes of copies that no upload waits for gets only copies that an upload
 * requires. Repair makes the others later.
 */
const LATE_BYTES_MAX = 16 * 1024 * 1024

/** If all wanted copies are required, a further member is tried each time that this has passed. */
const HEDGE_MS = 500

export interface Spread {
  /** The members that have synced the chunk. The list grows until `settled` resolves. */
  readonly holders: readonly number[]
  readonly settled: Promise<unknown>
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
 */
class QuorumWrite {
  /** Invariant: the holders are distinct. With `inflight`, they are at most the wanted copies. */
  readonly holders: number[] = []
  readonly inflight = new Set<number>()
  readonly #untried: number[]
  readonly #failures: Error[] = []
  #wanted: number
  readonly #required: number
  readonly #isLastResort: (member: number) => boolean

  /** A member for which `isLastResort` holds gets a copy only if that copy is required. */
  constructor(
    ranking: readonly number[],
    { wanted, required }: Readonly<Record<'wanted' | 'required', number>>,
    isLastResort: (member: number) => boolean,
  ) {
    this.#untried = ranking.toSorted((a, b) => Number(isLastResort(a)) - Number(isLastResort(b)))
    this.#wanted = wanted
    this.#required = required
    this.#isLastResort = isLastResort
  }

  /** The phases `durable` and `failed` are final. */
  get phase(): 'writing' | 'durable' | 'failed' {
    if (this.holders.length >= this.#required) return 'durable'
    return this.inflight.size + this.#untried.length > 0 ? 'writing' : 'failed'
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

  /** Whether the write still waits, although another member could take a copy. */
  get needsHedge(): boolean {
    return this.phase === 'writing' && this.#untried.length > 0
  }

  /** Allows one more copy, and returns its member. Repair removes a surplus later. */
  hedge(): number[] {
    this.#wanted++
    return this.#takeNext()
  }

  error(): ObjectError {
    invariant(this.phase === 'failed', 'a chunk may be refused only after every member was tried')
    mark('spreader: a chunk gets no majority')
    const full = this.#failures.find(isDiskFull)
    const reason = (full ?? this.#failures[0])?.message ?? 'the other members are out of reach'
    return new ObjectError(
      full ? 'InsufficientStorage' : 'ServiceUnavailable',
      `${this.#required} copies are required, but ${this.holders.length} could be written: ${reason}`,
    )
  }

  #takeNext(): number[] {
    const [member] = this.#untried
    if (member === undefined || this.phase === 'durable') return []
    const expected = this.holders.length + this.inflight.size
    if (expected >= this.#required && this.#isLastResort(member)) {
      mark('spreader: a full, leaving or slow member is skipped')
      return []
    }
    invariant(expected < this.#wanted, 'a new chunk must not get more than its wanted copies')
    this.#untried.shift()
    this.inflight.add(member)
    return [member]
  }
}

/** Performs the writes that each chunk's QuorumWrite asks for. */
export class Spreader {
  readonly #host: Host
  readonly #copies: Pick<Copies, 'writeNew'>
  /** For each member, the bytes in flight of chunks that are durable already. */
  readonly #lateBytes = new Map<number, number>()

  constructor(host: Host, copies: Pick<Copies, 'writeNew'>) {
    this.#host = host
    this.#copies = copies
  }

  spread(store: StoreRecord, file: ChunkFile, bytes: Uint8Array, isOfApp = false): Promise<Spread> {
    const { members } = this.#host.view()
    const wanted = copiesWanted(members, isOfApp)
    const required = copiesRequired(members, store, isOfApp)
    const write = new QuorumWrite(
      ranked(file.name, reachableIds(members)),
      { wanted, required },
      (member) => this.#isLastResort(store, member),
    )
    return new Promise((resolve, reject) => {
      const writeTo = async (member: number): Promise<void> => {
        const failure = await this.#copies
          .writeNew(member, file, bytes)
          .catch((error: Error) => error)
        const before = write.phase
        const next = write.end(member, failure ?? null)
        if (before === 'durable') this.#addLate(member, -file.size)
        else if (write.phase === 'durable') {
          for (const late of write.inflight) this.#addLate(late, file.size)
          resolve({ holders: write.holders, settled })
        } else if (write.phase === 'failed') reject(write.error())
        await Promise.all(next.map(writeTo))
      }
      const hedge = async (): Promise<void> => {
        while (write.needsHedge) {
          await this.#host.sleep(HEDGE_MS)
          for (const member of write.hedge()) void writeTo(member)
        }
      }
      const settled: Promise<unknown> = Promise.all(write.start().map(writeTo))
      if (write.phase === 'failed') reject(write.error())
      else if (required === wanted) hedge().catch(reject)
    })
  }

  #isLastResort({ full, leaving }: StoreRecord, member: number): boolean {
    const isSlow = (this.#lateBytes.get(member) ?? 0) >= LATE_BYTES_MAX
    return isSlow || full.includes(member) || leaving.includes(member)
  }

  #addLate(member: number, bytes: number): void {
    const lateBytes = (this.#lateBytes.get(member) ?? 0) + bytes
    invariant(lateBytes >= 0, 'a late copy must be counted before it ends')
    this.#lateBytes.set(member, lateBytes)
  }
}
