/**
 * Turns the status of one node into what an operator needs: what is wrong, what to run, and what
 * the next failure does. Pure. The terminal and the dashboard show the same findings. The texts
 * hold names from other machines: the caller escapes them.
 */
import type { NodeStatus } from './status.ts'

/** `critical`: writes fail, or data is in danger. `warning`: act soon. `notice`: no fault. */
export type Severity = 'critical' | 'warning' | 'notice'

export interface Step {
  /** What to do and where, as a sentence without its final mark. */
  readonly text: string
  readonly command: string | null
}

export interface Finding {
  /** A stable name, such as `disk-full`. Several findings may have the same kind. */
  readonly kind: string
  readonly severity: Severity
  /** The names of the members at fault; empty when it is the whole cluster. */
  readonly members: readonly string[]
  readonly problem: string
  /** In the order in which to try them. */
  readonly steps: readonly Step[]
  /** ISO 8601, UTC; null when it is unknown. */
  readonly since: string | null
}

export interface Diagnosis {
  /** `waiting`: for founders, for admission or for an election. `down`: writes fail here. */
  readonly health: 'healthy' | 'degraded' | 'waiting' | 'down'
  /** Example: "2 of 3 votes alive: one more failure stops writes". */
  readonly nextFailure: string
  /** The most severe first. */
  readonly findings: readonly Finding[]
}

export function diagnose(status: NodeStatus): Diagnosis {
  const findings = status.alarms.map(({ kind, detail, since }): Finding => {
    const severity = kind === 'no-quorum' || kind === 'no-leader' ? 'critical' : 'warning'
    return { kind, severity, members: [], problem: detail, steps: [], since }
  })
  for (const { name } of status.members.filter(({ link }) => link === 'down')) {
    findings.push({
      kind: 'member-down',
      severity: 'warning',
      members: [name],
      problem: `${status.name} has no link to ${name}.`,
      steps: [{ text: `Start the node on ${name} as before`, command: 'raft-p2p join <topic>' }],
      since: null,
    })
  }
  findings.sort((a, b) => Number(b.severity === 'critical') - Number(a.severity === 'critical'))
  return { health: healthOf(status, findings), nextFailure: nextFailure(status), findings }
}

function healthOf({ leaderId }: NodeStatus, findings: readonly Finding[]): Diagnosis['health'] {
  if (findings.some(({ severity }) => severity === 'critical')) return 'down'
  if (leaderId === null) return 'waiting'
  return findings.length === 0 ? 'healthy' : 'degraded'
}

function nextFailure({ members, quorum }: NodeStatus): string {
  const voters = members.filter(({ role }) => role === 'voter').length
  if (voters === 0) return 'this node is no member of a cluster yet'
  const alive = `${quorum.alive} of ${voters} votes alive`
  const spare = quorum.alive - quorum.needed
  if (spare < 0) return `${alive}, ${quorum.needed} needed: writes have stopped`
  if (spare === 0) return `${alive}: one more failure stops writes`
  return `${alive}: writes go on if ${spare === 1 ? 'one fails' : `${spare} fail`}`
}
