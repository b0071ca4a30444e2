/**
 * The state machine of the simulated worlds: the key-value machine of production, whose state and
 * snapshots can be made wrong.
 */

import type { Sliced } from '../../base/pure/slices.ts'
import { KvMachine } from '../../node/state/kv/kv.ts'
import type { ChangeHistory, LongRead, Restorer, StateMachine } from '../../node/state/machine.ts'
import type { DefinedPassenger } from './defined-passenger.ts'

/** No record of the key-value machine begins so, and none can be read that does. */
const SPOILED = Uint8Array.of(0x73)

/** What a machine and its clones have in common: whether their next snapshot can be read. */
export interface Spoiling {
  /** Asked once for each snapshot. */
  readonly spoils: () => boolean
}

export class RegisterMachine implements StateMachine {
  readonly #items: KvMachine
  readonly #spoiling: Spoiling | null
  readonly #passenger: DefinedPassenger | null
  #isCorrupt = false

  constructor(
    items: KvMachine = new KvMachine(),
    spoiling: Spoiling | null = null,
    passenger: DefinedPassenger | null = null,
  ) {
    this.#items = items
    this.#spoiling = spoiling
    this.#passenger = passenger
  }

  apply(operation: Uint8Array): Uint8Array {
    this.#passenger?.apply(operation)
    return this.#items.apply(operation)
  }

  mayPause(operation: Uint8Array): boolean {
    return this.#items.mayPause(operation)
  }

  applyInSlices(operation: Uint8Array): Sliced<Uint8Array> {
    this.#passenger?.apply(operation)
    return this.#items.applyInSlices(operation)
  }

  advanceInSlices(timeMs: number): Sliced {
    return this.#items.advanceInSlices(timeMs)
  }

  extendLeases(timeMs: number, outageMs: number): Sliced {
    return this.#items.extendLeases(timeMs, outageMs)
  }

  get renewableLeases(): KvMachine['renewableLeases'] {
    return this.#items.renewableLeases
  }

  renewalOf(operation: Uint8Array): ReturnType<KvMachine['renewalOf']> {
    return this.#items.renewalOf(operation)
  }

  beginLongRead(query: Uint8Array): LongRead {
    return this.#items.beginLongRead(query)
  }

  get counts(): KvMachine['counts'] {
    return this.#items.counts
  }

  useLevel(level: number): void {
    this.#items.useLevel(level)
    this.#passenger?.useLevel(level)
  }

  skip(count: number): void {
    this.#items.skip(count)
  }

  get bytes(): number {
    return this.#items.bytes
  }

  get changes(): ChangeHistory {
    return this.#items
  }

  get dueMs(): number | null {
    return this.#items.dueMs
  }

  advance(timeMs: number): void {
    this.#items.advance(timeMs)
  }

  needsLogTime(operation: Uint8Array): boolean {
    return this.#items.needsLogTime(operation)
  }

  configure(settings: Readonly<Record<string, unknown>>): void {
    this.#items.configure(settings)
  }

  growth(operation: Uint8Array): number {
    return this.#items.growth(operation)
  }

  query(query: Uint8Array): Uint8Array {
    return this.#items.query(query)
  }

  /**
   * From here on the state is another than that of the same log elsewhere, in a place that no
   * client asks for.
   */
  corrupt(): void {
    this.#isCorrupt = true
  }

  hash(): string {
    const hash = this.#passenger?.hashWith(this.#items.hash()) ?? this.#items.hash()
    return this.#isCorrupt ? hash.replace(/^./, other) : hash
  }

  clone(): RegisterMachine {
    return new RegisterMachine(this.#items.clone(), this.#spoiling, this.#passenger?.clone())
  }

  release(): void {
    this.#items.release()
  }

  pieces(): Iterable<Uint8Array> {
    return this.#piecesOf(this.#items.pieces())
  }

  lastPieces(): Iterable<Uint8Array> {
    return this.#piecesOf(this.#items.lastPieces())
  }

  #piecesOf(items: Iterable<Uint8Array>): Iterable<Uint8Array> {
    const pieces = this.#records(items)
    return this.#spoiling?.spoils() === true
      ? [SPOILED, ...Array.from(pieces, (piece) => piece.slice())]
      : pieces
  }

  restorer(): Restorer {
    const items = this.#items.restorer()
    let passenger: DefinedPassenger | null = null
    return {
      write: (piece) => {
        if (this.#passenger === null || passenger !== null) items.write(piece)
        else passenger = this.#passenger.restored(piece)
      },
      finish: () => new RegisterMachine(items.finish(), this.#spoiling, passenger),
    }
  }

  *#records(items: Iterable<Uint8Array>): Iterable<Uint8Array> {
    if (this.#passenger !== null) yield this.#passenger.record
    yield* items
  }
}

/** Another hex digit. */
function other(digit: string): string {
  return digit === '0' ? '1' : '0'
}
