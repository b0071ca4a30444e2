/**
 * The operations of Service.admin on members, leadership, settings and access. Each change becomes
 * an ordinary request, which is forwarded to the leader. Part of the runtime.
 *
 * To *revoke* the members' secret is to declare it invalid, because a removed member knows it. To
 * *renew* it is to replace it by a new one.
 */

import { decodeJson } from '../../base/json.ts'
import { advice, onCluster, type Text } from '../../base/pure/advice.ts'
import { UsageError } from '../../options/config.ts'
import { readSettings } from '../../options/settings.ts'
import type { MEMBER_OPERATIONS } from '../../protocol/admin/members.ts'
import type { NoteChange } from '../../protocol/notes.ts'
import { type ErrorBody, errorBody } from '../../protocol/protocol.ts'
import type { ChangeResult } from '../../protocol/status.ts'
import {
  ACCESS_MS_MAX,
  type ChangeRequest,
  encodeChangeRequest,
  parseChangeRequest,
} from '../members/change-request.ts'
import { featureLevelOf } from '../members/feature-level.ts'
import { newSecret, topicAdmits } from '../members/member-secret.ts'
import type { Index } from '../raft/types.ts'
import type { ServiceAnswer, ServiceRequest } from '../service.ts'
import { hashOfInvitation } from './member-proof.ts'
import { OwnRemoval, type OwnRemovalParts } from './own-removal.ts'

type MemberOperation = keyof typeof MEMBER_OPERATIONS

const MEMBER = 'a member id, a name or a key prefix'
const PERIOD = `an integer from 0 to ${ACCESS_MS_MAX}`
const COMMON = '"dryRun" must be a boolean, "ifConfig" an integer and "reason" a short string'
/**
 * What each operation requires of its arguments, for the error message. The leader's limits are
 * narrower than the types that protocol/admin/ declares. An operation that is not listed takes a
 * member as "id".
 */
const REQUIREMENTS: Readonly<Record<string, string>> = {
  'members.remove': `"id" must be ${MEMBER}; if given, "graceMs" must be ${PERIOD}, ${COMMON}`,
  'members.replace': `"id" and the optional "with" must each be ${MEMBER}; if given, "graceMs" must be ${PERIOD}, ${COMMON}`,
  'members.away': `"id" must be ${MEMBER}; if given, "off" must be a boolean, ${COMMON}`,
  'leader.transfer': `if given, "to" must be ${MEMBER}, ${COMMON}`,
  'config.set': `"settings" must be an object of names and short values; if given, ${COMMON}`,
  'token.rotate': `if given, "graceMs" must be ${PERIOD}, and "revoke" a boolean`,
  invite: `if given, "validMs" must be ${PERIOD}, and "once" a boolean`,
}
/** A change may have to wait for a leader, and for both majorities of a joint configuration. */
const TIMEOUT_MS = 10_000
/**
 * The defaults for how long clients may keep using the previous secret, and for how long an
 * invitation is valid.
 */
const GRACE_MS = 10 * 60_000
export const INVITATION_MS = 24 * 3_600_000
const RETRY_MS = 250
const ATTEMPTS_MAX = 30
/**
 * How long to wait for the renewal of a revoked secret, which the leader makes one election timeout
 * after the removal.
 */
const RENEWAL_MS_MAX = 5000
const POLL_MS = 20
/**
 * Below this feature level, the leader may take a `replace` that revokes for a malformed request.
 */
const REVOKING_REPLACE_LEVEL = 8
const NO_REVOKING_REPLACE = advice`a replacement can revoke the secret only once all members are upgraded. Until then remove the member, and a stand-by gets its vote: ${onCluster('members remove ID')}`
const UNLIMITED = advice`an invitation to this cluster cannot expire or be used up, because it contains the topic, which alone gives full access. To end that, and with it the present tokens, first run: ${onCluster('token rotate')}`

export interface MemberAdminParts extends OwnRemovalParts {
  readonly request: (request: ServiceRequest, answer: (answer: ServiceAnswer) => void) => void
  /**
   * Durably records whether this node has asked for its own removal. It is called with false when
   * that request was refused.
   */
  readonly noteLeaving: (leaving: boolean) => void
  /** Returns 32 random hex digits. */
  readonly randomId: () => string
  /** Starts to give the functions their new keys, and waits briefly for it. It never rejects. */
  readonly rekey?: (() => Promise<void>) | undefined
}

export class MemberAdmin {
  readonly #parts: MemberAdminParts
  readonly ownRemoval: OwnRemoval

  constructor(parts: MemberAdminParts) {
    this.#parts = parts
    this.ownRemoval = new OwnRemoval(parts)
  }

  /**
   * Runs an admin operation. Returns null when this class does not implement it. Rejects with
   * errors shaped as an ErrorBody.
   */
  run(name: string, args: unknown): Promise<unknown> | null {
    if (!Object.hasOwn(this.#operations, name)) return null
    return this.#operations[name as MemberOperation]({ ...(args as object | null) })
  }

  readonly #operations: Record<
    MemberOperation,
    (args: Record<string, unknown>) => Promise<unknown>
  > = {
    'members.add': (args) => this.#changeMember('add', args),
    'members.promote': (args) => this.#changeMember('promote', args),
    'members.replace': (args) => this.#remove('replace', args),
    'members.remove': (args) => this.#remove('remove', args),
    'members.away': (args) => this.#changeMember('away', args),
    'leader.transfer': ({ to, ...more }) =>
      this.#change('leader.transfer', {
        ...more,
        verb: 'transfer',
        ...(to == null ? {} : { id: to }),
      }),
    leave: (args) => this.#leave(args),
    'token.rotate': (args) => this.#rotate(args).then(this.#afterRekeying),
    invite: (args) => this.#invite(args),
    'config.get': () => this.#config(),
    'config.set': (args) => this.#set(args),
  }

  #changeMember(verb: ChangeRequest['verb'], args: object): Promise<unknown> {
    return this.#change(`members.${verb}`, { ...args, verb, revoke: undefined })
  }

  #change(name: string, args: object): Promise<unknown> {
    const request = parseChangeRequest(args)
    if (request === null) return invalidArguments(name, args)
    const body = encodeChangeRequest(request)
    const asked = new Promise((resolve, reject) => {
      this.#parts.request({ type: 'change', body, timeoutMs: TIMEOUT_MS }, (answer) => {
        if (answer.ok) resolve(decodeJson(answer.body))
        else reject(asError(answer.error))
      })
    })
    return this.ownRemoval.follow(request, asked)
  }

  /**
   * Removes a member at an operator's request. Its disk yields the tokens, so the same entry
   * revokes the secret, and the leader renews it. So this node may remove itself. While the topic
   * alone admits, that is done only on request, because it would lock out all who rely on the
   * topic.
   */
  async #remove(
    verb: 'remove' | 'replace',
    { revoke, graceMs, ...removal }: Readonly<Record<string, unknown>>,
  ): Promise<unknown> {
    const record = this.#parts.config()?.record ?? null
    const revoked = revoke === true || !topicAdmits(record?.access)
    if (revoked && verb === 'replace' && featureLevelOf(record) < REVOKING_REPLACE_LEVEL)
      return rejected(NO_REVOKING_REPLACE)
    const request = { ...removal, verb, ...(revoked && { revoke: { graceMs: graceMs ?? 0 } }) }
    const report = (await this.#change(`members.${verb}`, request)) as ChangeResult
    const members = revoked && !report.dryRun ? [...report.voters, ...report.learners] : []
    if (members.includes(this.#parts.memberId() ?? 0)) await this.#afterRekeying(report)
    return { ...report, revoked }
  }

  /**
   * The request succeeds even if a wait here times out, because its change is already committed.
   */
  readonly #afterRekeying = async (report: unknown): Promise<unknown> => {
    if (await this.#isRenewed((report as ChangeResult).configIndex)) await this.#parts.rekey?.()
    return report
  }

  /** Resolves when this node has applied the change, or has waited long for that. */
  async setNote(change: NoteChange): Promise<void> {
    const report = await this.#changeAccess('a note', { ...change, type: 'note' })
    await this.#isRenewed((report as ChangeResult).configIndex)
  }

  /**
   * Records that the functions have received the keys of this epoch, by clearing `access.rekeying`
   * in the configuration. That field stays if the secret has been renewed since this epoch.
   */
  async noteRekeyed(epoch: number): Promise<void> {
    await this.#change('token.rotate', { verb: 'access', access: { type: 'rekeyed', epoch } })
  }

  /**
   * If the secret is revoked, waits for its renewal: a token issued before that would be invalid a
   * moment later. Rejects with `timeout`.
   */
  async untilRenewed(): Promise<void> {
    if (await this.#isRenewed(0)) return
    throw asError(
      errorBody(
        'timeout',
        "the cluster's secret is revoked, and no leader has renewed it yet: try again when a majority of the nodes is up",
      ),
    )
  }

  /**
   * Waits until this node has applied `index`, and no revocation is under way. Returns false on
   * timeout.
   */
  async #isRenewed(index: Index): Promise<boolean> {
    for (let waitedMs = 0; waitedMs < RENEWAL_MS_MAX; waitedMs += POLL_MS) {
      const at = this.#parts.config()
      if ((at?.index ?? 0) >= index && at?.record.access?.revoking === undefined) return true
      await new Promise<void>((resolve) => this.#parts.wakeIn(POLL_MS, resolve))
    }
    return false
  }

  /**
   * Renews the members' secret. Clients may connect with the previous one for another `graceMs`.
   */
  #rotate(args: unknown): Promise<unknown> {
    const { revoke = false, graceMs } = (args ?? {}) as Record<string, unknown>
    const secret = newSecret(this.#parts.randomId)
    const grace = graceMs ?? (revoke === true ? 0 : GRACE_MS)
    return this.#changeAccess('token.rotate', { type: 'rotate', secret, graceMs: grace, revoke })
  }

  async #invite(args: unknown): Promise<unknown> {
    const { once = false, validMs } = (args ?? {}) as Record<string, unknown>
    await this.untilRenewed()
    const { clusterId = null, access } = this.#parts.config()?.record ?? {}
    if (topicAdmits(access)) {
      const isLimited = clusterId !== null && (once || validMs != null)
      return isLimited ? rejected(UNLIMITED) : { clusterId, key: null }
    }
    const key = this.#parts.randomId()
    await this.#changeAccess('invite', {
      type: 'invite',
      hash: hashOfInvitation(key),
      validMs: validMs ?? INVITATION_MS,
      once,
    })
    return { clusterId, key }
  }

  /**
   * Changes the secret or the invitations. Retries on `overloaded`: another change may be under
   * way, such as the removal that led to this one.
   */
  async #changeAccess(name: string, access: unknown): Promise<unknown> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#change(name, { verb: 'access', access })
      } catch (error) {
        if ((error as ErrorBody).code !== 'overloaded' || attempt === ATTEMPTS_MAX) throw error
      }
      await new Promise<void>((resolve) => this.#parts.wakeIn(RETRY_MS, resolve))
    }
  }

  #config(): Promise<unknown> {
    const at = this.#parts.config()
    if (at !== null) return Promise.resolve({ configIndex: at.index, settings: at.record.settings })
    return Promise.reject(
      asError(
        errorBody(
          'not-founded',
          'this node has no settings yet: wait until it has formed or joined a cluster',
        ),
      ),
    )
  }

  /**
   * Validates the settings by the same rules as the flags, so that the leader gets values that are
   * in range and in one unit.
   */
  #set(args: Readonly<Record<string, unknown>>): Promise<unknown> {
    try {
      const record = this.#parts.config()?.record
      const settings = readSettings(args.settings, record?.settings ?? {})
      return this.#change('config.set', { ...args, settings, verb: 'settings' })
    } catch (error) {
      if (!(error instanceof UsageError)) throw error
      return rejected(error.message)
    }
  }

  /**
   * Asks to be removed. The process ends when that is committed, after the answer is sent
   * (own-removal.ts). This does not revoke the secret, because the node erases its copy.
   */
  #leave(args: unknown): Promise<unknown> {
    const { oneVoter } = (args ?? {}) as { readonly oneVoter?: boolean }
    const memberId = this.#parts.memberId()
    if (memberId === null)
      return rejected('this node cannot leave: it is not a member of a cluster')
    const { noteLeaving } = this.#parts
    try {
      noteLeaving(true)
    } catch (error) {
      return Promise.reject(asError(errorBody('disk-full', (error as Error).message)))
    }
    const asked = this.#change('leave', {
      verb: 'remove',
      id: memberId,
      reason: 'leave',
      ...(oneVoter && { oneVoter }),
    })
    return asked.catch((error: unknown) => {
      // If the outcome is unknown, `leaving` stays recorded: the removal may yet be committed.
      if ((error as Partial<ErrorBody>).maybeApplied === false) noteLeaving(false)
      throw error
    })
  }
}

function invalidArguments(name: string, args: { readonly id?: unknown }): Promise<never> {
  const problem =
    name.startsWith('members.') && args.id === undefined
      ? `"id" must be ${MEMBER}, but is missing`
      : (REQUIREMENTS[name] ?? `"id" must be ${MEMBER}; if given, ${COMMON}`)
  return rejected(`invalid arguments for ${name}: ${problem}`)
}

function rejected(message: Text): Promise<never> {
  return Promise.reject(asError(errorBody('bad-request', message)))
}

function asError(body: ErrorBody): Error {
  return Object.assign(new Error(body.message), body)
}
