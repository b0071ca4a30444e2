/**
 * Takes the cache out of workerd's configuration for a function that keeps data in its bucket and
 * does not use the Cache API. The instances of such a function form a cluster. There, workerd's
 * cache wakes the process every 20 ms, which is most of an idle one's CPU time.
 */
import type { WorkerdSource } from '../store/source.ts'
import type { Struct } from './config/capnp.ts'
import type { Plan } from './config/config.ts'
import { APP } from './config/services.ts'

const NO_CACHE = { name: 'control', entrypoint: 'noCache' }

/**
 * The choice depends only on the code, so all instances of a version make the same one. Code that
 * computes the global's name is not recognised. Its calls must still succeed, so it gets a cache
 * that always misses (inside/control.ts).
 */
export function withoutUnusedCache(plan: Plan, { modules }: WorkerdSource): Plan {
  if (modules.some(({ content }) => /\bcaches\b/.test(content))) return plan
  const services = (plan.config.services as readonly Struct[])
    .filter(({ cache }) => cache === undefined)
    .map((service) =>
      service.name === APP
        ? { ...service, worker: { ...(service.worker as Struct), cacheApiOutbound: NO_CACHE } }
        : service,
    )
  return { ...plan, config: { ...plan.config, services } }
}
