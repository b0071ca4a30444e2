/**
 * Compares each linked peer with the committed configuration: a member, a node that asks to enter
 * (an *applicant*), or a removed node, which must be told of its removal. Part of the runtime. It
 * reports applicants to the replica, which alone decides on members, and it ends this node when
 * this node was removed.
 *
 * The *members' secret* is stored in the configuration (member-secret.ts). An *invitation* is a
 * random key that lets a new node enter without it.
 */

import { advice, joined, onNode } from '../../base/pure/advice.ts'
import { mark } from '../../base/pure/marks.ts'
import { tickMsFor } from '../../options/config.ts'
import type { PeerFrame } from '../frames.ts'
import {
  type ClientAccess,
  clientAccess,
  makeFirstSecret,
  newSecret,
  revokedAccess,
  topicAdmits,
} from '../members/member-secret.ts'
import { RemovalClaims } from '../members/removal-claims.ts'
import {
  type AccessRecord,
  type ConfigurationRecord,
  type PeerId,
  type PeerIdentity,
  peerIdOf,
} from '../raft/types.ts'
import type { Replica } from '../replica/replica.ts'
import type { Hello, Link } from '../transport/transport.ts'
import { KnownPeers } from './known-peers.ts'
import { hashOfInvitation } from './member-proof.ts'
import type { Alarms } from './monitors/alarms.ts'
import type { OwnRemoval } from './own-removal.ts'
import type { RuntimeParts } from './parts.ts'

export interface AdmissionParts {
  readonly self: PeerIdentity
  readonly node: RuntimeParts
  readonly alarms: Pick<Alarms, 'show'>
  readonly clusterId: () => string | null
  readonly replica: () => Replica | null
  readonly send: (to: PeerId, frames: readonly PeerFrame[]) => void
  readonly ownRemoval: Pick<OwnRemoval, 'committed'>
}

/**
 * Whether a node may ask to enter. If it may because of an invitation, `invite` is the hash of that
 * invitation.
 */
type Permission =
  | { readonly may: true; readonly invite?: string }
  | { readonly may: false; readonly why: 'not-invited' | 'invitation-ended' }

/** The error message of a removed node, when it learns of its removal and at every later start. */
export const REMOVED = joined([
  advice`This node was removed from its cluster and takes no part any more. \`${onNode('rejoin')}\` archives its data; its next start `,
  'then enters as a new member.',
])

/** A frame may be lost, so a removed node is told again after this many ticks. */
const REMIND_TICKS = 40
/**
 * A new node resends its invitation at this interval, and a peer that needs one is disconnected if
 * it shows no valid one within this time.
 */
const INVITATION_TICKS = 20

export class Admission {
  readonly #parts: AdmissionParts
  #isMember = false
  #isRemoved = false
  #ticks = 0
  readonly #claims = new RemovalClaims()
  readonly #known: KnownPeers
  /** The hash of the invitation that each linked peer has presented, in order of arrival. */
  readonly #invitations = new Map<PeerId, string>()
  /**
   * Linked peers that may not enter, each with the tick at which it arrived. Their invitation may
   * still be on its way.
   */
  readonly #uninvited = new Map<PeerId, number>()
  #access = ''
  #recoveredRecord: ConfigurationRecord | null = null
  #recovered: AccessRecord | undefined
  #interimSecret: string | undefined

  constructor(parts: AdmissionParts) {
    this.#parts = parts
    const { self, replica, send, node } = parts
    const departingTicks = Math.ceil((2 * node.electionMs) / tickMsFor(node.heartbeatMs))
    this.#known = new KnownPeers({ self: peerIdOf(self), core: replica, send, departingTicks })
  }

  /** A link came up, or the peer on it has just been bound to a cluster. */
  consider(link: Link): void {
    const { clusterId, replica } = this.#parts
    const { hello } = link
    this.showInvitation([link])
    const own = replica()
    if (own === null || hello.clusterId === null || hello.clusterId !== clusterId()) return
    if (this.#wasRemoved(hello)) return this.#tellRemoved(hello)
    this.#known.tell(peerIdOf(hello))
    const { nodeKey, storageId, name, urls, isOftenAway = false } = hello
    const peer = peerIdOf(hello)
    const entry = this.#permissionOf(hello, own)
    if (entry === null || entry.may) {
      this.#uninvited.delete(peer)
      const invited = entry?.invite === undefined ? {} : { invite: entry.invite }
      return own.applicantUp({ nodeKey, storageId, name, urls, isOftenAway, ...invited })
    }
    const sinceTick = this.#uninvited.get(peer) ?? this.#ticks
    this.#uninvited.set(peer, sinceTick)
    if (this.#ticks - sinceTick < INVITATION_TICKS) return
    this.#parts.node.transport.disconnect(link, `${name} may not enter: ${entry.why}`, entry.why)
  }

  /**
   * Decides whether a node may ask to enter. Until the members' secret is first renewed, knowing
   * the topic is enough. After that a node needs the present secret, the key of a member (it may
   * have lost its disk), or an invitation. While a revoked secret awaits its renewal, only the key
   * of a member counts. Returns null while this node has no committed configuration.
   */
  #permissionOf({ nodeKey, storageId }: Hello, { committed, logTime }: Replica): Permission | null {
    if (committed === null) return null
    const { access, configuration } = committed
    const peer = peerIdOf({ nodeKey, storageId })
    if (configuration.members.some((member) => member.nodeKey === nodeKey)) return { may: true }
    if (access?.revoking !== undefined) return { may: false, why: 'not-invited' }
    if (access === undefined || topicAdmits(access)) return { may: true }
    if (this.#known.proves(peer, access)) return { may: true }
    const shown = this.#invitations.get(peer)
    if (shown === undefined) return { may: false, why: 'not-invited' }
    const invite = access.invites.find(({ hash }) => hash === shown)
    // Two nodes may show the same invitation at once: if it is for a single use, the one that
    // showed it first enters.
    const isFirst = [...this.#invitations].find(([, hash]) => hash === shown)?.[0] === peer
    const counts =
      invite !== undefined && invite.untilMs > logTime.logTimeMs && (isFirst || !invite.once)
    return counts ? { may: true, invite: shown } : { may: false, why: 'invitation-ended' }
  }

  /**
   * Keeps the secrets of the newest configuration found on disk at startup. `clientAccess` uses
   * them while the log is replayed.
   */
  recovered(record: ConfigurationRecord | null): void {
    this.#recovered = record?.access
    this.#recoveredRecord = record
  }

  /**
   * The newest configuration, which decides the setting `access`. The committed one may be older
   * after a restart, and must not undo a stricter setting.
   */
  get newestRecord(): ConfigurationRecord | null {
    return this.#parts.replica()?.raft.log.configuration?.record ?? this.#recoveredRecord
  }

  /** The secrets that clients must prove knowledge of. */
  get clientAccess(): ClientAccess {
    const replica = this.#parts.replica()
    const applied = replica?.committed?.access
    const inForce = replica?.raft.log.configuration?.record.access
    const recovered = epochOf(this.#recovered)
    // Startup replays old configurations, and secrets that were revoked since must not be accepted
    // during the replay. So the newest configuration on disk decides until the replay reaches it,
    // or until it is truncated as uncommitted. Meanwhile the log time is unknown, so clients get no
    // grace period for the previous secret.
    if (replica === null || (epochOf(applied) < recovered && recovered <= epochOf(inForce))) {
      return this.#accessAt(this.#recovered, Number.POSITIVE_INFINITY)
    }
    this.#recovered = undefined
    return this.#accessAt(applied, replica.logTime.logTimeMs)
  }

  /**
   * Until a revoked secret is renewed, substitutes an interim one that only this process knows, so
   * that local commands still work.
   */
  #accessAt(access: AccessRecord | undefined, logTimeMs: number): ClientAccess {
    if (access?.revoking === undefined) return clientAccess(access, logTimeMs)
    this.#interimSecret ??= newSecret(this.#parts.node.founding.randomId)
    return clientAccess(revokedAccess(access, this.#interimSecret, { nowMs: logTimeMs }), logTimeMs)
  }

  #noteAccess(): void {
    const access = this.clientAccess
    const record = this.newestRecord
    const text = `${access.present.epoch} ${access.present.secret} ${access.earlier?.epoch} ${record?.settings.access} ${record?.featureLevel}`
    if (text === this.#access) return
    this.#access = text
    this.#parts.node.accessChanged?.()
  }

  /** The last link to the peer closed. */
  linkDown(peer: PeerId): void {
    this.#known.linkDown(peer)
    this.#invitations.delete(peer)
    this.#uninvited.delete(peer)
  }

  /**
   * Returns whether the caller should process the frame. It should not when the frame was handled
   * here (a removal notice, proof or invitation), or when KnownPeers rejects its sender.
   */
  admits(peer: PeerId, frame: PeerFrame): boolean {
    if (frame.type === 'removed') this.#hearRemoval(peer)
    else if (frame.type === 'memberProof') this.#known.hear(peer, frame.proofs)
    else if (frame.type === 'invitation') this.#invitations.set(peer, hashOfInvitation(frame.key))
    else return this.#known.admits(peer)
    if (this.#uninvited.has(peer)) this.#considerAll()
    return false
  }

  tick(): void {
    const replica = this.#parts.replica()
    const { randomId } = this.#parts.node.founding
    if (replica !== null) makeFirstSecret(replica.raft, randomId)
    replica?.completeRevocation(randomId)
    this.#known.tick()
    this.#noteAccess()
    if (this.#ticks % INVITATION_TICKS === 0) {
      this.showInvitation()
      if (this.#uninvited.size > 0) this.#considerAll()
    }
    if (++this.#ticks % REMIND_TICKS !== 0) return
    this.#parts.alarms.show('unknown-members', this.#known.alarm)
    this.#claims.tick(this.#ticks)
    this.#judgeClaims()
    if (replica?.committed?.removed === undefined) return
    for (const { hello } of this.#parts.node.transport.links) {
      if (hello.clusterId === this.#parts.clusterId() && this.#wasRemoved(hello))
        this.#tellRemoved(hello)
    }
  }

  /** A configuration was committed and applied here. */
  configurationChanged(): void {
    const { self, replica } = this.#parts
    const record = replica()?.committed
    if (record === null || record === undefined) return
    this.#known.configurationChanged()
    const wasMember = this.#isMember
    this.#isMember = record.configuration.members.some((one) => peerIdOf(one) === peerIdOf(self))
    if (this.#wasRemoved(self) || (wasMember && !this.#isMember)) return this.#removed()
    this.#noteAccess()
    this.#considerAll()
  }

  #considerAll(): void {
    for (const link of this.#parts.node.transport.links) this.consider(link)
  }

  /**
   * Sends this node's invitation. A member starts to wait for the invitation when this node's hello
   * names the member's cluster, so it is sent at that moment. It repeats until this node has a
   * committed configuration: frames get lost, and leaders change.
   */
  showInvitation(links?: readonly Link[]): void {
    const { node, clusterId, send, replica } = this.#parts
    const { invitation = null } = node
    if (invitation === null || replica()?.committed != null) return
    for (const { hello } of links ?? node.transport.links) {
      if (hello.clusterId === null || hello.clusterId !== clusterId()) continue
      send(peerIdOf(hello), [{ type: 'invitation', key: invitation }])
    }
  }

  /**
   * A peer says that a committed configuration has removed this node. It is believed once enough
   * voters say so (RemovalClaims).
   */
  #hearRemoval(peer: PeerId): void {
    this.#claims.hear(peer, this.#ticks)
    this.#judgeClaims()
  }

  #judgeClaims(): void {
    const { replica, alarms } = this.#parts
    const self = peerIdOf(this.#parts.self)
    const quorum = replica()?.raft.tracker.quorum ?? { incoming: [], outgoing: [] }
    if (this.#claims.isBelieved(quorum, self)) {
      mark('admission: this node learns that it was removed')
      this.#removed()
    } else alarms.show('removal-unconfirmed', this.#claims.alarm(quorum, self, this.#ticks))
  }

  /**
   * A committed configuration has removed this node. It stops, and refuses to start until
   * `raft-p2p rejoin`.
   */
  #removed(): void {
    if (this.#isRemoved) return
    this.#isRemoved = true
    const { identity, fatal, log } = this.#parts.node
    try {
      identity.update({ removed: true })
    } catch (error) {
      // Losing this record is harmless: the members tell this node of its removal again after its
      // next start.
      log('warn', 'identity.not-updated', { reason: (error as Error).message })
    }
    const newest = this.#parts.replica()?.raft.log.configuration
    if (newest != null) this.#parts.ownRemoval.committed(newest)
    if (identity.record.leaving)
      fatal('left', 'This node has left the cluster, as it was asked to.')
    else fatal('removed', REMOVED)
  }

  #wasRemoved(identity: PeerIdentity): boolean {
    const record = this.#parts.replica()?.committed
    return record?.removed?.includes(identity.storageId) === true
  }

  #tellRemoved(hello: Hello): void {
    this.#parts.node.transport.send(hello, [{ type: 'removed' }])
  }
}

/**
 * Returns a number that orders access records. A revocation ends an epoch before the next secret
 * exists, so it lies between the two.
 */
function epochOf(access: AccessRecord | undefined): number {
  return (access?.epoch ?? 0) + (access?.revoking === undefined ? 0 : 0.5)
}
