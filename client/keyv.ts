/** A store for the package keyv: `new Keyv({ store: keyvStore(db) })`. Keyv writes into each value when it expires, and checks that. */
import type { Client } from './client.ts'
import { SharedLeases } from './coordination/shared-leases.ts'

export interface KeyvStoreOptions {
  /** What all keys begin with. Default `keyv/`. */
  readonly prefix?: string
}

type KeyvClient = Pick<Client, 'get' | 'put' | 'delete' | 'deleteRange' | 'list' | 'grantLease'>

/** Keeps Keyv's entries in the cluster: `new Keyv({ store: keyvStore(db) })`. */
export function keyvStore(db: KeyvClient, options: KeyvStoreOptions = {}): KeyvStore {
  return new KeyvStore(db, options)
}

/** Keyv's store interface. Made by `keyvStore`; only Keyv calls it. */
export class KeyvStore {
  /** Keyv 5 gives an iterator only to stores of the dialects that it knows. In etcd, too, a list of keys has an order. */
  readonly opts = { dialect: 'etcd', url: '' }
  /** Set by Keyv, which also writes it in front of each key. */
  namespace: string | undefined
  readonly #db: KeyvClient
  readonly #prefix: string
  readonly #leases: SharedLeases

  constructor(db: KeyvClient, { prefix = 'keyv/' }: KeyvStoreOptions) {
    this.#db = db
    this.#prefix = prefix
    this.#leases = new SharedLeases(db)
  }

  /** A linearizable read; undefined when the key is absent. */
  async get(key: string): Promise<string | undefined> {
    return (await this.#db.get(this.#prefix + key)) ?? undefined
  }

  /** One read for each key, so the values may be of different revisions. */
  getMany(keys: readonly string[]): Promise<(string | undefined)[]> {
    return Promise.all(keys.map((key) => this.get(key)))
  }

  /** The lease only makes room, some time after `ttlMs`. */
  set(key: string, value: string, ttlMs?: number): Promise<void> {
    return this.#leases.put(this.#prefix + key, value, ttlMs)
  }

  /** True when the key existed. */
  async delete(key: string): Promise<boolean> {
    return (await this.#db.delete(this.#prefix + key)).deleted
  }

  /** Deletes the keys of the namespace; without one, all keys below the prefix. */
  async clear(): Promise<void> {
    await this.#db.deleteRange({ prefix: this.#prefixOf(this.namespace) })
  }

  /** The entries of the namespace, in the order of the keys. */
  async *iterator(namespace?: string): AsyncGenerator<[key: string, value: string]> {
    for await (const { key, value } of this.#db.list(this.#prefixOf(namespace))) {
      yield [key.slice(this.#prefix.length), value]
    }
  }

  #prefixOf(namespace: string | undefined): string {
    return namespace === undefined ? this.#prefix : `${this.#prefix}${namespace}:`
  }
}
