/**
 * A store for the package keyv: `new Keyv({ store: keyvStore(db) })`. Keyv stores the expiry time
 * inside each value, and checks it on reads.
 *
 * Keyv prefixes each key with `NAMESPACE:` unless it has `useKeyPrefix: false`, and does not tell
 * the store which applies. So the store infers it from the key. The layout below the store's prefix
 * is:
 *
 *   NAMESPACE:KEY      a key that came with its namespace
 *   NAMESPACE:\0KEY    a bare key, which came without
 *   KEY                a key without a namespace. 0.1.0 stored the keys of all namespaces in this bare form; its items have no media type
 *   \0NAMESPACE        a marker of `clear`: the namespace ignores bare keys of 0.1.0 that are older than this marker
 *
 * The key `c:d:k` may be of the namespace `c`, of `c:d`, or of none. So an item's media type has
 * the length of its namespace. Items of 0.7.0 lack that, so `clear` takes them for those of the
 * longest namespace that a newer item shows. Keyv 6 sets no namespace on the store, and
 * prefixes its keys with `NAMESPACE::`.
 */

import { checkOptions, type Rules, TEXT } from '../base/options/check.ts'
import { warn } from '../base/options/warn.ts'
import { decodeUtf8 } from '../protocol/kv/transaction.ts'
import { expiryOf } from './cache-ttl.ts'
import type { Client, KvItem } from './client.ts'

export interface KeyvStoreOptions {
  /** What all keys begin with. Default `keyv/`. */
  readonly prefix?: string
}

type KeyvClient = Pick<Client, 'put' | 'get' | 'getItem' | 'cas' | 'delete' | 'listBytes'>

const OPTIONS: Rules<KeyvStoreOptions> = { prefix: TEXT }
const DELETED_AT_ONCE = 1000
const BARE = '\0'
const MEDIA_TYPE = 'text/plain; charset=utf-8'
const mediaTypeOf = (namespace = ''): string => `${MEDIA_TYPE}; ns=${namespace.length}`

/** Keeps Keyv's entries in the cluster: `new Keyv({ store: keyvStore(db) })`. */
export function keyvStore(db: KeyvClient, options: KeyvStoreOptions = {}): KeyvStore {
  checkOptions('keyvStore', options, OPTIONS)
  return new KeyvStore(db, options)
}

/** Keyv's store interface. Made by `keyvStore`; only Keyv calls it. */
export class KeyvStore {
  /**
   * Keyv 5 offers an iterator only for stores of the dialects that it knows. This store poses as
   * etcd, whose keys are ordered too.
   */
  readonly opts = { dialect: 'etcd', url: '' }
  #namespace: string | undefined
  /**
   * Every namespace that was set. Several instances of Keyv may share a store, and each sets its
   * own.
   */
  readonly #namespaces = new Set<string>()
  /** The namespace of each Keyv instance but the newest, which has `#namespace`. */
  readonly #earlier = new Set<string | undefined>()
  #isAttached = false
  readonly #db: KeyvClient
  readonly #prefix: string

  constructor(db: KeyvClient, { prefix = 'keyv/' }: KeyvStoreOptions) {
    this.#db = db
    this.#prefix = prefix
  }

  /** The current namespace, which Keyv sets. */
  get namespace(): string | undefined {
    return this.#namespace
  }

  /** @internal */
  set namespace(namespace: string | undefined) {
    this.#namespace = namespace
    if (namespace) this.#namespaces.add(namespace)
  }

  /**
   * Each Keyv instance calls this once, before it sets its namespace. The store emits no events.
   *
   * @internal
   */
  on(): this {
    if (this.#isAttached) this.#earlier.add(this.#namespace)
    this.#isAttached = true
    return this
  }

  /** Returns the value by a linearizable read, or undefined when the key is absent. */
  async get(key: string): Promise<string | undefined> {
    const value = await this.#db.get(this.#storedKeyOf(key))
    if (value !== null) return value
    const old = await this.#oldItem(key)
    return old === null ? undefined : decodeUtf8(old.value)
  }

  /** Reads each key separately, so the values may be from different revisions. */
  getMany(keys: readonly string[]): Promise<(string | undefined)[]> {
    return Promise.all(keys.map((key) => this.get(key)))
  }

  /** Sets a key. The cluster deletes it after `ttlMs`. */
  async set(key: string, value: string, ttlMs?: number): Promise<void> {
    const mediaType = mediaTypeOf(this.#namespaceOf(key))
    await this.#db.put(this.#storedKeyOf(key), value, { mediaType, ...expiryOf(ttlMs) })
    await this.#deleteOld(key)
  }

  /** Deletes a key. Returns true when it existed. */
  async delete(key: string): Promise<boolean> {
    const [{ deleted }, wasOld] = await Promise.all([
      this.#db.delete(this.#storedKeyOf(key)),
      this.#deleteOld(key),
    ])
    return deleted || wasOld
  }

  /** Deletes the keys of the namespace, or those that have none. */
  async clear(): Promise<void> {
    this.#requireUnshared()
    const { namespace } = this
    const all = await Array.fromAsync(
      this.#db.listBytes(this.#prefixOf(namespace), { keysOnly: true }),
    )
    const longer = namespace ? this.#longerPrefixesIn(all, namespace) : []
    const isOfLonger = ({ key, mediaType }: KvItem): boolean =>
      mediaType === MEDIA_TYPE && longer.some((one) => decodeUtf8(key).startsWith(one))
    const own = all.filter((item) => this.#isOwn(item, namespace) && !isOfLonger(item))
    if (!namespace) this.#requireKnown(own)
    while (own.length > 0)
      await Promise.all(own.splice(0, DELETED_AT_ONCE).map(({ key }) => this.#db.delete(key)))
    if (!namespace) return
    const { items, more } = await this.#db.listBytes(this.#prefix, { keysOnly: true })
    if (!more && items.every(({ mediaType }) => mediaType !== '')) return
    await this.#db.put(this.#prefix + BARE + namespace, '', { mediaType: MEDIA_TYPE })
  }

  /**
   * Yields the entries of the namespace in the order of their stored keys, without the keys that
   * version 0.1.0 stored with no namespace in front.
   */
  async *iterator(namespace = this.namespace): AsyncGenerator<[key: string, value: string]> {
    const prefix = this.#prefixOf(namespace)
    for await (const item of this.#db.listBytes(prefix)) {
      if (!this.#isOwn(item, namespace)) continue
      const key = decodeUtf8(item.key)
      const value = decodeUtf8(item.value)
      if (!key.startsWith(prefix + BARE)) yield [key.slice(this.#prefix.length), value]
      else if (namespace) yield [key.slice(prefix.length + BARE.length), value]
    }
  }

  /** Keyv does not tell which instance calls. */
  #requireUnshared(): void {
    const all = new Set([...this.#earlier, this.#namespace])
    if (all.size === 1) return
    throw refusal(
      `clear() needs a store of its own, but the namespaces ${[...all].join(', ')} share one: call keyvStore(db) for each Keyv`,
    )
  }

  /** An older item counts by its key alone. */
  #isOwn({ key, mediaType }: KvItem, namespace: string | undefined): boolean {
    if (mediaType.includes('; ns=')) return mediaType === mediaTypeOf(this.namespace && namespace)
    return !decodeUtf8(key).startsWith(this.#prefix + BARE)
  }

  #longerPrefixesIn(items: readonly KvItem[], namespace: string): string[] {
    const prefixes = items.flatMap(({ key, mediaType }) => {
      const length = Number(mediaType.split('; ns=')[1])
      return length > namespace.length
        ? decodeUtf8(key).slice(0, this.#prefix.length + length + 1)
        : []
    })
    return [...new Set(prefixes)]
  }

  #requireKnown(items: readonly KvItem[]): void {
    const doubtful = items.find(({ key, mediaType }) =>
      decodeUtf8(key).includes(mediaType === mediaTypeOf() ? '::' : ':', this.#prefix.length),
    )
    if (doubtful === undefined) return
    throw refusal(
      `clear() without a namespace cannot tell whether ${decodeUtf8(doubtful.key)} has one: give this Keyv a namespace`,
    )
  }

  #namespaceOf(key: string): string | undefined {
    const isOf = (one: string | undefined): boolean => key.startsWith(`${one}:`)
    return isOf(this.namespace)
      ? this.namespace
      : ([...this.#namespaces].find(isOf) ?? this.namespace)
  }

  #isBare(key: string): boolean {
    return !!this.namespace && ![...this.#namespaces].some((one) => key.startsWith(`${one}:`))
  }

  #storedKeyOf(key: string): string {
    return this.#isBare(key) ? this.#prefixOf(this.namespace) + BARE + key : this.#prefix + key
  }

  /**
   * Returns the item that 0.1.0 stored for a bare key, or null if there is none or its namespace
   * was cleared since.
   */
  async #oldItem(key: string): Promise<KvItem | null> {
    if (!this.#isBare(key)) return null
    const item = await this.#db.getItem(this.#prefix + key)
    if (item?.mediaType !== '') return null
    const cleared = await this.#db.getItem(this.#prefix + BARE + this.namespace)
    return item.revision > (cleared?.revision ?? 0) ? item : null
  }

  /**
   * Deletes the item that 0.1.0 stored for a bare key. It would otherwise reappear when the newer
   * value is gone.
   */
  async #deleteOld(key: string): Promise<boolean> {
    const old = await this.#oldItem(key)
    return old !== null && (await this.#db.cas(old.key, { revision: old.revision }, null)).succeeded
  }

  #prefixOf(namespace: string | undefined): string {
    return namespace ? `${this.#prefix}${namespace}:` : this.#prefix
  }
}

/**
 * Keyv 5 turns a store's error into an event, to which few programs listen. So it is printed too.
 */
function refusal(message: string): Error {
  warn(message)
  return new Error(message)
}
