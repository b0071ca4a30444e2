/**
 * The durable founding record and the one founding message, and how they are read from untrusted
 * JSON. Pure. A malformed message is refused as a whole, never repaired. A founder is identified by
 * its disk: the pair of nodeKey and storageId.
 */

import {
  type Checked,
  flag,
  hex,
  integer,
  isHex,
  listOf,
  objectOf,
  oneOf,
  orNull,
  text,
  URL_CHARS_MAX,
} from '../../base/pure/shapes.ts'
import {
  decodeConfigurationRecord,
  encodeConfigurationRecord,
  foundingConfiguration,
  isFutureMember,
  MEMBERS_MAX,
  NAME_CHARS_MAX,
  settingsOf,
} from '../raft/configuration.ts'
import type { AccessRecord, ConfigurationRecord, Member, PeerIdentity } from '../raft/types.ts'

export type Settings = ConfigurationRecord['settings']
export type Founder = Omit<Member, 'memberId'>

export const ROUND_MAX = 0xffff_ffff
export const RECORDS_MAX = 64
export const LINKED_TO_MAX = 256
const ENTRY1_BYTES_MAX = 64 * 1024
const URLS_PER_FOUNDER_MAX = 4
const SETTINGS_MAX = 64
const SETTING_CHARS_MAX = 256

const isOffer = objectOf({
  /** The lowest node key among the founders. */
  proposer: hex(64),
  /**
   * Numbers the offer, like a Paxos ballot. It was above every founder's `floor` (see below) when
   * the offer was made.
   */
  round: integer(1, ROUND_MAX),
  clusterId: hex(32),
  /**
   * Hex of the encoded ConfigurationRecord. Every founder writes exactly these bytes as the entry
   * at index 1.
   */
  entry1: text(ENTRY1_BYTES_MAX * 2),
})
/**
 * A proposal to found one cluster with exactly the disks in `entry1`. A node makes an offer by
 * storing it as its own pledge.
 */
export type Offer = Checked<typeof isOffer>

const isBound = objectOf({
  clusterId: hex(32),
  /** Node keys, ascending. */
  foundingSet: listOf(hex(64), MEMBERS_MAX),
  how: oneOf(['founded', 'joined']),
})
export type Bound = Checked<typeof isBound>

const isRecord = objectOf({
  seq: integer(0),
  /**
   * Offers up to this round are refused permanently, except the pledged one. The floor never
   * decreases.
   */
  floor: integer(0, ROUND_MAX),
  /**
   * The one offer that this node holds. It stays after the founding, so that other nodes can read
   * which disks founded.
   */
  pledge: orNull(isOffer),
  /** Set once, never changed. */
  bound: orNull(isBound),
})
/**
 * The durable record, one file per data directory, replaced atomically. `seq` rises by one with
 * every change.
 */
export type FoundingRecord = Checked<typeof isRecord>

export const blankRecord: FoundingRecord = { seq: 0, floor: 0, pledge: null, bound: null }

/**
 * The founding record of one disk, possibly outdated. An outdated one is still valid evidence; the
 * highest `seq` marks the newest.
 */
export interface KnownRecord extends PeerIdentity {
  readonly record: FoundingRecord
}

const isMessage = objectOf({
  mayFound: flag,
  expect: integer(1, MEMBERS_MAX),
  /** The hashFounders() of `--founders`, or null when that option is not set. */
  foundersHash: orNull(hex(16)),
  settings: settingsOf({ charsMax: SETTING_CHARS_MAX }),
  /** Node keys of the peers the sender has a link to. */
  linkedTo: listOf(hex(64), LINKED_TO_MAX),
  bootId: hex(16),
  self: isFutureMember,
})
/**
 * The only message of founding. `records` are durable facts; all other fields were true when it was
 * sent, and may change.
 */
export interface FoundingMessage extends Checked<typeof isMessage> {
  /** The sender's own durable record first, then the newest it knows of others. */
  readonly records: readonly KnownRecord[]
}

export function diskOf(identity: PeerIdentity): string {
  return `${identity.nodeKey}:${identity.storageId}`
}

export function sameDisk(a: PeerIdentity, b: PeerIdentity): boolean {
  return a.nodeKey === b.nodeKey && a.storageId === b.storageId
}

export function sameOffer(a: Offer | null, b: Offer | null): boolean {
  if (a === b) return true
  return (
    a !== null &&
    b !== null &&
    a.clusterId === b.clusterId &&
    a.round === b.round &&
    a.proposer === b.proposer &&
    a.entry1 === b.entry1
  )
}

export function sameRecord(a: FoundingRecord, b: FoundingRecord): boolean {
  return (
    a.seq === b.seq &&
    a.floor === b.floor &&
    sameOffer(a.pledge, b.pledge) &&
    a.bound?.clusterId === b.bound?.clusterId &&
    a.bound?.how === b.bound?.how
  )
}

/** Cuts names and addresses to the limits that every reader enforces. */
export function founderOf(
  identity: PeerIdentity,
  shown: { readonly name: string; readonly urls: readonly string[] },
): Founder {
  return {
    nodeKey: identity.nodeKey,
    storageId: identity.storageId,
    name: shown.name.slice(0, NAME_CHARS_MAX),
    urls: shown.urls.filter((url) => url.length <= URL_CHARS_MAX).slice(0, URLS_PER_FOUNDER_MAX),
  }
}

export function makeOffer(proposal: {
  readonly round: number
  readonly clusterId: string
  readonly founders: readonly Founder[]
  readonly settings: Settings
  readonly featureLevel?: number
  readonly access?: AccessRecord | undefined
}): Offer {
  const { featureLevel = 1, access } = proposal
  const entry1 = (founders: readonly Founder[]) => {
    const configuration = foundingConfiguration(founders)
    const foundingSet = configuration.members.map((member) => member.nodeKey)
    return {
      proposer: foundingSet[0] as string,
      bytes: encodeConfigurationRecord({
        clusterId: proposal.clusterId,
        foundingSet,
        settings: proposal.settings,
        configuration,
        ...(featureLevel > 1 ? { featureLevel } : {}),
        ...(access && { access }),
      }),
    }
  }
  let encoded = entry1(proposal.founders)
  if (encoded.bytes.length > ENTRY1_BYTES_MAX) {
    // The entry is too large, so leave out the addresses: nodes also learn those over their links,
    // and only the set of disks matters.
    encoded = entry1(proposal.founders.map((founder) => ({ ...founder, urls: [] })))
  }
  return {
    proposer: encoded.proposer,
    round: proposal.round,
    clusterId: proposal.clusterId,
    entry1: encoded.bytes.toHex(),
  }
}

export function entry1Bytes(offer: Offer): Uint8Array {
  return Uint8Array.fromHex(offer.entry1)
}

/** Caches the decoded founders of each offer, because the rules ask for them often. */
const decoded = new WeakMap<Offer, readonly Member[]>()

/** The founders' disks in order of key. The offer was validated where it came in. */
export function foundersOf(offer: Offer): readonly Member[] {
  const known = decoded.get(offer)
  if (known !== undefined) return known
  const founders = readFounders(offer)
  if (founders === null)
    throw new Error('bug: a founding offer must be validated before it is used')
  decoded.set(offer, founders)
  return founders
}

function readFounders(offer: Offer): readonly Member[] | null {
  const { length } = offer.entry1
  if (length > ENTRY1_BYTES_MAX * 2 || length % 2 !== 0 || !isHex(offer.entry1, length)) return null
  const record = decodeConfigurationRecord(Uint8Array.fromHex(offer.entry1))
  if (record === null || record.clusterId !== offer.clusterId) return null
  const { members, voters, votersOutgoing, learners, nextMemberId } = record.configuration
  const { foundingSet } = record
  const exact =
    members.length === foundingSet.length &&
    voters.length === members.length &&
    votersOutgoing.length === 0 &&
    learners.length === 0 &&
    nextMemberId === members.length + 1 &&
    offer.proposer === foundingSet[0] &&
    members.every(
      (member, at) =>
        member.memberId === at + 1 &&
        voters[at] === at + 1 &&
        member.nodeKey === foundingSet[at] &&
        (at === 0 || (foundingSet[at - 1] as string) < member.nodeKey),
    )
  return exact ? members : null
}

/**
 * Computes a 64-bit hash from two 32-bit FNV-1a-style hashes. It only groups peers; the rules
 * compare the sets themselves.
 */
export function hashFounders(founders: readonly string[]): string {
  const text = [...founders].sort().join(',')
  let low = 0x811c9dc5
  let high = 0x01000193
  for (let i = 0; i < text.length; i++) {
    low = Math.imul(low ^ text.charCodeAt(i), 0x01000193)
    high = Math.imul(high ^ text.charCodeAt(i), 0x85ebca6b)
  }
  const hex = (lane: number) => (lane >>> 0).toString(16).padStart(8, '0')
  return hex(high) + hex(low)
}

/**
 * Returns true when the messages are equal and share their record objects, so that the encoded or
 * parsed form of one can be reused for the other. May return false for equal messages.
 */
export function isSameMessage(a: FoundingMessage, b: FoundingMessage): boolean {
  return (
    a.mayFound === b.mayFound &&
    a.expect === b.expect &&
    a.foundersHash === b.foundersHash &&
    a.settings === b.settings &&
    a.bootId === b.bootId &&
    sameDisk(a.self, b.self) &&
    a.self.name === b.self.name &&
    sameItems(a.self.urls, b.self.urls, (one, other) => one === other) &&
    sameItems(a.linkedTo, b.linkedTo, (one, other) => one === other) &&
    sameItems(a.records, b.records, (x, y) => sameDisk(x, y) && x.record === y.record)
  )
}

function sameItems<T>(a: readonly T[], b: readonly T[], same: (a: T, b: T) => boolean): boolean {
  return a.length === b.length && a.every((item, at) => same(item, b[at] as T))
}

const isIdentity = objectOf<PeerIdentity>({ nodeKey: hex(64), storageId: hex(32) })

/** Returns null when `json` is not a founding message within the limits. */
export function parseFoundingMessage(json: unknown): FoundingMessage | null {
  if (!isMessage(json)) return null
  const names = Object.keys(json.settings)
  if (names.length > SETTINGS_MAX || names.some((name) => name.length > SETTING_CHARS_MAX)) {
    return null
  }
  const { records } = json as { readonly records?: unknown }
  if (!Array.isArray(records) || records.length > RECORDS_MAX) return null
  const known: KnownRecord[] = []
  for (const item of records) {
    const record = isIdentity(item) ? parseFoundingRecord((item as KnownRecord).record) : null
    if (record === null) return null
    known.push({ ...isIdentity.pick(item), record })
  }
  if (known[0] === undefined || !sameDisk(known[0], json.self)) return null
  return { ...isMessage.pick(json), self: isFutureMember.pick(json.self), records: known }
}

/** Reads the record of a peer, or the one from disk. Returns null when it is malformed. */
export function parseFoundingRecord(json: unknown): FoundingRecord | null {
  if (!isRecord(json)) return null
  const { seq, floor } = json
  const pledge = json.pledge && isOffer.pick(json.pledge)
  const bound = json.bound && isBound.pick(json.bound)
  if (pledge !== null && !recognised(pledge)) return null
  // Refuse what no correct node writes: a pledge above its floor, or a founded cluster that it did
  // not pledge.
  if (pledge !== null && pledge.round > floor) return null
  if (bound?.how === 'founded' && bound.clusterId !== pledge?.clusterId) return null
  return { seq, floor, pledge, bound }
}

/**
 * The last offers that were read. During a founding every peer repeats the same few twice a second,
 * and decoding one costs a hundred times as much as comparing it.
 */
const recent: Offer[] = []
const RECENT_MAX = 8

function recognised(offer: Offer): boolean {
  const seen = recent.find((other) => sameOffer(other, offer))
  const founders = seen === undefined ? readFounders(offer) : foundersOf(seen)
  if (founders === null) return false
  decoded.set(offer, founders)
  if (seen === undefined) {
    recent.unshift(offer)
    recent.length = Math.min(recent.length, RECENT_MAX)
  }
  return true
}
