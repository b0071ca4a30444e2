/**
 * Compares a restore point or a backup with the current state, and counts the differences. Both are
 * read as sorted streams.
 */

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
  /**
   * Whether an app's code or databases differ. The counts cannot show what those would bring back.
   */
  isOpaque = false
  /** The files whose data cannot be read from the backup. */
  readonly damaged: string[] = []
  /** The error of a write that was refused for lack of space. */
  refusal: unknown = null
  readonly examples: string[] = []
  /**
   * The items that a dry run has found to differ, with their current versions. The files that
   * workerd keeps for an app are left out.
   */
  readonly versions = new PlannedVersions()
  /** For each database of an app that differs, its newest file. */
  readonly databases = new Map<string, DatabaseFile>()
  /** The number of files that are private or missing now, and return with the ACL public-read. */
  publicCount = 0
  /** A lower bound on how much the replicated state grows. */
  growthBytes = 0
  readonly #advance: (count: number) => void

  constructor(advance: (count: number) => void) {
    this.#advance = advance
  }

  get total(): number {
    return this.counts.added + this.counts.changed + this.counts.removed + this.counts.same
  }

  /**
   * For `catch`: records an error for lack of space, because the rest of the pass may free some.
   * Other errors are thrown.
   */
  readonly defer = (error: unknown): undefined => {
    if (!['quota', 'disk-full'].includes(failureOf(error).code)) throw error
    this.refusal = error
  }

  /**
   * Whether the file is newer than what `databases` has for its database. That is so after a write
   * or a restart of the database, but not after a node has only merged its log files
   * (objects/databases/log-merger.ts).
   */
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
  /** The items that the pass may change. Null in a dry run. */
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

/** Merges two sorted streams. Yields each key with its old and its current item, or null. */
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
