/**
 * Chooses where revisions continue after `snapshot restore` and `recover`, so that the new cluster
 * does not reuse those of the old one.
 */
import type { NewCluster } from '../../node/snapshots/reseed.ts'
import { FLOOR_MAX, floorAt } from '../../node/snapshots/revision-floor.ts'
import { type Invocation, textFlag, UsageError } from '../command.ts'

/**
 * Validates `--revision-above` and returns a function that computes the new cluster's minimum
 * revision: the larger of that flag and a number derived from the wall clock. Call the function
 * only after the user has confirmed, so that it reads the current time.
 */
export function floorOf(invocation: Invocation): () => number {
  const text = textFlag(invocation, 'revision-above') ?? '0'
  if (!/^\d+$/.test(text) || Number(text) > FLOOR_MAX) {
    throw new UsageError(`--revision-above takes a whole number up to ${FLOOR_MAX}, not "${text}"`)
  }
  return () => Math.max(Number(text), floorAt(Date.now()))
}

export function warnOfClock({ io }: Invocation, { isAtFloor }: NewCluster): void {
  if (isAtFloor) return
  io.stderr.write(
    `raft-p2p: warning: this machine's clock (${new Date().toISOString()}) is wrong, or behind that of an earlier restore.\n` +
      '  Revisions continue above those of this data, but another restore of it may have issued them already.\n' +
      '  If so, do it again with the right time, or with --revision-above N.\n',
  )
}
