/** Authenticates callers of the etcd API by the rules of every other route (access/access.ts). */
import {
  type Access,
  type Asking,
  type Caller,
  NO_SUCH_NAME,
  USER_REVOKED,
} from '../access/access.ts'
import { Refusal } from '../requests/refusal.ts'
import { INVALID_TOKEN, NO_CREDENTIALS, PERMISSION_DENIED, Status } from './status.ts'

/**
 * Rejects with a Status or a Refusal. etcd's clients send their token without "Bearer", in the
 * header `token` or `authorization`.
 */
export async function callerOf(access: Access, asking: Asking): Promise<Caller> {
  const { socket, httpVersion } = asking
  const { token, authorization, ...headers } = asking.headers
  // A header that was sent twice, as by python-etcd3, arrives joined by a comma. The first value
  // counts.
  const given = (token || authorization)
    ?.toString()
    .replace(/,.*/, '')
    .replace(/^Bearer +/i, '')
  const shown = given ? { ...headers, authorization: `Bearer ${given}` } : headers
  const caller = await access({ headers: shown, socket, httpVersion })
  if (!(caller instanceof Refusal)) return caller
  if (caller.body.code !== 'unauthorised') throw caller
  if (caller.message === USER_REVOKED) throw PERMISSION_DENIED
  if (caller.message === NO_SUCH_NAME) throw new Status('permissionDenied', NO_SUCH_NAME)
  throw given ? INVALID_TOKEN : NO_CREDENTIALS
}
