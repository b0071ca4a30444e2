/**
 * A write takes only the inputs that its route declares for the OpenAPI document. If the node
 * silently ignored `?dryRun=true` or `If-Match`, it would write or delete what the caller meant to
 * protect.
 */
import { refuse } from '../../requests/refusal.ts'
import type { Exchange } from '../wire/exchange.ts'
import type { Json, Operation } from './openapi-parts.ts'

/**
 * The guard headers, which limit a write or change its meaning. All other headers are let through,
 * since clients and proxies add many.
 */
const GUARD_HEADERS = [
  ...['If-Match', 'If-None-Match', 'If-Unmodified-Since', 'If-Modified-Since', 'If-Range', 'If'],
  ...['Content-Range', 'Range', 'Idempotency-Key', 'X-HTTP-Method-Override'],
].map((name) => ({ name, field: name.toLowerCase() }))
const GUARD_FIELDS = new Set(GUARD_HEADERS.map(({ field }) => field))

/** Bodies that count as empty. Some clients send `{}` or `null` when they are given no body. */
const EMPTY_BODY = /^\s*(\{\s*\}|null)?\s*$/
const UNDECLARED_BODY_BYTES_MAX = 1024

export function declaredNames(operation: Operation, where: 'query' | 'header'): string[] {
  const { parameters = [] } = operation
  return parameters.filter((one) => one.in === where).map(({ name }) => String(name))
}

/**
 * Refuses query parameters and guard headers that the operation does not declare. Throws a Refusal.
 */
export function requireDeclared(exchange: Exchange, operation: Operation): void {
  for (const name of exchange.target.query.keys()) {
    requireAmong('the query', name, declaredNames(operation, 'query'))
  }
  const { headers } = exchange.request
  if (!Object.keys(headers).some((field) => GUARD_FIELDS.has(field))) return
  for (const { name, field } of GUARD_HEADERS) {
    if (headers[field] === undefined) continue
    // If-Unmodified-Since is ignored when If-Match is present (RFC 9110, 13.1.4).
    if (name === 'If-Unmodified-Since' && headers['if-match'] !== undefined) continue
    requireAmong('the headers', name, declaredNames(operation, 'header'))
  }
}

/**
 * For a route that declares no body: rejects with a Refusal unless the request's body counts as
 * empty.
 */
export async function requireEmptyBody(exchange: Exchange): Promise<void> {
  const body = await exchange.body('the body', UNDECLARED_BODY_BYTES_MAX)
  if (EMPTY_BODY.test(Buffer.from(body).toString())) return
  throw refuse('bad-request', 'this request takes no body')
}

/**
 * Refuses undeclared top-level fields of the body. Nested objects have parsers of their own. Throws
 * a Refusal.
 */
export function requireDeclaredFields(body: Json, operation: Operation | null): void {
  const content = operation?.body?.['application/json'] as { readonly schema: Json } | undefined
  const fields = content?.schema.properties as Json | undefined
  if (fields === undefined) return
  for (const name of Object.keys(body)) requireAmong('the body', name, Object.keys(fields))
}

function requireAmong(where: string, name: string, known: readonly string[]): void {
  if (known.includes(name)) return
  const shown = JSON.stringify(name.slice(0, 64))
  const taken = known.join(', ') || 'none'
  throw refuse('bad-request', `${where}: ${shown} is unknown here; this request takes ${taken}`)
}
