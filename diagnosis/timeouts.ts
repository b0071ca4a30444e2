/** Compares the election timeout with the measured round trips. */
import { onCluster } from '../base/pure/advice.ts'
import type { MemberStatus, NodeStatus } from '../protocol/status.ts'
import { durationText, type Finding, finding, step } from './finding.ts'

/**
 * An election timeout shorter than this many round trips is reported: an election takes 2.5 round
 * trips, and a lost packet delays later heartbeats by more than one round trip.
 */
const ROUND_TRIPS_MIN = 4
/** With a timeout of fewer round trips than this, most elections cannot finish. */
const ROUND_TRIPS_FAULTY = 2
const ROUND_TRIPS_ADVISED = 10
const HEARTBEATS_PER_ELECTION = 10

/** The voter with the longest round trip from this node; null when none is measured. */
export function farthestVoter({
  members,
}: NodeStatus): (MemberStatus & { readonly rttMs: number }) | null {
  const measured = members.flatMap(({ rttMs, ...member }) =>
    rttMs === null || member.role !== 'voter' ? [] : [{ ...member, rttMs }],
  )
  return measured.sort((a, b) => b.rttMs - a.rttMs)[0] ?? null
}

export function timeoutFindings(status: NodeStatus): Finding[] {
  const { electionMs, name } = status
  const far = farthestVoter(status)
  if (far === null || electionMs === undefined || electionMs >= ROUND_TRIPS_MIN * far.rttMs)
    return []
  const seconds = Math.ceil((ROUND_TRIPS_ADVISED * far.rttMs) / 1000)
  const heartbeatMs = (seconds * 1000) / HEARTBEATS_PER_ELECTION
  const problem =
    `The election timeout of ${electionMs} ms is too short for the round trip of ` +
    `${durationText(far.rttMs)} between ${name} and ${far.name}: the leader may change without a failure.`
  const steps = [
    step(
      'Raise the timeouts',
      onCluster(`config set election=${seconds}s heartbeat=${heartbeatMs}ms`),
    ),
    step('Then restart the nodes, one after the other'),
  ]
  const severity = electionMs < ROUND_TRIPS_FAULTY * far.rttMs ? 'warning' : 'notice'
  return [finding('timeouts-short', { severity, problem, steps })]
}
