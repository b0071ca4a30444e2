/** Answers the login's own paths: signing in and out, and the list of a user's apps. */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { text } from 'node:stream/consumers'
import { Refusal } from '../../node/gateway/requests/refusal.ts'
import type { Passwords } from '../../node/gateway/requests/users/secrets.ts'
import type { Account } from '../../node/service.ts'
import type { Log } from '../../options/log.ts'
import { asTyped, LOGIN_PATH, SIGN_IN_PATH, SIGN_OUT_PATH } from '../../protocol/logins.ts'
import { type Credential, cookieOf, isCrossOrigin, ownPath } from './credentials.ts'
import { folded, type LocalState } from './local-state.ts'
import {
  appsPage,
  linkPage,
  messagePage,
  OWN_HEADERS,
  type Page,
  send,
  signInPage,
} from './pages.ts'
import { type Found, type Place, SESSION_MS, type Sessions } from './sessions.ts'

export interface OwnPathsParts {
  readonly state: LocalState
  readonly sessions: Sessions
  readonly passwords: () => Passwords
  /** Returns the names of the private domains that a user may open. */
  readonly domainsOf: (account: Account) => string[]
  readonly log: Log
}

interface Asking {
  readonly incoming: IncomingMessage
  readonly place: Place
  readonly session: Found | null
}

/** Sends the browser on, with a new cookie. */
type Redirect = Readonly<Record<'location' | 'set-cookie', string>>

const FORM_BYTES_MAX = 32 * 1024
export const UNSURE = messagePage(
  503,
  'Try again soon',
  'This machine cannot reach the others, so it cannot check who you are.',
)
const FAILED = messagePage(
  503,
  'Try again soon',
  "The cluster could not complete this request. The log of this machine's node says why.",
)
export const CROSS_ORIGIN = messagePage(
  403,
  'Refused',
  'A page of another site has sent this request.',
)

export class OwnPaths {
  readonly #parts: OwnPathsParts

  constructor(parts: OwnPathsParts) {
    this.#parts = parts
  }

  async serve(
    incoming: IncomingMessage,
    outgoing: ServerResponse,
    place: Place,
    credential: Credential | null,
  ): Promise<void> {
    const answer = await this.#answer(incoming, place, credential).catch(({ message }) => {
      this.#parts.log('warn', 'login.failed', { domain: place.host, error: message })
      return FAILED
    })
    if ('status' in answer) send(outgoing, answer)
    else outgoing.writeHead(303, { ...OWN_HEADERS, ...answer }).end()
  }

  async #answer(
    incoming: IncomingMessage,
    place: Place,
    credential: Credential | null,
  ): Promise<Page | Redirect> {
    const { state, sessions, domainsOf } = this.#parts
    const { pathname, searchParams } = new URL(`${incoming.url}`, `https://${place.host}`)
    if (isCrossOrigin(incoming)) return CROSS_ORIGIN
    if (!(await state.catchUp())) return UNSURE
    const session = credential && sessions.find(credential.secret, 'session', place)
    const asking = { incoming, place, session }
    if (incoming.method === 'POST' && pathname === SIGN_IN_PATH) return this.#signIn(asking)
    if (incoming.method === 'POST' && pathname === SIGN_OUT_PATH) {
      if (session !== null) await sessions.end(session)
      return { location: SIGN_IN_PATH, 'set-cookie': cookieOf('', 0) }
    }
    if (![LOGIN_PATH, SIGN_IN_PATH, SIGN_OUT_PATH].includes(pathname))
      return messagePage(404, 'Not found', 'The login has no such page.')
    const secret = searchParams.get('link')
    const link = secret === null ? null : sessions.find(secret, 'link', place)
    if (link !== null) return linkPage(place.host, link.account.name, `${secret}`)
    if (session === null)
      return secret === null
        ? signInPage(place.host, { next: pathname === LOGIN_PATH ? LOGIN_PATH : '/', status: 200 })
        : usedLinkPage(place)
    const [port = ''] = /:\d+$/.exec(`${incoming.headers.host}`) ?? []
    const hosts = domainsOf(session.account).filter((name) => !name.startsWith('*'))
    return appsPage(
      session.account.name,
      hosts.map((name) => `https://${name}${port}/`),
    )
  }

  async #signIn(asking: Asking): Promise<Page | Redirect> {
    const { state, sessions, passwords, log } = this.#parts
    const { incoming, place } = asking
    const form = await formOf(incoming)
    if (form === null) return messagePage(413, 'Refused', 'This form is too large.')
    const next = ownPath(form.get('next'))
    if (form.has('link')) {
      const link = sessions.find(`${form.get('link')}`, 'link', place)
      return link === null ? usedLinkPage(place) : this.#begin(asking, link.account, next, link)
    }
    const name = form.get('name') ?? ''
    const account = state.accountTyped(name)
    const address = incoming.socket.remoteAddress
    try {
      const attempt = {
        name: account?.name ?? folded(name),
        address,
        stored: account?.passwordHash ?? null,
      }
      if (
        (await passwords().matches(asTyped(form.get('password') ?? ''), attempt)) &&
        account !== null
      )
        return await this.#begin(asking, account, next)
    } catch (error) {
      if (!(error instanceof Refusal)) throw error
      return signInPage(place.host, {
        next,
        name,
        status: 429,
        problem: `Please wait: ${error.body.message}.`,
      })
    }
    // A name that is no user's may be a password in the wrong field.
    log('warn', 'login.refused', { domain: place.host, user: account?.name, from: address })
    return signInPage(place.host, { next, name, problem: 'The name or the password is wrong.' })
  }

  /** The session is always a new one, and replaces any that the browser has brought. */
  async #begin(
    { incoming, place, session }: Asking,
    account: Account,
    location: string,
    link?: Found,
  ): Promise<Page | Redirect> {
    const { sessions, log } = this.#parts
    const secret = await sessions.begin(account, place, link)
    if (secret === null) return usedLinkPage(place)
    if (session !== null) sessions.end(session).catch(() => {})
    const from = incoming.socket.remoteAddress
    log('info', 'login.signed-in', {
      domain: place.host,
      user: account.name,
      from,
      by: link ? 'link' : 'password',
    })
    return { location, 'set-cookie': cookieOf(secret, SESSION_MS.max) }
  }
}

function usedLinkPage({ host }: Place): Page {
  return signInPage(host, { status: 410, problem: 'This link has been used, or has expired.' })
}

/** Returns null for a form that is too large, or does not say how large it is. */
async function formOf(incoming: IncomingMessage): Promise<URLSearchParams | null> {
  const isSmall = Number(incoming.headers['content-length']) <= FORM_BYTES_MAX
  return isSmall ? new URLSearchParams(await text(incoming)) : null
}
