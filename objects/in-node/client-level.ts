/**
 * Finds out which feature level the client of one connection reads, and gives it a snapshot of that
 * level. From 0.6.0 on a client says so. Earlier ones are told apart by their requests, which no
 * longer change (docs/internals/backups.md).
 */

import { integer } from '../../base/pure/shapes.ts'
import { featureLevelOf } from '../../node/members/feature-level.ts'
import type { Runtime } from '../../node/runtime/runtime.ts'
import type { Backup } from '../../node/service.ts'
import { fallbacksAfter } from '../../node/state/catalog/fallbacks.ts'
import { LevelError } from '../../node/state/earlier-levels.ts'
import { ACCESS_LEVEL } from '../../protocol/access-setting.ts'
import { POINTS_LEVEL, SEGMENTS_LEVEL } from '../../protocol/points.ts'
import { errorBody } from '../../protocol/protocol.ts'
import { VOLUMES_LEVEL } from '../../protocol/volumes.ts'
import { clusterError, invalid } from '../errors.ts'
import { type DownloadParts, snapshotAtLevel } from './earlier-snapshot.ts'
import { catchUp } from './node-host.ts'
import { betweenEntries } from './state-stream.ts'

export class ClientLevel {
  readonly #parts: DownloadParts
  readonly #requireAdmin: () => void
  /** The level that the client reads, if its requests show it to be a `backup run`. */
  #recognised: number | null = null

  constructor(parts: DownloadParts, requireAdmin: () => void) {
    this.#parts = parts
    this.#requireAdmin = requireAdmin
  }

  /**
   * Call it with each request. A backup of 0.5.0 asks for the status between its request
   * `holdPoint` and its request for the snapshot, and one of 0.4.0 does not.
   */
  saw({ type, step }: Record<string, unknown>): void {
    if (type === 'holdPoint' && step === 'begin') this.#recognised = POINTS_LEVEL
    else if (type === 'openState' || (type === 'status' && this.#recognised !== null))
      this.#recognised = SEGMENTS_LEVEL
  }

  /** Resolves with null if the node's own snapshot file will do. */
  async snapshot(stated: unknown, signal: AbortSignal): Promise<Backup | null> {
    const { runtime } = this.#parts
    await catchUp(runtime)
    this.#requireAdmin()
    const present = featureLevelOf(runtime.replica?.committed ?? null)
    const make = async (level: number): Promise<Backup | null> =>
      level < present ? snapshotAtLevel(this.#parts, level, signal) : null
    const known = stated ?? this.#recognised
    if (known !== null) return atLevel(known, make)
    // An old `backup run` that has reconnected, or that copies a custom machine, cannot be told
    // from a `snapshot save`, which must never be refused. So while a backup may be running, the
    // client gets the lowest level that can hold the state.
    if (!(await betweenEntries(runtime, () => this.#mayBeRun))) return null
    for (let level = POINTS_LEVEL; ; level++) {
      try {
        return await make(level)
      } catch (error) {
        if (!(error instanceof LevelError)) throw error
      }
    }
  }

  get #mayBeRun(): boolean {
    const catalog = this.#parts.runtime.replica?.keyHistory?.catalog
    return catalog?.points().some(({ stored }) => !stored) ?? true
  }
}

/**
 * Returns the lowest level for a backup whose client reads `readsLevel`. Call it between two
 * entries. 0.5.0 and 0.6.0 call a backup of a higher level than their own damaged. Level 7 stores
 * nothing new, so a state gets level 6, or level 5 if it needs nothing of level 6.
 */
export function lowestLevel({ replica, accessSetting }: Runtime, readsLevel: number): number {
  if (featureLevelOf(replica?.committed ?? null) > VOLUMES_LEVEL) return readsLevel
  const catalog = replica?.keyHistory?.catalog
  const needsMore =
    (accessSetting ?? 'open') !== 'open' ||
    catalog?.buckets().some(({ staleReads }) => staleReads) ||
    (catalog && !fallbacksAfter(catalog).next().done)
  return Math.min(readsLevel, needsMore ? ACCESS_LEVEL : SEGMENTS_LEVEL)
}

/**
 * Checks a client's level and runs `work`. A LevelError becomes a message for the client's user.
 */
export async function atLevel<T>(level: unknown, work: (level: number) => Promise<T>): Promise<T> {
  if (!integer(1)(level)) throw invalid('"readsLevel"', 'an integer of at least 1', level)
  return work(level).catch((error) => {
    if (!(error instanceof LevelError)) throw error
    const text = `this command is older than the cluster: it reads feature level ${level}, which cannot hold ${error.message}. Upgrade raft-p2p on the machine that runs the command`
    throw clusterError(errorBody('unsupported', text))
  })
}
