/**
 * Adds the last errors of failing functions to a status. An error may quote a function's data, so
 * the hosts publish it encrypted, and only an administrator sees it.
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { Client } from '../../client/client.ts'
import { hostsOf, type Presence } from '../../functions/host/presence.ts'
import { accessOf } from '../../hosting/access.ts'
import type { Alarm, NodeStatus } from '../../protocol/status.ts'

/** Runs `work` on a connection with the highest role that the user can have. */
export type AsAdmin = <T>(work: (client: Client) => Promise<T>) => Promise<T>

/**
 * The limit for reading the errors. That read needs a majority, and `status` must answer without
 * one.
 */
const WAIT_MS = 2000

export async function withLastErrors(status: NodeStatus, asAdmin: AsAdmin): Promise<NodeStatus> {
  const hosts = await asAdmin((client) =>
    Promise.race([accessOf(client).then(hostsOf), pause<Presence[]>(WAIT_MS, [], { ref: false })]),
  ).catch(() => [])
  const quoting = <T extends { memberId: number | null; alarms: readonly Alarm[] }>(part: T): T => {
    const member = status.members.find(({ memberId }) => memberId === part.memberId)
    const { functions = {} } = hosts.find(({ node }) => node === member?.name) ?? {}
    const errors = Object.entries(functions).map(([name, { lastError }]) =>
      lastError ? ` The last error of ${name}: ${JSON.stringify(lastError)}.` : '',
    )
    const alarms = part.alarms.map((one) =>
      one.kind === 'function-down' ? { ...one, detail: one.detail + errors.join('') } : one,
    )
    return { ...part, alarms }
  }
  return { ...quoting(status), ...(status.reports && { reports: status.reports.map(quoting) }) }
}
