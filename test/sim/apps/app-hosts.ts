/**
 * Applications that hold the lease of a host of stateful functions. Other hosts take its objects
 * over once that lease has ended, so its gate must close first.
 */
import { SYSTEM_CLOCK } from '../../../client/coordination/clock.ts'
import { HostLease } from '../../../hosting/lease.ts'
import { wrong } from '../failure.ts'
import { type AppContext, pause } from './app-context.ts'

const TTL_MS = 3000

/**
 * Sends answers through the gate for a while. Unlike a lock's signal, the gate must be right at the
 * first instant after a freeze.
 */
export async function host(
  { app, db, dice, model, stopped, count }: AppContext,
  hasSoundClocks: boolean,
): Promise<void> {
  const lease = await HostLease.grant({ client: () => db, ttlMs: TTL_MS, clock: SYSTEM_CLOCK })
  for (
    let left = dice.between(20, 200);
    left > 0 && !lease.ended.aborted && !stopped.aborted;
    left--
  ) {
    count(`host: the gate is ${lease.isOpen ? 'open' : 'closed'}`)
    if (hasSoundClocks && lease.isOpen && !model.leases.has(lease.id)) {
      wrong('gate', `${app.name} lets an answer out after its lease ${lease.id} has ended`)
    }
    await pause(dice.between(10, 300))
  }
  await lease.release()
}
