/**
 * An adapter for the package node-cron. After `setRunCoordinator(runCoordinator(db))`, each tick of
 * a job runs on only one instance of an app.
 */
import type { Client } from './client.ts'

/**
 * The minimum time for which a tick is remembered, because a copy of the app whose clock is behind
 * may ask this late.
 */
const KEEP_MS_MIN = 60 * 60 * 1000

export interface RunCoordinator {
  /**
   * Resolves with true for at most one caller while the cluster keeps its record of the tick. `key`
   * names a job and its tick.
   */
  shouldRun(key: string, ttlMs: number): Promise<boolean>
}

/** For node-cron's `setRunCoordinator`: each tick of a job runs on only one instance of an app. */
export function runCoordinator(db: Pick<Client, 'once'>): RunCoordinator {
  return {
    async shouldRun(key, ttlMs) {
      let isChosen = false
      const choose = () => {
        isChosen = true
      }
      await db.once(`cron/${key}`, choose, { keepMs: Math.max(ttlMs, KEEP_MS_MIN) })
      return isChosen
    },
  }
}
