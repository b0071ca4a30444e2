/** Stops a function on all machines, so that a command can change the files in its bucket. */

import { setTimeout as sleep } from 'node:timers/promises'
import { CommandError } from '../../base/command-error.ts'
import { callAdmin } from '../../client/admin/call.ts'
import { persistently } from '../../client/admin/cluster-calls.ts'
import type { Access } from '../../hosting/access.ts'
import { hostsOf } from '../host/presence.ts'
import type { FunctionRecord, Stopped } from '../store/record.ts'
import { supervisorsOf } from '../store/supervisors.ts'
import { exclusively, writeVersion } from '../store/versions.ts'
import { Registry } from '../workerd/cluster/registry.ts'

const STOP_MS_MAX = 60_000

export class StillRunningError extends CommandError {}

/** Stores a version that differs only in whether it is stopped. */
export function setStopped(
  access: Access,
  name: string,
  stoppedOf: (present: FunctionRecord) => Stopped | undefined,
): Promise<FunctionRecord> {
  const change = (present: FunctionRecord): FunctionRecord => {
    if (present.version === 0) throw new CommandError('not-found', `${name} must be deployed first`)
    return { ...present, stopped: stoppedOf(present) }
  }
  return persistently(() =>
    exclusively(access, name, (held) => writeVersion(access, name, change, held)),
  )
}

export async function untilStopped(access: Access, name: string): Promise<void> {
  const { client } = access
  const { sharedKey } = await callAdmin(client, 'functions.ports', {})
  const registry = new Registry(() => client, sharedKey)
  for (const endMs = performance.now() + STOP_MS_MAX; performance.now() < endMs; await sleep(100)) {
    const isServed = (await hostsOf(access)).some(
      ({ functions }) => typeof functions?.[name]?.version === 'number',
    )
    const isRun = (await supervisorsOf(access)).some(({ projects }) => projects[name]?.isRunning)
    if (!isServed && !isRun && !(await registry.list()).instances.some((one) => one.name === name))
      return
  }
  throw new StillRunningError(
    'timeout',
    `${name} must stop on all machines, but still runs after ${STOP_MS_MAX / 1000} s`,
  )
}
