/** Answers the HTTP requests of workerd's KV binding from the cluster's keys. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { decodeJson } from '../../../base/json.ts'
import { encodeAsciiJson } from '../../../base/pure/ascii-json.ts'
import type { KvNamespace } from '../../bindings/kv-namespace.ts'
import { bytesOfParts, failure } from '../../bindings/kv-values.ts'

const METADATA = 'cf-kv-metadata'
/** This holds 100 keys of 512 bytes, even if each byte is escaped. */
const BULK_BYTES_MAX = 320 * 1024

interface BulkRequest {
  readonly keys: string[]
  readonly type?: string
  readonly withMetadata?: boolean
}

export async function serveKv(
  kv: KvNamespace,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
): Promise<void> {
  // The path is not parsed as a URL, which would resolve dots in a key.
  const [, path = '', search] = /^\/([^?]*)(.*)/.exec(incoming.url ?? '') ?? []
  const key = decodeURIComponent(path)
  const query = new URLSearchParams(search)
  if (incoming.method === 'PUT') await put(kv, key, query, incoming)
  else if (incoming.method === 'DELETE') await kv.delete(key)
  else if (incoming.method === 'POST') return bulk(kv, await bulkRequestOf(incoming), outgoing)
  else if (key === '') return void outgoing.end(await list(kv, query))
  else return get(kv, key, outgoing)
  outgoing.end()
}

async function get(kv: KvNamespace, key: string, outgoing: ServerResponse): Promise<void> {
  const { value, metadata } = (await kv.getWithMetadata(key, 'arrayBuffer')) as {
    value: ArrayBuffer | null
    metadata: unknown
  }
  if (value === null) outgoing.statusCode = 404
  if (metadata !== null)
    outgoing.setHeader(
      METADATA,
      `${Buffer.from(encodeAsciiJson(metadata))}`.replaceAll('\x7f', '\\u007f'),
    )
  outgoing.end(value === null ? '' : Buffer.from(value))
}

async function put(
  kv: KvNamespace,
  key: string,
  query: URLSearchParams,
  incoming: IncomingMessage,
): Promise<void> {
  const metadata = incoming.headers[METADATA]
  // The rest of a value that is too large is discarded, so that workerd can read the refusal.
  const value = await bytesOfParts(incoming.iterator({ destroyOnReturn: false })).finally(() =>
    incoming.resume(),
  )
  await kv.put(key, value, {
    ...(metadata !== undefined && { metadata: decodeJson(Buffer.from(`${metadata}`, 'latin1')) }),
    ...(query.has('expiration') && { expiration: Number(query.get('expiration')) }),
    ...(query.has('expiration_ttl') && { expirationTtl: Number(query.get('expiration_ttl')) }),
  })
}

async function bulkRequestOf(incoming: IncomingMessage): Promise<BulkRequest> {
  const parts: Buffer[] = []
  let bytes = 0
  for await (const part of incoming) {
    if (bytes <= BULK_BYTES_MAX) parts.push(part)
    bytes += part.length
  }
  const text = `${Buffer.concat(parts)}`
  if (bytes <= BULK_BYTES_MAX) return JSON.parse(text)
  const status = text.split('","', 101).length > 100 ? 400 : 414
  const rule = 'You can request a maximum of 100 keys of 512 bytes'
  throw failure('GET_BULK', status, `${rule}, but the keys have ${bytes} bytes`)
}

/** The values may be large, so other work runs between them. */
async function bulk(
  kv: KvNamespace,
  { keys, type, withMetadata }: BulkRequest,
  outgoing: ServerResponse,
): Promise<void> {
  const found = await (withMetadata ? kv.getWithMetadata(keys, type) : kv.get(keys, type))
  for (const [at, [key, value]] of [...(found as Map<string, unknown>)].entries()) {
    const entry = `${at === 0 ? '{' : ','}${JSON.stringify(key)}:${JSON.stringify(value)}`
    if (!outgoing.write(entry)) await nextTurn()
  }
  outgoing.end('}')
}

async function list(kv: KvNamespace, query: URLSearchParams): Promise<string> {
  const limit = Number(query.get('key_count_limit'))
  const page = (await kv.list({
    prefix: query.get('prefix'),
    cursor: query.get('cursor'),
    limit,
  })) as { keys: { metadata?: unknown }[] }
  // workerd expects each key's metadata as a string of JSON.
  return JSON.stringify({
    ...page,
    keys: page.keys.map((one) => ({ ...one, metadata: JSON.stringify(one.metadata) })),
  })
}
