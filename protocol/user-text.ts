/** Describes users in words, the same way for the command line and the dashboard. Pure. */
import { CALLERS_PREFIX } from './access-setting.ts'
import type { GrantedKeys, UserInfo } from './users.ts'

const ACCESS = { read: 'read', readwrite: 'write', write: 'write-only' } as const

export function credentialsText({ isRevoked, hasToken, hasPassword, roaming }: UserInfo): string {
  const kinds = [
    ...(hasToken ? [roaming ? 'roaming token' : 'token'] : []),
    ...(hasPassword ? ['password'] : []),
  ]
  return isRevoked ? 'revoked' : kinds.join(', ') || 'none'
}

export function grantText({ access, keys, role }: UserInfo['grants'][number]): string {
  const isCall = access === 'read' && typeof keys === 'string' && keys.startsWith(CALLERS_PREFIX)
  const app = isCall ? keys.slice(CALLERS_PREFIX.length, -1) : null
  const what =
    app === null
      ? `${ACCESS[access]} ${keysText(keys)}`
      : `call ${app ? `the app ${quoted(app)}` : 'all apps'}`
  return `${what}${role === undefined ? '' : ` (role ${role})`}`
}

function keysText(keys: GrantedKeys): string {
  if (typeof keys === 'string') return keys === '' ? 'all keys' : quoted(keys)
  if ('bucket' in keys) return keys.bucket === '*' ? 'all buckets' : `bucket ${quoted(keys.bucket)}`
  const { from, to } = keys
  if (to === null && from <= '\0') return 'all keys'
  return to === `${from}\0` ? `the key ${quoted(from)}` : `${quoted(from)}..${quoted(to ?? '')}`
}

/** Quotes a key that could be misread in a list of grants. */
function quoted(key: string): string {
  return /[\s\p{C}",]|\.\./u.test(key) ? JSON.stringify(key) : key
}
