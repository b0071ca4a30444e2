/**
 * Waits until a server's new code listens (functions/host/start-check.ts), and takes the deploy
 * back if it does not.
 */

import { setTimeout as pause } from 'node:timers/promises'
import { CommandError, failureOf } from '../../base/command-error.ts'
import { advice, onCluster, type Text } from '../../base/pure/advice.ts'
import type { Access } from '../../hosting/access.ts'
import type { Plan } from '../build/project/plan.ts'
import { hostsOf } from '../host/presence.ts'
import { type FunctionRecord, withSettingsOf } from '../store/record.ts'
import { addVersion } from '../store/versions.ts'
import { isServer } from '../store/workerd-bindings.ts'
import { START_CHECK_MS_MAX } from '../workerd/server-program.ts'
import { requireVersion, rolledBack } from './changes.ts'
import type { Released } from './release.ts'
import { type HostOutcome, rollout } from './rollout.ts'
import { lacksMigrations } from './unapplied.ts'

export interface Started {
  readonly hosts: readonly HostOutcome[]
  readonly warnings: readonly Text[]
  /** Whether the version stays although its server has failed, because none can replace it. */
  readonly hasFailed: boolean
}

const POLL_MS = 50

/** Like `rollout`, for new code. Throws `not-started` if the earlier code is deployed again. */
export async function rolloutOfCode(
  access: Access,
  plan: Plan,
  released: Released,
  signal?: AbortSignal,
): Promise<Started> {
  const { record, replaced } = released
  const hosts = await rollout(access, record, signal)
  const failure = isServer(record.bindings.workerd) && (await failureIn(access, record, signal))
  if (!failure) return { hosts, warnings: [], hasFailed: false }
  const { node, error } = failure
  // The usual order is `deploy` and then `d1 migrate`, and a new database cannot be migrated before
  // its deploy. So this failure is expected.
  if (await lacksMigrations(access, plan, record)) {
    const warning = `the server does not start before its migrations are applied:\n${error}`
    return { hosts, warnings: [warning], hasFailed: false }
  }
  const reason = `the server does not start. Each request tries again:\n${error}`
  // A first deploy has broken nothing, and stays: the server may need `functions allow`, which
  // works only on a deployed function.
  if (replaced.version === 0) return { hosts, warnings: [reason], hasFailed: true }
  const warnings: Text[] = []
  const back = await takeBack(access, released).catch((cause) => {
    warnings.push(`the earlier code could not be deployed again: ${failureOf(cause).message}`)
  })
  if (!back) {
    const failed: HostOutcome = { node, state: 'failed', urls: [], reason }
    return {
      hosts: hosts.map((one) => (one.node === node ? failed : one)),
      warnings,
      hasFailed: true,
    }
  }
  // The earlier code is stored by now, and the server's error matters more than that of this wait.
  await rollout(access, back, signal).catch(() => {})
  const { name, version } = record
  if (await failureIn(access, back, signal)) {
    // The earlier code does not start either, so both may lack a setting. Deploy the newer code
    // again.
    const again = await takeBack(access, { record: back, replaced: record })
    return { hosts: await rollout(access, again, signal), warnings: [reason], hasFailed: true }
  }
  throw new CommandError(
    'not-started',
    `version ${version} of ${name} does not start, so the code of version ${back.codeOf} goes on, as version ${back.version}:\n${error}`,
    advice`To deploy its code anyway, such as to fill a new database: ${onCluster(`functions rollback ${name} --to ${version}`)}`,
  )
}

/** Returns null if no host has seen the server fail. */
async function failureIn(
  access: Access,
  { name, version }: FunctionRecord,
  signal?: AbortSignal,
): Promise<{ readonly node: string; readonly error: string } | null> {
  const endMs = performance.now() + START_CHECK_MS_MAX
  for (let isPending = true; isPending && performance.now() < endMs;) {
    isPending = false
    for (const { node, functions } of await hostsOf(access)) {
      const own = functions[name]
      const start = Number(own?.version) >= version ? own?.start : undefined
      if (start === 'pending') isPending = true
      else if (start !== undefined) return { node, ...start }
    }
    if (isPending) await pause(POLL_MS, null, { signal })
  }
  return null
}

/** Unlike a rollback, it also takes back the flags of the deploy, such as `--port`. */
function takeBack(
  access: Access,
  { record, replaced }: Pick<Released, 'record' | 'replaced'>,
): Promise<FunctionRecord> {
  return addVersion(access, record.name, async (present) => {
    requireVersion(present, record.version)
    const { bindings, stopped } = replaced
    const earlier = await rolledBack(access, present, replaced.codeOf)
    return { ...withSettingsOf(replaced, earlier), bindings, stopped }
  })
}
