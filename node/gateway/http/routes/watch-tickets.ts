/**
 * The route that issues *tickets*, and the check of a request that shows one. A ticket is a signed
 * expiry time, which a URL carries in place of a token (access/tickets.ts).
 */

import { isInteger } from '../../../../base/pure/shapes.ts'
import { BY_NAME } from '../../../../protocol/users.ts'
import type { Service } from '../../../service.ts'
import { type Caller, USER_REVOKED } from '../../access/access.ts'
import type { TokenEpochs } from '../../access/client-tokens.ts'
import { holderOfTicket, issueTicket, TICKET_MS, userInTicket } from '../../access/tickets.ts'
import type { UserAccess } from '../../access/user-access.ts'
import { invalidField, Refusal, refuse } from '../../requests/refusal.ts'
import type { Store } from '../../requests/store.ts'
import { declaredNames } from '../openapi/declared-inputs.ts'
import {
  COUNT,
  inQuery,
  json,
  type Operation,
  object,
  request,
  TEXT,
} from '../openapi/openapi-parts.ts'
import type { Exchange } from '../wire/exchange.ts'
import { jsonBody } from './multi-key.ts'

export interface TicketParts {
  readonly service: Service
  readonly store: Store
  readonly userAccess: UserAccess
  /** Returns the tokens that are currently valid. */
  readonly tokens: () => TokenEpochs
}

export const TICKET_PATH = '/v1/watch/ticket'
/** The `ticket` parameter. A route accepts tickets if it declares this parameter. */
export const TICKET = inQuery('ticket', TEXT, `in place of a token: from POST ${TICKET_PATH}`)

const { min: minimum, max: maximum } = TICKET_MS

export const TICKET_OPERATION: Operation = {
  summary: 'a short-lived ticket for watches, for an EventSource',
  body: json(request({}, { validMs: { ...COUNT, minimum, maximum, default: TICKET_MS.default } })),
  isBodyOptional: true,
  answer: json(object({ ticket: TEXT, validMs: COUNT })),
  errors: ['too-large'],
}

export async function sendTicket(parts: TicketParts, exchange: Exchange): Promise<void> {
  const validMs = await jsonBody(parts.store, exchange, (body) =>
    validMsOf(body.validMs, TICKET_MS),
  )
  exchange.json({ ticket: ticketFor(parts, exchange, validMs), validMs })
}

export function validMsOf(given: unknown, limits: Record<keyof typeof TICKET_MS, number>): number {
  const validMs = given ?? limits.default
  if (isInteger(validMs, limits.min) && validMs <= limits.max) return validMs
  throw invalidField('validMs', `an integer from ${limits.min} to ${limits.max}`, validMs)
}

export function ticketFor(
  parts: TicketParts,
  exchange: Exchange,
  validMs: number,
  scope = '',
): string {
  const { user } = exchange.call
  // A caller that is identified by its certificate or network has no generation (version of
  // credentials). Its ticket gets the user's current one, so that revoking the user invalidates the
  // ticket permanently.
  const account =
    user?.generation === BY_NAME ? parts.service.users?.()?.find('user', user.name) : null
  return issueTicket(
    parts.tokens(),
    exchange.caller?.epoch,
    Date.now() + validMs,
    account ?? user,
    scope,
  )
}

/**
 * Authenticates a request by its ticket. Returns null when it has no ticket, has an Authorization
 * header, or its route accepts no tickets.
 */
export function ticketHolderOf(
  parts: TicketParts,
  exchange: Exchange,
  scope: string,
): Caller | Refusal | Promise<Caller | Refusal> | null {
  const { target, operation } = exchange
  const { authorization, origin = null, 'last-event-id': last = '' } = exchange.request.headers
  const given = target.query.get('ticket')
  if (given === undefined || authorization !== undefined || operation === null) return null
  if (!declaredNames(operation, 'query').includes('ticket')) return null
  const ticket = Buffer.from(given).toString('latin1')
  const holder = holderOfTicket(parts.tokens(), {
    ticket,
    lastEventId: String(last),
    origin,
    scope,
  })
  if (!(holder instanceof Refusal)) {
    const named = userInTicket(ticket)
    if (named === null) return holder
    const user = parts.userAccess.userOf(named.name, named.generation)
    return parts.userAccess.orCaughtUp(() => user.rank && { ...holder, user }, USER_REVOKED)
  }
  // A node that has not caught up may not know the newest tokens. It answers with a retriable
  // error, since a 401 would end the EventSource.
  const { ready, reason } = parts.service.readiness()
  return ready ? holder : refuse('no-leader', reason)
}
