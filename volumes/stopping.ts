/**
 * Stops the program of a volume on purpose. While the key `stopped` exists, the primary keeps its
 * role and starts nothing, and the replicas stay current.
 */
import { CommandError } from '../base/command-error.ts'
import { SYSTEM_CLOCK } from '../client/coordination/clock.ts'
import type { VolumeStore } from './store.ts'

const POLL_MS = 200
const WAIT_MS_MAX = 60_000

/** Resolves when the program has ended, and its last changes are stored. */
export async function stopProgram(store: VolumeStore): Promise<void> {
  const { client, keys, name } = store
  const { revision } = await client.put(keys.stopped, '')
  for (const ageMs = SYSTEM_CLOCK.measure(); ; await SYSTEM_CLOCK.wait(POLL_MS)) {
    const { runner, stopMs = 0, machine } = (await store.primary(client.closed)) ?? {}
    if (runner === undefined) return
    if (((await store.runners()).get(runner)?.stoppedAt ?? 0) >= revision) return
    if (ageMs() > stopMs + WAIT_MS_MAX)
      throw new CommandError(
        'timeout',
        `${name} must stop, but ${machine} has not confirmed that`,
        'Upgrade raft-p2p there, if it is older than this',
      )
  }
}

/** Returns false if the program was not stopped. */
export async function startProgram({ client, keys }: VolumeStore): Promise<boolean> {
  const { succeeded } = await client.txn({
    if: [[keys.stopped, 'createRevision', '>', 0]],
    do: [['delete', keys.stopped]],
  })
  return succeeded
}
