/** Compares a point with the present, and counts what differs. Both are read as sorted streams. */

import { failureOf } from '../../base/command-error.ts'
import { escapeControls } from '../../base/text/escape.ts'
import type { Client } from '../../client/client.ts'
import { type DatabaseFile, isBefore } from '../../node/state/catalog/database-files.ts'
import type { Revival } from '../../protocol/points.ts'
import { PlannedVersions } from './planned.ts'
import type { Source } from './sources.ts'

const EXAMPLES_MAX = 5
const SIGNS = { added: '+', changed: '~', removed: '-' } as const

export type Counts = Record<Revival | 'removed', number>

export class Tally {
  readonly counts: Counts = { added: 0, changed: 0, removed: 0, same: 0 }
  /** The counts without the files that workerd keeps for an app. */
  readonly visible: Counts = { ...this.counts }
  /** Whether an app's code or databases differ. No count says what returns with those. */
  isOpaque = false
  /** The files whose data cannot be read from the backup. */
  readonly damaged: string[] = []
  /** The error of a write that has found no room. */
  refusal: unknown = null
  readonly examples: string[] = []
  /** What a dry run has found to differ, without the files that workerd keeps for an app. */
  readonly versions = new PlannedVersions()
  /** For each database of an app that differs, its newest file. */
  readonly databases = new Map<string, DatabaseFile>()
  /** Counts the files that return with the ACL public-read, and are not public now. */
  publicCount = 0
  /** The least by which the state grows. */
  growthBytes = 0
  readonly #advance: (count: number) => void

  constructor(advance: (count: number) => void) {
    this.#advance = advance
  }

  get total(): number {
    return this.counts.added + this.counts.changed + this.counts.removed + this.counts.same
  }

  /** Throws the error unless it is for lack of room, which the rest of the pass may make. */
  readonly defer = (error: unknown): undefined => {
    if (!['quota', 'disk-full'].includes(failureOf(error).code)) throw error
    this.refusal = error
  }

  /** Whether the file is beyond all of `databases`. A write or a start is, but a merge is not. */
  lacks(file: DatabaseFile): boolean {
    const newest = this.databases.get(file.folder)
    return newest === undefined || isBefore(newest, file)
  }

  note(kind: keyof Counts, name: string, isVisible = true): void {
    if (isVisible) this.visible[kind]++
    this.#advance(1)
    if (this.counts[kind]++ < EXAMPLES_MAX && kind !== 'same')
      this.examples.push(`  ${SIGNS[kind]} ${escapeControls(name)}`)
  }
}

/**
 * One pass over the data. It writes only what differs, so a second pass finishes an interrupted
 * one.
 */
export interface Pass {
  readonly client: Client
  readonly source: Source
  readonly tally: Tally
  /** What the pass may change. A dry run has none. */
  readonly planned: PlannedVersions | null
  /** Whether a dry run reads the data that it would send, to find damage. */
  readonly readsData?: boolean
  readonly isMissingOnly: boolean
  /** Whether only the key that equals the prefix counts. It sorts before all longer ones. */
  readonly isExact?: boolean
  readonly signal?: AbortSignal
}

/** The part of a key after the prefix, with its item. */
export type Entry<Item> = readonly [rest: Uint8Array, item: Item]

/** Yields each key of either side, with what the two sides have. */
export async function* merged<Old, Now>(
  olds: AsyncIterator<Entry<Old>>,
  nows: AsyncIterator<Entry<Now>>,
): AsyncGenerator<readonly [rest: Uint8Array, old: Old | null, now: Now | null]> {
  let old = await olds.next()
  let now = await nows.next()
  while (!old.done || !now.done) {
    const order = old.done ? 1 : now.done ? -1 : Buffer.compare(old.value[0], now.value[0])
    yield [
      (order <= 0 ? old : now).value[0],
      order <= 0 ? old.value[1] : null,
      order >= 0 ? now.value[1] : null,
    ]
    if (order <= 0) old = await olds.next()
    if (order >= 0) now = await nows.next()
  }
}

export async function* below<Item extends { readonly key: Uint8Array }>(
  prefix: string,
  items: AsyncIterable<Item>,
): AsyncGenerator<Entry<Item>> {
  const length = Buffer.byteLength(prefix)
  for await (const item of items) yield [item.key.subarray(length), item]
}
