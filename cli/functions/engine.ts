/** Chooses the engine of a function's next version, for `deploy` and `dev`. */

import type { Plan } from '../../functions/build/project/plan.ts'
import type { Access } from '../../functions/host/access.ts'
import { hostsOf } from '../../functions/host/presence.ts'
import { engineOf, type FunctionRecord } from '../../functions/store/record.ts'
import type { Engine } from '../../functions/store/workerd-bindings.ts'
import { findWorkerd } from '../../functions/workerd/binary.ts'
import { USERS_LEVEL } from '../../protocol/users.ts'
import { type Invocation, textFlag, UsageError } from '../command.ts'

/** Where a version is going to run. */
export interface Destination {
  /** The engine of the deployed version, or null for a new function. */
  readonly deployed: Engine | null
  readonly hasWorkerd: boolean
  readonly featureLevel: number
}

/** A function on workerd reaches the store as a user of its own. */
const WORKERD_LEVEL = USERS_LEVEL

export function engineOfFlag(invocation: Invocation): Engine | null {
  const text = textFlag(invocation, 'engine')
  if (text === null || text === 'workerd' || text === 'built-in') return text
  throw new UsageError(`--engine takes workerd or built-in, not "${text}"`)
}

/** Describes a new cluster on this machine. */
export function localDestination(): Destination {
  const hasWorkerd = typeof findWorkerd() === 'string'
  return { deployed: null, hasWorkerd, featureLevel: WORKERD_LEVEL }
}

export async function destinationOf(access: Access, present: FunctionRecord): Promise<Destination> {
  const [hosts, { featureLevel }] = await Promise.all([hostsOf(access), access.client.status()])
  return {
    deployed:
      present.version === 0 && present.bindings.workerd === undefined ? null : engineOf(present),
    hasWorkerd:
      hosts.length === 0 ? localDestination().hasWorkerd : hosts.every((host) => host.hasWorkerd),
    // A node of 0.1.0 reports no level.
    featureLevel: featureLevel ?? 1,
  }
}

/**
 * Throws UsageError if the engine that the flag or the deployed version dictates cannot run the
 * project.
 */
export function chooseEngine(
  { name, config, workerdProducts }: Pick<Plan, 'name' | 'config' | 'workerdProducts'>,
  flag: Engine | null,
  { deployed, hasWorkerd, featureLevel }: Destination,
): Engine {
  const isNeeded = workerdProducts.length > 0
  const isPreferred = config !== null && hasWorkerd && featureLevel >= WORKERD_LEVEL
  const engine = flag ?? deployed ?? (isNeeded || isPreferred ? 'workerd' : 'built-in')
  if (engine === 'built-in' && isNeeded) {
    const found = flag === null ? 'it is deployed on the built-in engine' : '--engine is built-in'
    throw new UsageError(
      `${name} needs workerd for ${workerdProducts.join(', ')}, but ${found}: pass --engine workerd`,
    )
  }
  if (engine === 'workerd' && featureLevel < WORKERD_LEVEL) {
    throw new UsageError(
      `a function on workerd needs feature level ${WORKERD_LEVEL}, but the cluster has level ${featureLevel}: upgrade all members first`,
    )
  }
  return engine
}

/**
 * Names the engine for the output of commands. A single module on the built-in engine gets no text,
 * because scripts compare its whole output.
 */
export function engineNote(record: FunctionRecord): string[] {
  return record.bindings.compatibility === undefined ? [] : [`engine ${engineOf(record)}`]
}
