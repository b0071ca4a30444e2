/**
 * Describes a lost quorum, and tells it to the nodes that wait for admission: they have no
 * configuration, and would wait without knowing why. Example: n2 and n3 return with empty disks,
 * and n1 tells them that only `recover` on n1 helps. The result is for display only.
 */

import { decodeAsciiJson, encodeAsciiJson } from '../../../base/pure/ascii-json.ts'
import { flag, listOf, objectOf, orNull, text } from '../../../base/pure/shapes.ts'
import { lostQuorumText, successorsOf } from '../../../diagnosis/lost-disks.ts'
import type { LostQuorum, MemberReport } from '../../../protocol/status.ts'
import type { PeerFrame } from '../../frames.ts'
import { MEMBERS_MAX, NAME_CHARS_MAX } from '../../raft/configuration.ts'
import { voteResult } from '../../raft/quorum.ts'
import { type Member, type PeerId, peerIdOf } from '../../raft/types.ts'
import type { Replica } from '../../replica/replica.ts'
import type { PeerBook } from '../peer-book.ts'
import type { Alarms } from './alarms.ts'

const TELL_MS = 1000
/** A node that awaits admission shows a member's report of a lost quorum for this long. */
const VALID_MS = 5000

const isName = text(NAME_CHARS_MAX)
const isNames = listOf(isName, MEMBERS_MAX)
const isLostQuorum = objectOf({
  lostDisks: isNames,
  missing: isNames,
  waiting: isNames,
  isFinal: flag,
  survivor: orNull(isName),
})
const isNews = objectOf({ lostQuorum: isLostQuorum })

export function describeLostQuorum(
  replica: Replica,
  peers: Pick<PeerBook, 'linkTo' | 'urlsOf'>,
  reports: readonly MemberReport[],
): LostQuorum {
  const { tracker, self } = replica.raft
  const { members } = tracker.configuration
  const isHere = (one: Member): boolean =>
    peerIdOf(one) === self || peers.linkTo(peerIdOf(one)) !== null
  const gone = members
    .filter((one) => !isHere(one) && tracker.voters.includes(peerIdOf(one)))
    .map((one) => ({ ...one, nodeId: one.nodeKey, url: peers.urlsOf(one)[0] ?? null }))
  const applicants = replica.applicants.slice(0, MEMBERS_MAX).map(({ nodeKey, name, urls }) => {
    return { nodeId: nodeKey, name, url: urls[0] ?? null }
  })
  const successors = successorsOf(gone, applicants)
  const lost = [...successors.keys()]
  const hasDisk = (voter: PeerId): boolean => !lost.some((one) => peerIdOf(one) === voter)
  const namesOf = (nodes: readonly { name: string }[]): string[] => nodes.map(({ name }) => name)
  return {
    lostDisks: namesOf(lost),
    missing: namesOf(gone.filter((one) => !successors.has(one))),
    waiting: namesOf(applicants.filter((one) => ![...successors.values()].includes(one))),
    isFinal: voteResult(tracker.quorum, hasDisk) !== 'won',
    survivor: withLongestLog(members.filter(isHere), reports)?.name ?? null,
  }
}

/**
 * Returns the member with the most up-to-date log (by term, then index). Returns null if there are
 * several and one has not reported its log.
 */
function withLongestLog(
  members: readonly Member[],
  reports: readonly MemberReport[],
): Member | null {
  if (members.length === 1) return members[0] ?? null
  const logs = members.flatMap((member) => {
    const last = reports.find(({ memberId }) => memberId === member.memberId)?.lastEntry
    return last === undefined ? [] : [{ member, ...last }]
  })
  if (logs.length < members.length) return null
  return logs.sort((a, b) => b.term - a.term || b.index - a.index)[0]?.member ?? null
}

export interface LostQuorumNewsParts {
  readonly alarms: Pick<Alarms, 'show'>
  readonly nowMs: () => number
  readonly send: (to: PeerId, frames: readonly PeerFrame[]) => void
}

export class LostQuorumNews {
  readonly #parts: LostQuorumNewsParts
  #heard: { readonly lostQuorum: LostQuorum; readonly atMs: number } | null = null
  #dueMs = 0

  constructor(parts: LostQuorumNewsParts) {
    this.#parts = parts
  }

  /** The lost quorum that a member has reported while this node awaits admission, or null. */
  get heard(): LostQuorum | null {
    return this.#heard?.lostQuorum ?? null
  }

  /**
   * A waiting node forgets a report that is too old. A member sends `own`, the lost quorum that it
   * sees (if any), to the waiting nodes.
   */
  tick(replica: Replica | null, own: LostQuorum | null): void {
    const { nowMs, send, alarms } = this.#parts
    if (this.#heard !== null && (!waits(replica) || nowMs() - this.#heard.atMs > VALID_MS)) {
      this.#heard = null
      alarms.show('no-quorum', null)
    }
    if (own === null || nowMs() < this.#dueMs) return
    this.#dueMs = nowMs() + TELL_MS
    const frame = { type: 'report', body: encodeAsciiJson({ lostQuorum: own }) } as const
    for (const applicant of replica?.applicants ?? []) send(peerIdOf(applicant), [frame])
  }

  hear(replica: Replica | null, body: Uint8Array): void {
    const news = waits(replica) ? decodeAsciiJson(body) : null
    if (!isNews(news)) return
    const lostQuorum = isLostQuorum.pick(news.lostQuorum)
    this.#heard = { lostQuorum, atMs: this.#parts.nowMs() }
    this.#parts.alarms.show('no-quorum', lostQuorumText(lostQuorum))
  }
}

function waits(replica: Replica | null): boolean {
  return replica?.raft.tracker.voters.length === 0
}
