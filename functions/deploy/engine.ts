/** Chooses the engine of a function's next version, for `deploy` and `dev`. */

import { UsageError } from '../../base/command-error.ts'
import type { Access } from '../../hosting/access.ts'
import type { Plan } from '../build/project/plan.ts'
import { hostsOf } from '../host/presence.ts'
import { engineOf, type FunctionRecord } from '../store/record.ts'
import type { Engine } from '../store/workerd-bindings.ts'
import { findWorkerd } from '../workerd/binary.ts'

/** Where a version is going to run. */
export interface Destination {
  /** The engine of the deployed version, or null for a new function. */
  readonly deployed: Engine | null
  readonly hasWorkerd: boolean
}

/** Describes a new cluster on this machine. */
export function localDestination(): Destination {
  const hasWorkerd = typeof findWorkerd() === 'string'
  return { deployed: null, hasWorkerd }
}

export async function destinationOf(access: Access, present: FunctionRecord): Promise<Destination> {
  const hosts = await hostsOf(access)
  return {
    deployed:
      present.version === 0 && present.bindings.workerd === undefined ? null : engineOf(present),
    hasWorkerd:
      hosts.length === 0 ? localDestination().hasWorkerd : hosts.every((host) => host.hasWorkerd),
  }
}

/**
 * Throws UsageError if the engine that the flag or the deployed version dictates cannot run the
 * project.
 */
export function chooseEngine(
  { name, config, workerdProducts }: Pick<Plan, 'name' | 'config' | 'workerdProducts'>,
  flag: Engine | null,
  { deployed, hasWorkerd }: Destination,
): Engine {
  const isNeeded = workerdProducts.length > 0
  const isPreferred = config !== null && hasWorkerd
  const engine = flag ?? deployed ?? (isNeeded || isPreferred ? 'workerd' : 'built-in')
  if (engine === 'built-in' && isNeeded) {
    const found = flag === null ? 'it is deployed on the built-in engine' : '--engine is built-in'
    throw new UsageError(
      `${name} needs workerd for ${workerdProducts.join(', ')}, but ${found}: pass --engine workerd`,
    )
  }
  return engine
}
