/**
 * Decides which alerts are due. It must work without a quorum, so it does not use the log: members
 * count the messages about each finding, and merge their counts by the maximum. These counts are
 * the *ledger*. An odd count means that the start of the finding was reported, and its end not yet.
 */
import { type Checked, integer, listOf, objectOf, text } from '../../base/pure/shapes.ts'
import { diagnose, type Finding } from '../../diagnosis/diagnosis.ts'
import { specOf } from '../../diagnosis/kinds.ts'
import { isMissed } from '../../diagnosis/often-away.ts'
import type { NodeStatus } from '../../protocol/status.ts'
import type { Alert } from './send-alert.ts'

const ENTRIES_MAX = 10_000
const isEntry = objectOf({
  kind: text(64),
  members: listOf(text(64), 64),
  subject: text(255),
  count: integer(0),
})
export type Entry = Checked<typeof isEntry>

export interface Due {
  readonly alert: Alert
  /** The ledger's new entry. The caller merges it once the alert is delivered. */
  readonly entry: Entry
}

/**
 * Whether this member is the one that sends alerts. Normally that is the leader. Without a leader,
 * it is the member with the lowest id among those that have links. A member that is marked as often
 * away (node/members/often-away.ts) never sends: it would report its own absence as an outage.
 */
export function isSender({ memberId, leaderId, members, reports = [] }: NodeStatus): boolean {
  if (memberId === null || leaderId !== null) return memberId !== null && leaderId === memberId
  if (reports.some((one) => one.memberId !== memberId && one.leaderId !== null)) return false
  const able = members.filter(({ link, isOftenAway }) => link !== 'down' && !isOftenAway)
  return Math.min(...able.map((one) => one.memberId)) === memberId
}

export class Ledger {
  readonly #entries = new Map<string, Entry>()
  /** For each finding, since when its state has differed from what was last reported. */
  #differsSinceMs = new Map<string, number>()

  get entries(): Entry[] {
    return [...this.#entries.values()]
  }

  /**
   * Merges another member's entries, and returns whether any was new. A malformed list is ignored.
   */
  merge(entries: unknown): boolean {
    if (!listOf(isEntry, ENTRIES_MAX)(entries)) return false
    const newer = entries.filter((one) => one.count > (this.#entries.get(keyOf(one))?.count ?? 0))
    for (const one of newer) this.#entries.set(keyOf(one), isEntry.pick(one))
    return newer.length > 0
  }

  /**
   * Returns the alerts that are due. Call it regularly on every member, so that a member that
   * becomes the sender need not wait for `afterMs` again.
   */
  due(
    status: NodeStatus,
    { nowMs, afterMs }: Readonly<Record<'nowMs' | 'afterMs', number>>,
  ): Due[] {
    const changes = this.#changes(status)
    const before = this.#differsSinceMs
    const idOf = ({ entry }: Due): string => `${entry.count} ${keyOf(entry)}`
    this.#differsSinceMs = new Map(
      changes.map((one) => [idOf(one), before.get(idOf(one)) ?? nowMs]),
    )
    return changes.filter((one) => nowMs - (before.get(idOf(one)) ?? nowMs) >= afterMs)
  }

  #changes(status: NodeStatus): Due[] {
    // A node that replays its log reports no findings, which does not mean that they have ended.
    if (status.entriesToReplay !== undefined) return []
    const { findings, nextFailure } = diagnose(status)
    const hasLeader = status.leaderId !== null
    const next = (known: Entry, finding?: Finding): Due => ({
      entry: { ...known, count: known.count + 1 },
      alert: alertOf(status, known, finding, nextFailure),
    })
    const present = new Map<string, Due | null>()
    for (const finding of findings) {
      const { isOutage } = specOf(finding.kind)
      if (
        finding.severity === 'notice' ||
        finding.kind === 'alerts-failing' ||
        !(hasLeader || isOutage)
      )
        continue
      const {
        kind,
        members,
        subject = '',
      } = isOutage ? { kind: 'no-quorum', members: [] } : finding
      const fresh = { kind, members: members.toSorted(), subject, count: 0 }
      const known = this.#entries.get(keyOf(fresh)) ?? fresh
      present.set(keyOf(known), known.count % 2 === 0 ? next(known, finding) : null)
    }
    // A member that is down reports nothing, which does not mean that its faults have ended.
    const down = status.members.filter(isMissed).map(({ name }) => name)
    const ended = this.entries.filter(
      (one) =>
        hasLeader &&
        one.count % 2 === 1 &&
        !present.has(keyOf(one)) &&
        !one.members.some((name) => down.includes(name)),
    )
    return [
      ...[...present.values()].filter((one) => one !== null),
      ...ended.map((one) => next(one)),
    ]
  }
}

function keyOf({ kind, members, subject }: Entry): string {
  return JSON.stringify([kind, members, subject])
}

function alertOf(
  { clusterId, name }: NodeStatus,
  { kind, members, subject }: Entry,
  finding: Finding | undefined,
  nextFailure: string,
): Alert {
  const about = [kind, [subject, ...members].filter(Boolean).join(', ')].filter(Boolean).join(': ')
  return {
    state: finding ? 'firing' : 'resolved',
    severity: finding?.severity ?? 'notice',
    kind,
    members,
    clusterId,
    title: `${(finding?.severity ?? 'resolved').toUpperCase()} ${about}`,
    message: [
      ...(finding ? [finding.problem, 'What to do: raft-p2p status'] : []),
      `From ${name} in cluster ${clusterId?.slice(0, 8)}; ${nextFailure}.`,
    ].join('\n'),
  }
}
