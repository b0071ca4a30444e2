/** Moves the program of a volume to a replica, for `volumes move` and for the dashboard. */
import { CommandError } from '../base/command-error.ts'
import { advice, onCluster } from '../base/pure/advice.ts'
import { listed } from '../diagnosis/finding.ts'
import { moveTo } from './handover.ts'
import { existing } from './named.ts'
import type { VolumeStore } from './store.ts'

/** Returns the machine that is the primary then. Without `wanted`, the best replica is chosen. */
export async function moveVolume(store: VolumeStore, wanted?: string): Promise<string> {
  const { client, name } = store
  await existing(store)
  const primary = await store.primary(client.closed)
  const replicas = [...(await store.runners())].filter(
    ([id, { unfit, lackBytes }]) =>
      id !== primary?.runner && unfit === undefined && lackBytes === undefined,
  )
  const [[id, replica] = []] = replicas
    .filter(([, { machine }]) => machine === (wanted ?? machine))
    .sort(
      ([, a], [, b]) => Number('problem' in a) - Number('problem' in b) || a.behindMs - b.behindMs,
    )
  if (id === undefined || replica === undefined) {
    if (wanted !== undefined && wanted === primary?.machine) return wanted
    const names = listed(replicas.map(([, one]) => one.machine)) || 'none'
    throw new CommandError(
      'not-found',
      `a move needs a replica${wanted ? ` on ${wanted}` : ''}, but ${name} has ${names}`,
      'Machines go by their host names. A machine becomes a replica with the same `run` line',
    )
  }
  const { machine, behindMs, problem, sizeBytes } = replica
  if (behindMs > 0 || problem !== undefined || sizeBytes === undefined)
    throw new CommandError(
      'unsafe',
      `a move needs a current replica, but ${machine} is behind`,
      advice`Wait until it has caught up. See: ${onCluster('volumes')}`,
    )
  if (await moveTo(store, id)) return machine
  throw new CommandError(
    'io',
    `the program of ${name} does not keep running on ${machine}`,
    'Read what `run` prints there',
  )
}
