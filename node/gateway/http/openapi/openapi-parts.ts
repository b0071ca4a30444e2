/**
 * What the description of a route is made of: schemas, parameters and headers in the form of
 * OpenAPI 3.1.
 */
import type { ErrorCode } from '../../../../protocol/protocol.ts'
import { IDEMPOTENCY_KEY_CHARS_MAX } from '../../requests/idempotent-writes.ts'

export type Json = Readonly<Record<string, unknown>>

export interface Operation {
  readonly summary: string
  readonly parameters?: readonly Json[]
  /** The content of the request's body by media type. */
  readonly body?: Json
  readonly isBodyOptional?: boolean
  /** The content of the answer with status 200. */
  readonly answer: Json
  readonly headers?: readonly HeaderName[]
  /** The description of the status 304, if the route can answer with it. */
  readonly unchanged?: string
  /** Whether it follows the headers `Range` and `If-Range`. */
  readonly hasRanges?: true
  readonly errors?: readonly ErrorCode[]
}

export const TEXT = { type: 'string' }
export const FLAG = { type: 'boolean' }
export const WHOLE = { type: 'integer', minimum: 0 }
export const COUNT = { type: 'integer', minimum: 1 }
export const ANY_WHOLE = { type: 'integer' }
export const BASE64 = { type: 'string', contentEncoding: 'base64' }

export function oneOfWords(...words: readonly string[]): Json {
  return { type: 'string', enum: words }
}

export function orNull(schema: Json): Json {
  return { anyOf: [schema, { type: 'null' }] }
}

export function list(items: Json): Json {
  return { type: 'array', items }
}

export function object(properties: Json, optional: Json = {}): Json {
  const all = { ...properties, ...optional }
  return { type: 'object', properties: all, required: Object.keys(properties) }
}

/** The schema of a request body. Unlike `object` it forbids unknown fields, as the node does. */
export function request(properties: Json, optional: Json = {}): Json {
  return { ...object(properties, optional), additionalProperties: false }
}

export function ref(name: string): Json {
  return { $ref: `#/components/schemas/${name}` }
}

/** The two fields for a byte string: `name` for UTF-8, and `<name>Base64` for any other bytes. */
export function bytes(name: string): Json {
  return { [name]: TEXT, [`${name}Base64`]: BASE64 }
}

export function json(schema: Json): Json {
  return { 'application/json': { schema } }
}

export function inQuery(name: string, schema: Json, description: string): Json {
  return { name, in: 'query', schema, description }
}

export function inHeader(name: string, schema: Json, description: string): Json {
  return { name, in: 'header', schema, description }
}

const ETAG = { type: 'string', pattern: '^"\\d+"$' }
export const IDEMPOTENCY_KEY_HEADER = inHeader(
  'Idempotency-Key',
  { type: 'string', minLength: 1, maxLength: IDEMPOTENCY_KEY_CHARS_MAX },
  'the write may be sent again with it for ten minutes, and runs once',
)

export const HEADERS = {
  ETag: { schema: ETAG, description: 'the revision of the key' },
  'Raft-Lag-Ms': { schema: { type: 'integer' }, description: 'how old a stale answer may be' },
  'Raft-Role': { schema: TEXT, description: 'the role of the caller' },
  'Raft-Proxied': { schema: TEXT, description: 'true through `raft-p2p proxy`, else false' },
  'Raft-Cluster-Id': { schema: TEXT, description: 'the cluster id of the snapshot' },
  'Raft-Index': {
    schema: { type: 'integer' },
    description: 'the last log index that the snapshot covers',
  },
  'Raft-Snapshot-Sha256': { schema: TEXT, description: 'the SHA-256 of the snapshot, in hex' },
  'Retry-After': { schema: { type: 'integer' }, description: 'in seconds' },
  'WWW-Authenticate': { schema: TEXT, description: 'asks for a token' },
} as const satisfies Record<string, Json>

export type HeaderName = keyof typeof HEADERS
