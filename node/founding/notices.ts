/**
 * What a node that is not bound yet tells its operator. Pure. A notice is repeated only when its
 * content changes, so that a node can wait for a week without filling the log.
 */

import { advice, joined, locally, onMachine, plain, type Text } from '../../base/pure/advice.ts'
import type { AlarmKind } from '../../diagnosis/kinds.ts'
import type { PeerIdentity } from '../raft/types.ts'
import { firstClique, unlinkedPairs } from './candidates.ts'
import type { Knowledge, Mode } from './knowledge.ts'
import { type FoundingRecord, foundersOf, type Settings } from './record.ts'
import { hasPledged, joinable, type View, visibleClusters } from './rules.ts'
import { invitedAmong } from './succession.ts'

const PAIRS_SHOWN_MAX = 3

/** For a node that has pledged: names the founders whose pledges are missing. */
export function pledgeConditions(
  record: FoundingRecord,
  { nodeKey, storageId }: PeerIdentity,
  knowledge: Knowledge,
  nowMs: number,
): readonly Condition[] {
  const { pledge } = record
  if (pledge === null) return []
  const evidence = [...knowledge.records, { nodeKey, storageId, record }]
  const founders = foundersOf(pledge)
  const pledged = founders.filter((founder) => hasPledged(founder, pledge, evidence))
  const missing = founders.filter((founder) => !pledged.includes(founder))
  if (missing.length === 0) return []
  const isElsewhere = (founder: PeerIdentity): boolean =>
    knowledge.peer(founder.nodeKey) !== undefined && !knowledge.isHere(founder)
  const described = missing.map((founder) => {
    const seen = seenText(knowledge, founder.nodeKey, nowMs)
    const disk = isElsewhere(founder) ? ', here now with another data directory' : ''
    return `${printable(founder.name)} (${short(founder.nodeKey)}, ${seen}${disk})`
  })
  const names = list(missing.map(({ name }) => printable(name)))
  const [them, owners] =
    missing.length > 1 ? ['them', 'their data directories'] : ['it', 'its data directory']
  const have = pledged.length > 1 ? 'have' : 'has'
  const text = joined([
    `Founding waits for ${list(described)}. ${list(pledged.map(({ name }) => printable(name)))} `,
    `${have} promised to found ${short(pledge.clusterId)} with ${them}. Start ${names} with `,
    advice`${owners}. If that directory is lost, run ${locally('founding abandon on every other founder')}.`,
  ])
  const topic = [pledge.clusterId, ...missing.map((one) => `${one.nodeKey}${isElsewhere(one)}`)]
  return [{ level: 'warn', kind: 'waiting-for-founder', text, topic: topic.join() }]
}

function seenText(knowledge: Knowledge, nodeKey: string, nowMs: number): string {
  const seen = knowledge.lastSeen(nodeKey)
  if (seen === null) return 'not seen since this node started'
  const where = seen.url === null ? '' : ` at ${printable(seen.url)}`
  return `last seen ${Math.round((nowMs - seen.atMs) / 1000)} s ago${where}`
}

/** This node and the linked, unbound peers that have the same founding options. */
export function presentFounders(mode: Mode, knowledge: Knowledge): readonly NamedNode[] {
  const me = { nodeKey: mode.self.nodeKey, name: mode.self.name }
  return [me, ...knowledge.agreeing()].sort((a, b) => (a.nodeKey < b.nodeKey ? -1 : 1))
}

interface BlankFacts {
  readonly mode: Mode
  readonly knowledge: Knowledge
  readonly view: View
  readonly settings: Settings
  /** No new node was heard of for a while (F9). */
  readonly settled: boolean
  /** Why F11 delays the founding, or null. */
  readonly heldBy: string | null
  readonly isAlone: boolean
}

export function blankConditions(facts: BlankFacts): readonly Condition[] {
  const { mode, knowledge, view } = facts
  const conditions = clusterConditions(view)
  if (!mode.mayFound) {
    const { inviteClusterId } = mode
    const which = inviteClusterId === null ? 'a cluster' : `cluster ${inviteClusterId}`
    return [...conditions, condition('info', 'waiting', `Waiting for a member of ${which}.`)]
  }
  conditions.push(...disagreements(facts))
  if (visibleClusters(view).length > 0) return conditions
  const here = presentFounders(mode, knowledge)
  if (mode.size > 1) conditions.push(waiting(here, mode.size))
  if (facts.isAlone && mode.size > 1 && mode.founders === null) {
    const text = advice`No other node was found yet. To begin with this machine alone, stop this node and run: ${locally('start')}`
    conditions.push(condition('info', 'alone', text))
  }
  if (facts.heldBy !== null) conditions.push(condition('warn', 'held', facts.heldBy))
  const pairs = unlinkedFounders(facts).map((pair) => list(pair.map(label)))
  if (pairs.length > 0) {
    const text = joined([
      `Enough nodes are here, but these cannot connect to each other: ${pairs.join('; ')}. Check firewalls and --advertise, `,
      advice`or add one reachable node that relays. On each of them, \`${onMachine('a member', 'doctor')}\` has the steps for its network.`,
    ])
    conditions.push(condition('warn', 'cannot-connect', text))
  }
  return conditions
}

/**
 * Returns up to PAIRS_SHOWN_MAX pairs of nodes without a link, if enough nodes are present but too
 * few are all linked with each other. Returns none until `settled`, because links may still be
 * coming up.
 */
export function unlinkedFounders({
  mode,
  knowledge,
  settled,
}: Pick<BlankFacts, 'mode' | 'knowledge' | 'settled'>): readonly NamedNode[][] {
  const candidates = knowledge.candidatesAmong(knowledge.agreeing())
  if (!settled || candidates.length < mode.size || firstClique(candidates, mode.size) !== null)
    return []
  const here = presentFounders(mode, knowledge)
  return unlinkedPairs(candidates, PAIRS_SHOWN_MAX).map((pair) =>
    here.filter(({ nodeKey }) => pair.includes(nodeKey)),
  )
}

/** Reports nodes on the same topic that were started with different options. */
function disagreements({ mode, knowledge, settings }: BlankFacts): readonly Condition[] {
  const conditions: Condition[] = []
  const others = knowledge.peers.flatMap(({ message }) =>
    message?.mayFound && message.records[0]?.record.bound === null ? [message] : [],
  )
  const alike = others.filter((other) => other.foundersHash === mode.foundersHash)
  const foreign = others.filter((other) => !alike.includes(other)).map(({ self }) => label(self))
  if (foreign.length > 0) {
    const text = `--founders is not the same here and on ${list(foreign)}. They will never found together.`
    conditions.push(alarm('founders-differ', text))
  }
  const otherSize = alike
    .filter(({ expect }) => mode.foundersHash === null && expect !== mode.expect)
    .map(({ self, expect }) => `${label(self)} has --expect ${expect}`)
  if (otherSize.length > 0) {
    const text =
      `This node was started with --expect ${mode.expect}, but ${otherSize.join('; ')}. ` +
      'They will never found together: restart with one value.'
    conditions.push(alarm('expect-differs', text))
  }
  const own = settingsText(settings)
  const otherSettings = others
    .filter((other) => settingsText(other.settings) !== own)
    .map(({ self }) => label(self))
  if (otherSettings.length > 0) {
    const text =
      `The replicated settings are not the same here and on ${list(otherSettings)}. ` +
      'The cluster gets those of the founder with the lowest key.'
    conditions.push(condition('warn', 'settings-differ', text))
  }
  return conditions
}

function clusterConditions(view: View): Condition[] {
  const ids = visibleClusters(view)
  const target = joinable(view)
  if (ids.length === 0 || 'bound' in target) return []
  const seen = ids.join(' and ')
  switch (target.waits) {
    case 'two-clusters': {
      const text = advice`More than one cluster is on this topic: ${seen}. Join one by its invitation (${onMachine('a member', 'invite')}).`
      return [alarm('two-clusters', text)]
    }
    case 'my-key': {
      const text =
        `The key of this node is among the founders of ${seen}, but its data directory is blank. ` +
        'Restore the directory, or start with a new one and a new key.'
      return [alarm('founder-key', text)]
    }
    case 'no-record': {
      const text = `Cluster ${seen} is on this topic; waiting for an answer of its members.`
      return [condition('info', 'cluster-seen', text)]
    }
    case 'none': {
      if (ids.includes(invitedAmong(ids, view.inviteClusterId ?? ''))) {
        const text = `Cluster ${seen} was made from the invited one. This node joins it unless the invited one still runs.`
        return [condition('info', 'cluster-seen', text)]
      }
      const text = advice`Cluster ${seen} is on this topic, but the invitation is for another cluster. To join it, start this node with what \`${onMachine('a member', 'invite')}\` prints on one of its members.`
      return [alarm('other-cluster', text)]
    }
  }
}

function settingsText(settings: Settings): string {
  const names = Object.keys(settings).sort()
  return JSON.stringify(names.map((name) => [name, settings[name]]))
}

export type LogLevel = 'info' | 'warn'

/** A log event, whose kind is a stable name such as `waiting-for-founder`, or an alarm. */
export type Notice = { readonly text: Text } & (
  | { readonly level: LogLevel; readonly kind: string }
  | { readonly level: 'alarm'; readonly kind: AlarmKind }
)

/**
 * A notice that applies for as long as some state lasts. Its field `topic` is a deduplication key,
 * not the cluster's secret. It is compared instead of the text, because the text may hold something
 * that changes by itself, such as an age.
 */
export type Condition = Notice & { readonly topic: string }

/** Emits a condition when it begins or changes, and again if it returns after it has ended. */
export class NoticeBoard {
  #shown: ReadonlyMap<string, string> = new Map()

  review(conditions: readonly Condition[]): readonly Notice[] {
    const fresh = conditions.filter(({ kind, topic }) => this.#shown.get(kind) !== topic)
    this.#shown = new Map(conditions.map(({ kind, topic }) => [kind, topic]))
    return fresh.map(({ topic: _, ...notice }) => notice)
  }
}

export interface NamedNode {
  readonly nodeKey: string
  readonly name: string
}

/** A name comes from another machine: replace control characters, which could move the cursor. */
function printable(name: string): string {
  return name.replace(/\p{Cc}/gu, '?')
}

function short(hex: string): string {
  return `${hex.slice(0, 4)}..`
}

function label({ nodeKey, name }: NamedNode): string {
  const plain = printable(name)
  return plain === '' ? short(nodeKey) : `${plain} (${short(nodeKey)})`
}

function list(names: readonly string[]): string {
  if (names.length < 2) return names.join('')
  return `${names.slice(0, -1).join(', ')} and ${names[names.length - 1] as string}`
}

function alarm(kind: AlarmKind, text: Text): Condition {
  return { kind, level: 'alarm', text, topic: plain(text) }
}

function condition(level: LogLevel, kind: string, text: Text): Condition {
  return { kind, level, text, topic: plain(text) }
}

function waiting(here: readonly NamedNode[], size: number): Condition {
  const missing = size - here.length
  const present = `${here.length} of ${size} founders are here: ${list(here.map(label))}.`
  const rest = missing > 0 ? ` ${missing} more must join this topic.` : ''
  return condition('info', 'waiting', present + rest)
}
