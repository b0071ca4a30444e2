/** The alarms of a node. `status` lists them, and the log announces each one once. */

import { advice, joined, onMachine, plain, type Text } from '../../../base/pure/advice.ts'
import type { AlarmKind } from '../../../diagnosis/kinds.ts'
import { sentCommands } from '../../../protocol/advice.ts'
import type { Replica } from '../../replica/replica.ts'
import type { Alarm } from '../../service.ts'
import type { Identity } from '../../storage/identity.ts'
import { limitAlarms } from './limit-alarms.ts'

const DISK_SLOW =
  'The disk has not confirmed a write for longer than an election timeout. Until it does this node stores nothing, votes for no leader ' +
  'and cannot lead. Look at the disk, and at what else writes to it.'

const START_PENDING =
  'The disk has no room to record this start, and until it is recorded the node must not link to its peers. Free some space: it then links by itself.'

export class Alarms {
  /** Alarms about refused peers. */
  readonly refusals = new RefusalAlarms(this)
  readonly #raised = new Map<string, Alarm>()
  readonly #announce: (alarm: Alarm) => void
  readonly #now: () => Date
  /**
   * The text of `restored-copy` for each member that has lost entries which it had acknowledged, by
   * memberId. The alarm shows the latest.
   */
  readonly #regressed = new Map<unknown, Text>()

  constructor(parts: { announce: (alarm: Alarm) => void; now: () => Date }) {
    this.#announce = parts.announce
    this.#now = parts.now
  }

  /**
   * Raises and clears the alarms that follow from the present state. `replica` is null while this
   * node is in no cluster.
   */
  tick(
    parts: {
      readonly nowMs: () => number
      readonly identity?: Pick<Identity, 'isStartPending'>
      readonly clientsShare?: () => number
    },
    replica: Replica | null,
  ): void {
    this.refusals.tick(parts.nowMs())
    this.refusals.admitted(
      (key) =>
        replica?.committed?.configuration.members.some(({ nodeKey }) => nodeKey === key) === true,
    )
    this.show('start-pending', parts.identity?.isStartPending === true ? START_PENDING : null)
    this.show('disk-slow', replica?.raft.saveStuck === true ? DISK_SLOW : null)
    const stands = (kind: AlarmKind) => this.#raised.has(kind)
    for (const [kind, detail] of limitAlarms(replica, parts.clientsShare?.() ?? 0, stands)) {
      this.show(kind, detail)
    }
    if (this.#regressed.size === 0) return
    const members = replica?.raft.tracker.configuration.members ?? []
    for (const id of this.#regressed.keys()) {
      if (!members.some(({ memberId }) => memberId === id)) this.#regressed.delete(id)
    }
    this.show('restored-copy', [...this.#regressed.values()].at(-1) ?? null)
  }

  /**
   * Raises `restored-copy` for a member that lost acknowledged entries (`member.regressed`). It
   * stays until every such member is removed.
   */
  regressed(fields: Readonly<Record<string, unknown>>): void {
    const detail = restoredCopy(fields)
    this.#regressed.delete(fields.member)
    this.#regressed.set(fields.member, detail)
    this.raise('restored-copy', detail)
  }

  /**
   * Why this node makes no links: it runs on a copied data directory, or cannot record its start on
   * disk. Null otherwise.
   */
  get whyUnlinked(): string | null {
    return (this.#raised.get('refused-copy') ?? this.#raised.get('start-pending'))?.detail ?? null
  }

  get list(): readonly Alarm[] {
    return [...this.#raised.values()]
  }

  /** Announces an alarm once: raising it again with the same detail changes nothing. */
  raise(kind: AlarmKind, detail: Text, since: Date = this.#now()): void {
    if (this.#raised.get(kind)?.detail === plain(detail)) return
    const alarm = {
      kind,
      detail: plain(detail),
      ...sentCommands(detail),
      since: since.toISOString(),
    }
    this.#raised.set(kind, alarm)
    this.#announce(alarm)
  }

  /**
   * Changes the detail of an alarm that is raised. Its time stays, and it is not announced again.
   */
  restate(kind: AlarmKind, detail: Text): void {
    const alarm = this.#raised.get(kind)
    if (alarm !== undefined)
      this.#raised.set(kind, {
        kind,
        detail: plain(detail),
        ...sentCommands(detail),
        since: alarm.since,
      })
  }

  /** Raises those of the given kinds that are among `alarms`, and clears the others. */
  replace(
    kinds: readonly AlarmKind[],
    alarms: readonly { readonly kind: string; readonly detail: Text }[],
  ): void {
    for (const kind of kinds)
      this.show(kind, alarms.find((one) => one.kind === kind)?.detail ?? null)
  }

  /** Raises the alarm with this detail, or clears it when `detail` is null. */
  show(kind: AlarmKind, detail: Text | null): void {
    if (detail === null) this.clear(kind)
    else this.raise(kind, detail)
  }

  clear(kind: AlarmKind): void {
    this.#raised.delete(kind)
  }
}

/** The alarm text for the event `member.regressed`; takes the fields of that event. */
function restoredCopy({ member, name }: Readonly<Record<string, unknown>>): Text {
  return joined([
    `Member ${member} (${name}) has lost entries that it had acknowledged: an older copy of its disk was put back, and it `,
    advice`may contradict votes and acknowledgements that it has forgotten. Stop it and run \`${onMachine('that member', 'rejoin')}\` there.`,
  ])
}

/**
 * Alarms about peers that are refused over and over: another cluster of the topic, a copy of a node
 * (`clone`), an incompatible version, a node without a valid invitation. This table maps the reason
 * of a refusal to the kind of its alarm. A refused peer tries again every few seconds. When it
 * stops, the cause is gone and the alarm ends.
 */
export const KIND_OF: Readonly<Record<string, AlarmKind>> = {
  'wrong-cluster': 'second-cluster',
  clone: 'clone',
  version: 'version',
  'not-invited': 'not-invited',
  'invitation-ended': 'not-invited',
}

/**
 * An alarm ends after this long without a refusal. A refused peer that is still running reconnects
 * about every 5 s.
 */
const QUIET_MS = 60_000
/** The most refusals that are remembered, which bounds the memory. Further ones are ignored. */
const PEERS_MAX = 64

interface Refusal {
  readonly kind: AlarmKind
  /** Empty when the peer was refused before it showed its key. */
  readonly nodeKey: string
  name: string | undefined
  readonly detail: Text
  lastMs: number
}

export class RefusalAlarms {
  readonly #alarms: Alarms
  /**
   * The refused peers, oldest first. The alarm of a kind shows its first entry, so that the text
   * does not change with each peer. Example: the three nodes of another cluster are refused one
   * after another.
   */
  #refused: Refusal[] = []

  constructor(alarms: Alarms) {
    this.#alarms = alarms
  }

  refused(
    info: {
      readonly reason: string
      readonly nodeKey: string | null
      readonly name?: string
      readonly detail: Text
    },
    nowMs: number,
  ): void {
    const kind = KIND_OF[info.reason]
    if (kind === undefined) return
    const nodeKey = info.nodeKey ?? ''
    const known = this.#refused.find((one) => one.kind === kind && one.nodeKey === nodeKey)
    if (known !== undefined) Object.assign(known, { lastMs: nowMs, name: info.name ?? known.name })
    else if (this.#refused.length < PEERS_MAX) {
      this.#refused.push({ kind, nodeKey, name: info.name, detail: info.detail, lastMs: nowMs })
      this.#show(kind)
    }
  }

  /**
   * Forgets the refusals of a peer that is now linked, except `clone`: a node and its copy share a
   * key, and one of the two is always linked. A node without an invitation is linked for a moment
   * at each attempt, so that refusal ends only with `admitted`.
   *
   * A node that has left a second cluster with `rejoin` has a new key, so its refusals are found by
   * its name. If another node of that name still runs in the second cluster, its next attempt
   * raises the alarm again.
   */
  linked(nodeKey: string, name?: string): void {
    this.#keep(({ kind, ...peer }) => {
      if (kind === 'second-cluster' && name !== undefined && peer.name === name) return false
      return peer.nodeKey !== nodeKey || kind === 'clone' || kind === 'not-invited'
    })
  }

  /** Forgets the missing invitation of each peer that is now a member together with this node. */
  admitted(isMember: (nodeKey: string) => boolean): void {
    this.#keep(({ nodeKey, kind }) => kind !== 'not-invited' || !isMember(nodeKey))
  }

  tick(nowMs: number): void {
    this.#keep(({ lastMs }) => nowMs - lastMs < QUIET_MS)
  }

  #keep(stays: (one: Refusal) => boolean): void {
    const gone = this.#refused.filter((one) => !stays(one))
    if (gone.length === 0) return
    this.#refused = this.#refused.filter(stays)
    for (const { kind, detail } of gone) {
      const shown = this.#alarms.list.find((alarm) => alarm.kind === kind)
      // Clear the alarm only if it shows this refusal. Any other text is about another peer, or is
      // the `clone` alarm that founding raises.
      if (shown?.detail !== plain(detail)) continue
      this.#alarms.clear(kind)
      this.#show(kind)
    }
  }

  #show(kind: AlarmKind): void {
    const first = this.#refused.find((one) => one.kind === kind)
    if (first !== undefined) this.#alarms.raise(kind, first.detail)
  }
}
