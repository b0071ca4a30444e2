/** Writes the copies of a new chunk, and waits only for a majority of them. */
import type { StoreRecord } from '../catalog/records.ts'
import { ObjectError } from '../errors.ts'
import type { Host } from '../host.ts'
import { isDiskFull } from './chunk-files.ts'
import type { ChunkFile, Copies } from './copies.ts'
import { copiesWanted, ranked, reachableIds } from './placement.ts'

/** A member with this many bytes of copies that no upload waits for gets only copies that a majority needs. Repair makes the others later. */
const LATE_BYTES_MAX = 16 * 1024 * 1024

export interface Spread {
  /** The members that have synced the chunk. The list grows until `settled` resolves. */
  readonly holders: readonly number[]
  readonly settled: Promise<unknown>
}

export class Spreader {
  readonly #host: Host
  readonly #copies: Copies
  readonly #lateBytes = new Map<number, number>()

  constructor(host: Host, copies: Copies) {
    this.#host = host
    this.#copies = copies
  }

  /** The next member in the chunk's ranking stands in for one that fails. */
  spread(store: StoreRecord, file: ChunkFile, bytes: Uint8Array): Promise<Spread> {
    const { members } = this.#host.view()
    const wanted = copiesWanted(members)
    const majority = Math.floor(wanted / 2) + 1
    const isPoor = (member: number): boolean =>
      store.full.includes(member) ||
      store.leaving.includes(member) ||
      (this.#lateBytes.get(member) ?? 0) >= LATE_BYTES_MAX
    const waiting = ranked(file.name, reachableIds(members)).sort(
      (a, b) => Number(isPoor(a)) - Number(isPoor(b)),
    )
    const holders: number[] = []
    const failures: Error[] = []
    const writing = new Set<number>()
    const next = (): number | undefined => {
      if (holders.length >= majority) return undefined
      return holders.length + writing.size < majority || !isPoor(waiting[0] ?? 0)
        ? waiting.shift()
        : undefined
    }
    return new Promise((resolve, reject) => {
      const writeOne = async (): Promise<void> => {
        for (let member = next(); member !== undefined; member = next()) {
          writing.add(member)
          const failure = await this.#copies
            .writeNew(member, file, bytes)
            .catch((error: Error) => error)
          writing.delete(member)
          if (holders.length >= majority) this.#addLate(member, -file.size)
          if (failure) {
            failures.push(failure)
            continue
          }
          if (holders.push(member) !== majority) return
          for (const late of writing) this.#addLate(late, file.size)
          return resolve({ holders, settled })
        }
      }
      const settled: Promise<void> = Promise.all(Array.from({ length: wanted }, writeOne)).then(
        () => {
          if (holders.length >= majority) return
          const full = failures.find(isDiskFull)
          const reason = (full ?? failures[0])?.message ?? 'the other members are out of reach'
          reject(
            new ObjectError(
              full ? 'InsufficientStorage' : 'ServiceUnavailable',
              `${majority} copies are required, but ${holders.length} could be written: ${reason}`,
            ),
          )
        },
      )
    })
  }

  #addLate(member: number, bytes: number): void {
    this.#lateBytes.set(member, (this.#lateBytes.get(member) ?? 0) + bytes)
  }
}
