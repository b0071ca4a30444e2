/** For jobs of the package node-cron: `setRunCoordinator(runCoordinator(db))`, and each tick runs on one of all copies of an app. */
import type { Client } from './client.ts'

/** A copy whose clock is behind may ask this late. */
const KEEP_MS_MIN = 60 * 60 * 1000

export interface RunCoordinator {
  /** `key` names a job and its tick. True for one caller only. */
  shouldRun(key: string, ttlMs: number): Promise<boolean>
}

/** For node-cron's `setRunCoordinator`: each tick of a job runs on one of all copies of an app. */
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
