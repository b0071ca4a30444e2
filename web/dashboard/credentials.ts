/**
 * The token of this tab, and the addresses that may get it. The two are replaced only together:
 * a link from a stranger must never add an address to a token that the tab has already.
 */

export interface Credentials {
  /** Null: the page tries without one, which a node allows its own user. */
  readonly token: string | null
  /** Named by the link that brought the token, or allowed by the person since. */
  readonly addresses: readonly string[]
}

export const NO_CREDENTIALS: Credentials = { token: null, addresses: [] }
const STORAGE_KEY = 'raft-p2p'

/** The HTTP address of a node, without a slash at its end. Null: `url` is no such address. */
export function addressOf(url: string | null): string | null {
  const http = url?.replace(/^ws/, 'http') ?? ''
  if (!/^https?:\/\//.test(http) || !URL.canParse(http)) return null
  const { origin, pathname } = new URL(http)
  return origin + pathname.replace(/\/$/, '')
}

/** Reads `token=T&nodes=A,B`. Null: it holds no token. */
export function parseCredentials(text: string): Credentials | null {
  const fields = new URLSearchParams(text)
  const token = fields.get('token') ?? ''
  if (!/^[\w.~-]+$/.test(token)) return null
  const urls = fields.get('nodes')?.split(',') ?? []
  return { token, addresses: urls.flatMap((url) => addressOf(url) ?? []) }
}

/** Removes them from the address bar, where a screenshot or a bookmark would keep them. */
export function takeLinkCredentials(): Credentials | null {
  const given = parseCredentials(location.hash.slice(1))
  if (given !== null) history.replaceState(null, '', location.pathname)
  return given
}

export function storedCredentials(): Credentials {
  try {
    return parseCredentials(sessionStorage.getItem(STORAGE_KEY) ?? '') ?? NO_CREDENTIALS
  } catch {
    return NO_CREDENTIALS
  }
}

/** Not in a cookie: a browser sends cookies to all ports of a host, and for other pages too. */
export function storeCredentials({ token, addresses }: Credentials): void {
  const fields = new URLSearchParams({ token: token ?? '', nodes: addresses.join(',') })
  try {
    sessionStorage.setItem(STORAGE_KEY, String(fields))
  } catch {
    // The browser forbids storage. The page works until it is loaded again.
  }
}
