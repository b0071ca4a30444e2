/**
 * An EventSource cannot send a token, so it watches with a ticket: an expiry time on the wall
 * clock, signed with the read token. So every node can check it without any state, and it becomes
 * invalid when the tokens of its epoch do.
 *
 * A URL ends up in logs, so its ticket is valid briefly. But a browser reconnects with the same
 * URL, perhaps hours later. So the stream appends a renewal, which is a later signed expiry time,
 * to the id of its server-sent events. The browser sends the last id back in Last-Event-ID. A
 * renewal counts only together with its ticket.
 *
 * The ticket of a named user has that user's generation (the version of its credentials) and name
 * as a suffix, which the signature covers too.
 *
 * The ticket in a link to a file has a scope, which names that file. The signature covers the
 * scope, but the ticket does not contain it. The scope of a watch is empty.
 */
import { createHmac, timingSafeEqual } from 'node:crypto'
import { type Refusal, refuse } from '../requests/refusal.ts'
import type { User } from '../requests/users/user-service.ts'
import { type Caller, TOKEN_EXPIRED } from './access.ts'
import type { TokenEpochs } from './client-tokens.ts'

export const TICKET_MS = { min: 1000, default: 60_000, max: 600_000 } as const
/** How long a web page may stay disconnected before its renewal expires. */
export const RENEWAL_MS = 600_000
/** The separator between an event id and its renewal. */
export const RENEWAL_MARK = '~'

const SIGNATURE_CHARS = 22
/**
 * Matches a ticket: `<expiry>.<signature>`, and for a named user the suffix
 * `.<generation>.<base64url name>`. A signature covers the expiry time and a `subject`: for a
 * ticket that suffix and its scope, and for a renewal the whole ticket that it renews.
 */
const TICKET = /^([^.]*\.[^.]*)(\.(\d{1,10})\.([\w-]+))?$/

interface Signer {
  readonly epoch: number | undefined
  readonly key: string
}

/**
 * Issues a ticket for `epoch`, or for the current epoch if that is undefined. Throws a Refusal when
 * that epoch has no valid read token.
 */
export function issueTicket(
  valid: TokenEpochs,
  epoch: number | undefined,
  endsMs: number,
  user?: Pick<User, 'name' | 'generation'>,
  scope = '',
): string {
  const signer = signersOf(valid).find((one) => one.epoch === (epoch ?? valid.epoch))
  if (signer === undefined) throw refuse('unauthorised', TOKEN_EXPIRED)
  const suffix = user ? `.${user.generation}.${Buffer.from(user.name).toString('base64url')}` : ''
  return signed(signer, suffix + scope, endsMs) + suffix
}

/** Returns the user that a valid ticket was issued to, or null if it is a ticket for all keys. */
export function userInTicket(ticket: string): Pick<User, 'name' | 'generation'> | null {
  const [, , , generation, name] = TICKET.exec(ticket) ?? []
  return name === undefined
    ? null
    : { name: Buffer.from(name, 'base64url').toString(), generation: Number(generation) }
}

export function holderOfTicket(
  valid: TokenEpochs,
  shown: {
    readonly ticket: string
    readonly lastEventId: string
    readonly origin: string | null
    readonly scope?: string
  },
  now: () => number = Date.now,
): Caller | Refusal {
  const { ticket, lastEventId, origin, scope = '' } = shown
  const [, head = '', suffix = ''] = TICKET.exec(ticket) ?? []
  const signer = signersOf(valid).find((one) => endOf(one, suffix + scope, head) > 0)
  const endsMs = signer ? endOf(signer, suffix + scope, head) : 0
  if (scope !== '' && endsMs <= now()) {
    const why = signer ? 'has expired' : "is mistyped, or the cluster's secret was rotated"
    return refuse('unauthorised', `this link ${why}; ask its sender for a new one`)
  }
  if (signer === undefined)
    return refuse(
      'unauthorised',
      'this ticket is not valid here: it is mistyped, from another cluster, or its token was rotated. POST /v1/watch/ticket gives a new one',
    )
  const [, renewal = ''] = lastEventId.split(RENEWAL_MARK)
  if (Math.max(endsMs, endOf(signer, ticket, renewal)) <= now()) {
    return refuse('unauthorised', 'this ticket has expired: POST /v1/watch/ticket gives a new one')
  }
  const { epoch } = signer
  const idSuffix = (): string => RENEWAL_MARK + signed(signer, ticket, now() + RENEWAL_MS)
  return { role: 'read', origin, idSuffix, ...(epoch !== undefined && { epoch }) }
}

function signersOf(valid: TokenEpochs): Signer[] {
  return [valid, ...(valid.earlier ? [valid.earlier] : [])]
    .map(({ epoch, tokens }) => ({ epoch, key: tokens.read }))
    .filter(({ key }) => key !== '')
}

function signed({ key }: Signer, subject: string, endsMs: number): string {
  const hmac = createHmac('sha256', key).update(`watch ticket ${endsMs} ${subject}`)
  return `${endsMs}.${hmac.digest('base64url').slice(0, SIGNATURE_CHARS)}`
}

/** Returns the expiry time of a ticket or renewal, or 0 when its signature is not this signer's. */
function endOf(signer: Signer, subject: string, text: string): number {
  const endsMs = Number(/^\d{1,15}/.exec(text)?.[0] ?? 0)
  const given = Buffer.from(text)
  const right = Buffer.from(signed(signer, subject, endsMs))
  return given.length === right.length && timingSafeEqual(given, right) ? endsMs : 0
}
