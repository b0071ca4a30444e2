/** Finds the caller of a request or a form by its signature. */
import { invalid, ObjectError } from '../errors.ts'
import { ANONYMOUS, type Caller } from '../host.ts'
import type { ObjectStore } from '../store.ts'
import { effectiveHeaders, type RequestHead } from './request.ts'
import { claimOf, matchesPolicy, Verifier } from './signature.ts'
import { matchesV2, signedTextsOf } from './signature-v2.ts'
import { splitAt } from './values.ts'

/** Reverse proxies and CDNs commonly replace or remove these headers. */
const REWRITTEN =
  /^(accept-encoding|connection|expect|keep-alive|te|transfer-encoding|user-agent|via|range|if-.*|x-forwarded-.*|x-amzn-trace-id|traceparent)$/

export interface Keys {
  readonly store: ObjectStore
  /** Looks an access key up in this node's applied state. */
  readonly findKey: (
    accessKey: string,
  ) => { readonly secret: string; readonly caller: Caller } | null
}

/** Only Signature Version 4 has a verifier for the chunks of a payload. */
export async function authenticate(
  keys: Keys,
  head: RequestHead,
): Promise<{ caller: Caller; verifier: Verifier | null }> {
  const nowMs = keys.store.host.wallClockMs()
  const v2Key = head.query.get('AWSAccessKeyId')
  if (
    v2Key !== undefined &&
    !head.headers.has('authorization') &&
    !head.query.has('X-Amz-Signature')
  ) {
    const texts = signedTextsOf(head, nowMs)
    const signature = head.query.get('Signature') ?? ''
    const { caller } = await keyThatSigned(keys, v2Key, (secret) =>
      texts.some((one) => matchesV2(secret, one, signature)),
    )
    return { caller, verifier: null }
  }
  const claim = claimOf(head, nowMs)
  if (claim === null) return { caller: ANONYMOUS, verifier: null }
  const { caller, secret } = await keyThatSigned(
    keys,
    claim.accessKey,
    (one) => new Verifier(claim, one).matchesHead(head),
    () => suspectsIn(head, claim.signedHeaders),
  )
  return { caller, verifier: new Verifier(claim, secret) }
}

/** Returns the user who has signed the form's policy. */
export async function signerOf(keys: Keys, fields: ReadonlyMap<string, string>): Promise<Caller> {
  const field = (name: string): string => {
    const value = fields.get(name)
    if (value !== undefined) return value
    throw invalid(
      `the field ${name}`,
      'given before the file',
      value,
      name === 'policy' ? 'AccessDenied' : 'InvalidArgument',
    )
  }
  const policy = field('policy')
  const isV4 = fields.has('x-amz-credential')
  const [accessKey, scope] = isV4
    ? splitAt(field('x-amz-credential'), '/')
    : [field('awsaccesskeyid'), '']
  const signature = field(isV4 ? 'x-amz-signature' : 'signature')
  const matches = (secret: string): boolean =>
    isV4
      ? matchesPolicy(secret, scope, policy, signature)
      : matchesV2(secret, Buffer.from(policy), signature)
  return (await keyThatSigned(keys, accessKey, matches)).caller
}

async function keyThatSigned(
  { store, findKey }: Keys,
  accessKey: string,
  matches: (secret: string) => boolean,
  suspects = (): string => '',
): Promise<NonNullable<ReturnType<Keys['findKey']>>> {
  for (const isCurrent of [false, true]) {
    // This node may not have applied a new key yet.
    if (isCurrent) await store.catchUp()
    const key = findKey(accessKey)
    if (key && matches(key.secret)) return key
  }
  if (findKey(accessKey) === null)
    throw invalid(
      'the access key',
      'one that `raft-p2p bucket access` has printed, of a user that is not revoked',
      accessKey,
      'InvalidAccessKeyId',
    )
  throw new ObjectError(
    'SignatureDoesNotMatch',
    `the signature does not match the request; check the secret key, and that no proxy changes the Host header or the path${suspects()}`,
  )
}

/** Returns the sentences that name the signed headers which a proxy may have changed, or ''. */
function suspectsIn(head: RequestHead, signedHeaders: readonly string[]): string {
  const headers = effectiveHeaders(head)
  const suspects = signedHeaders.flatMap((name) => {
    const value = headers.get(name)
    if (value === undefined) return `${name} (did not arrive)`
    return REWRITTEN.test(name) ? `${name} (arrived as ${JSON.stringify(value.slice(0, 60))})` : []
  })
  if (suspects.length === 0) return ''
  return `. A proxy may have changed these signed headers: ${suspects.join(', ').slice(0, 500)}. It must pass them unchanged, or the client must not sign them`
}
