/**
 * Waits until the hosts (the `serve` processes, which run functions beside a node) serve a new
 * version, and reports those that do not.
 */

import { setTimeout as pause } from 'node:timers/promises'
import type { Access } from '../../hosting/access.ts'
import { hostsOf, type Presence } from '../host/presence.ts'
import type { FunctionRecord } from '../store/record.ts'
import { type HostOutcome, projectRollout } from './project-rollout.ts'

export type { HostOutcome }

/** How long to wait for a host's report. A function's process alone may take 15 s to start. */
const WAIT_MS_MAX = 25_000
/**
 * The shorter wait for a host whose node has no link to the node that this client uses. Such a host
 * may still reach the leader and report.
 */
const DOWN_MS_MAX = 2000
const POLL_MS = 50

export async function rollout(
  access: Access,
  record: FunctionRecord,
  signal?: AbortSignal,
): Promise<HostOutcome[]> {
  if (record.stopped) return []
  if (record.bindings.project) return projectRollout(access, record, signal)
  const startMs = performance.now()
  for (;;) {
    const [hosts, { members }] = await Promise.all([hostsOf(access), access.client.status()])
    const waitedMs = performance.now() - startMs
    const outcomes = hosts.map((host): HostOutcome | null => {
      const { node } = host
      const isDown = members.some((member) => member.name === node && member.link === 'down')
      const reason = isDown ? 'the node is unreachable' : `no answer within ${WAIT_MS_MAX / 1000} s`
      const silent = { node, state: 'unreachable', urls: [], reason } as const
      return (
        outcomeOf(host, record, hosts) ??
        (waitedMs > (isDown ? DOWN_MS_MAX : WAIT_MS_MAX) ? silent : null)
      )
    })
    if (outcomes.every((one) => one !== null)) return outcomes
    await pause(POLL_MS, null, { signal })
  }
}

/**
 * Returns the host's outcome for this version, or null while the host has neither started it nor
 * reported a failure.
 */
export function outcomeOf(
  host: Presence,
  record: FunctionRecord,
  all: readonly Presence[],
): HostOutcome | null {
  const { node, functions } = host
  const outcome = (urls: readonly string[], reason: string): HostOutcome => ({
    node,
    state: reason ? 'failed' : 'serving',
    urls,
    reason: reason || null,
  })
  const status = functions[record.name]
  if (status === undefined) return null
  if ((status.version ?? 0) >= record.version) {
    const isShared = all.some((other) => holdsPortFor(other, host, record))
    const problems = status.problems.filter(
      (problem) => !(isShared && problem.startsWith(`port ${record.port} is in use`)),
    )
    return outcome(
      isPlainModule(record) ? status.urls.filter((url) => url.includes('/fn/')) : status.urls,
      problems.join('; '),
    )
  }
  if (!status.failed || status.failed.version < record.version) return null
  const stays = status.version === null ? '' : `version ${status.version} stays, because `
  return outcome([], `${stays}this one does not start: ${status.failed.reason}`)
}

/** A small single module without a port or host name is reported with its URL under /fn/. */
function isPlainModule({ bundle, crons, port, hosts }: FunctionRecord): boolean {
  return bundle === null && crons.length <= 1 && port === null && hosts.length === 0
}

/**
 * Whether `other` seems to run on the same machine as `host`, and serves the function's port. Only
 * one `serve` process on a machine can bind the port; another takes it over when that one stops.
 */
function holdsPortFor(other: Presence, host: Presence, { name, port }: FunctionRecord): boolean {
  // `other` must serve the port at the IP address of `host`. That alone does not prove the same
  // machine, because any host can report 127.0.0.1. Two hosts on one machine listen on different
  // ports, so an equal `url` means `host` itself or a host on another machine.
  const wanted = `${host.url.replace(/\d+$/, `${port}`)}/`
  return other.url !== host.url && other.functions[name]?.urls.includes(wanted) === true
}
