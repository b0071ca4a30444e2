/**
 * Cloudflare's KV binding over the cluster's keys, with its checks and error messages. Reads are
 * linearizable.
 *
 *     kv/ID/KEY         the value as it is
 *     kv/ID.info/KEY    its metadata and expiration as JSON, if it has either
 *
 * One transaction writes both. They are two keys so that `list` need not read values. A dot in ID
 * is escaped.
 */

import { decodeJsonObject } from '../../base/json.ts'
import type { Client, Step } from '../../client/client.ts'
import { bytesOfValue, checkKey, checkKeyLength, failure, valueAs } from './kv-values.ts'

interface Info {
  /** Seconds since 1970. */
  readonly expiration?: number
  readonly metadata?: unknown
}
type GetOptions = string | { readonly type?: string; readonly cacheTtl?: number } | null
interface PutOptions extends Info {
  readonly expirationTtl?: number
}
interface ListOptions {
  readonly prefix?: string | null
  readonly limit?: number
  readonly cursor?: string | null
}

const BULK_KEYS_MAX = 100
const LIST_KEYS_MAX = 1000
const METADATA_BYTES_MAX = 1024
const TTL_SECONDS_MIN = 60

export function putSteps(
  [values, infos]: readonly [string, string],
  name: string,
  bytes: Uint8Array,
  options?: PutOptions | null,
): Step[] {
  const { info, ttlMs } = infoOf(options ?? {})
  const expiry = ttlMs === null ? {} : { ttlMs }
  return [
    ['put', values + name, bytes, expiry],
    info === '{}' ? ['delete', infos + name] : ['put', infos + name, info, expiry],
  ]
}

export function prefixesOfNamespace(id: string): [values: string, infos: string] {
  const name = encodeURIComponent(id).replaceAll('.', '%2E')
  return [`kv/${name}/`, `kv/${name}.info/`]
}

export class KvNamespace {
  readonly #values: string
  readonly #infos: string
  readonly #client: () => Client

  constructor(id: string, client: () => Client) {
    const [values, infos] = prefixesOfNamespace(id)
    this.#values = values
    this.#infos = infos
    this.#client = client
  }

  async get(key: string | readonly string[], options?: GetOptions): Promise<unknown> {
    const type = typeOf(options)
    if (Array.isArray(key)) return bulk(key, type, (one) => this.get(one, type))
    return valueAs(type, await this.#client().getBytes(this.#values + checkKey('GET', key)))
  }

  async getWithMetadata(key: string | readonly string[], options?: GetOptions): Promise<unknown> {
    const type = typeOf(options)
    if (!Array.isArray(key)) return { ...(await this.#entry(key, type)), cacheStatus: null }
    return bulk(key, type, async (one) => {
      const entry = await this.#entry(one, type)
      return entry.value === null ? null : entry
    })
  }

  async put(key: string, value: unknown, options?: PutOptions | null): Promise<void> {
    const name = checkKey('PUT', key)
    const steps = putSteps([this.#values, this.#infos], name, await bytesOfValue(value), options)
    try {
      await this.#client().txn({ do: steps })
    } catch (error) {
      const { code, message } = error as Error & { readonly code?: string }
      throw code === 'too-large' ? failure('PUT', 413, message) : error
    }
  }

  async delete(key: string): Promise<void> {
    const name = checkKey('DELETE', key)
    await this.#client().txn({
      do: [
        ['delete', this.#values + name],
        ['delete', this.#infos + name],
      ],
    })
  }

  async list(options?: ListOptions | null): Promise<object> {
    const prefix = checkKeyLength('GET', String(options?.prefix ?? ''))
    const wanted = Math.trunc(Number(options?.limit))
    const limit = wanted > 0 ? wanted : LIST_KEYS_MAX
    if (limit > LIST_KEYS_MAX) {
      const remedy = `Please specify an integer less than ${LIST_KEYS_MAX}.`
      throw failure('GET', 400, `Invalid key_count_limit of ${limit}. ${remedy}`)
    }
    const after = Buffer.from(options?.cursor ?? '', 'base64url').toString()
    const page = async (base: string, keysOnly: boolean, length: number) => {
      const range = { keysOnly, limit: length, after: after === '' ? undefined : base + after }
      const items = new Map<string, Uint8Array>()
      for await (const { key, value } of this.#client().listBytes(base + prefix, range)) {
        items.set(Buffer.from(key).toString('utf8', base.length), value)
      }
      return items
    }
    const [found, infos] = await Promise.all([
      page(this.#values, true, limit + 1),
      page(this.#infos, false, limit),
    ])
    const names = [...found.keys()].slice(0, limit)
    const keys = names.map((name) => ({ name, ...infoIn(infos.get(name)) }))
    if (found.size <= limit) return { keys, list_complete: true, cacheStatus: null }
    const cursor = Buffer.from(names.at(-1) ?? '').toString('base64url')
    return { keys, list_complete: false, cursor, cacheStatus: null }
  }

  /**
   * Reads a value and its metadata consistently. A transaction cannot read more than 64 KiB, so
   * this uses two reads, and a third to check that no write came between them.
   */
  async #entry(key: unknown, type: string): Promise<{ value: unknown; metadata: unknown }> {
    const name = checkKey('GET', key)
    const client = this.#client()
    for (;;) {
      const [item, info, { items }] = await Promise.all([
        client.getItem(this.#values + name),
        client.getBytes(this.#infos + name),
        client.listBytes(this.#values + name, { keysOnly: true, limit: 1 }),
      ])
      if (item === null) return { value: null, metadata: null }
      if (items[0]?.revision !== item.revision) continue
      return { value: valueAs(type, item.value), metadata: infoIn(info).metadata ?? null }
    }
  }
}

/**
 * Returns the requested value type. The `cacheTtl` option is ignored, because nothing is cached.
 */
function typeOf(options: GetOptions | undefined): string {
  return (typeof options === 'string' ? options : options?.type) ?? 'text'
}

async function bulk(
  keys: readonly string[],
  type: string,
  get: (key: string) => Promise<unknown>,
): Promise<Map<string, unknown>> {
  const refusal = (text: string): Error => failure('GET_BULK', 400, text)
  if (type !== 'text' && type !== 'json') {
    throw refusal(`"${type}" is not a valid type. Use "json" or "text"`)
  }
  if (keys.length > BULK_KEYS_MAX)
    throw refusal(`You can request a maximum of ${BULK_KEYS_MAX} keys`)
  if (keys.length === 0) throw refusal('You must request a minimum of 1 key')
  try {
    return new Map(await Promise.all(keys.map(async (key) => [`${key}`, await get(key)] as const)))
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error
    throw refusal('At least one of the requested keys corresponds to a non-json value')
  }
}

function infoIn(stored: Uint8Array | null | undefined): Info {
  return (stored && decodeJsonObject(stored)) ?? {}
}

export function infoOf(options: PutOptions): {
  readonly info: string
  readonly ttlMs: number | null
} {
  const metadata = options.metadata ?? undefined
  const sizeBytes = Buffer.byteLength(JSON.stringify(metadata) ?? '')
  if (sizeBytes > METADATA_BYTES_MAX) {
    const text = `Metadata length of ${sizeBytes} exceeds limit of ${METADATA_BYTES_MAX}.`
    throw failure('PUT', 413, text)
  }
  const now = Math.floor(Date.now() / 1000)
  const ttl = secondsToLive(options, now)
  const info = JSON.stringify({ expiration: ttl === null ? undefined : now + ttl, metadata })
  return { info, ttlMs: ttl === null ? null : ttl * 1000 }
}

function secondsToLive({ expiration, expirationTtl }: PutOptions, now: number): number | null {
  const isRelative = expirationTtl !== undefined
  const given = isRelative ? expirationTtl : expiration
  if (given === undefined) return null
  const seconds = Math.trunc(Number(given)) || 0
  // This catches a timestamp that was given in milliseconds instead of seconds.
  if (Math.abs(seconds) >= 2 ** 31) {
    throw new TypeError(
      'Value out of range. Must be between -2147483648 and 2147483647 (inclusive).',
    )
  }
  const ttl = isRelative ? seconds : seconds - now
  if (ttl >= TTL_SECONDS_MIN) return ttl
  const [name, rule] = isRelative
    ? ['expiration_ttl', `Expiration TTL must be at least ${TTL_SECONDS_MIN}.`]
    : ['expiration', `Expiration times must be at least ${TTL_SECONDS_MIN} seconds in the future.`]
  throw failure('PUT', 400, `Invalid ${name} of ${seconds}. ${rule}`)
}
