/** A driver for the package unstorage: `createStorage({ driver: unstorageDriver(db) })`. */

import { checkOptions, FUNCTION, lenient, NUMBER, type Rules, TEXT } from '../base/options/check.ts'
import { RaftError } from '../protocol/errors.ts'
import { decodeUtf8 } from '../protocol/kv/transaction.ts'
import { expiryOf } from './cache-ttl.ts'
import type { Client } from './client.ts'

export interface UnstorageDriverOptions {
  /** What all keys begin with. Default `unstorage/`. */
  readonly prefix?: string
  /** The default TTL in seconds, for items that are set without one. */
  readonly ttl?: number | undefined
  /**
   * Receives the error that ended a watch, such as an expired token. Without it the error is an
   * unhandled rejection.
   */
  readonly onWatchError?: (error: unknown) => void
}

interface SetOptions {
  /**
   * The TTL in seconds; with 0 the item does not expire. It is deleted no earlier, and normally
   * less than a second later.
   */
  readonly ttl?: number | undefined
}

const SECONDS = lenient({ ...NUMBER, wanted: 'a number of seconds' })
const OPTIONS: Rules<UnstorageDriverOptions> = {
  prefix: TEXT,
  ttl: SECONDS,
  onWatchError: FUNCTION,
}

type Value = string | Uint8Array
type Changed = (event: 'update' | 'remove', key: string) => unknown

export interface UnstorageDriver {
  /** Always `raft-p2p`. */
  readonly name: string
  /** The options that were passed to `unstorageDriver`. */
  readonly options: UnstorageDriverOptions
  /** Whether the key exists. Like all reads of the driver, it is linearizable. */
  hasItem(key: string): Promise<boolean>
  /** The value as text (UTF-8); null when the key is absent. */
  getItem(key: string): Promise<string | null>
  /** The value as bytes; null when the key is absent. */
  getItemRaw(key: string): Promise<Uint8Array | null>
  /** Sets an item. With `ttl` it expires. */
  setItem(key: string, value: string, options?: SetOptions): Promise<void>
  /** As `setItem`, also for bytes. */
  setItemRaw(key: string, value: Value, options?: SetOptions): Promise<void>
  /** Deletes an item. An absent key is not an error. */
  removeItem(key: string): Promise<void>
  /** All keys that begin with `base`, without the driver's prefix. */
  getKeys(base?: string): Promise<string[]>
  /** Deletes all keys that begin with `base`. */
  clear(base?: string): Promise<void>
  /**
   * Starts a watch, and resolves once no later change can be missed. The returned function stops
   * the watch, and leaves the client open.
   */
  watch(changed: Changed): Promise<() => void>
}

/** Keeps unstorage's items in the cluster: `createStorage({ driver: unstorageDriver(db) })`. */
export function unstorageDriver(db: Client, options: UnstorageDriverOptions = {}): UnstorageDriver {
  checkOptions('unstorageDriver', options, OPTIONS)
  const { prefix = 'unstorage/' } = options
  const set = async (key: string, value: Value, { ttl }: SetOptions = {}) => {
    await db.put(prefix + key, value, expiryOf((ttl ?? options.ttl ?? 0) * 1000))
  }
  const nameOf = (key: Uint8Array) => decodeUtf8(key).slice(prefix.length)
  return {
    name: 'raft-p2p',
    options,
    hasItem: async (key) => (await db.getBytes(prefix + key)) !== null,
    getItem: (key) => db.get(prefix + key),
    getItemRaw: (key) => db.getBytes(prefix + key),
    setItem: set,
    setItemRaw: set,
    async removeItem(key) {
      await db.delete(prefix + key)
    },
    async getKeys(base = '') {
      const keys: string[] = []
      for await (const { key } of db.listBytes(prefix + base, { keysOnly: true })) {
        keys.push(nameOf(key))
      }
      return keys
    },
    async clear(base = '') {
      await db.deleteRange({ prefix: prefix + base })
    },
    async watch(changed) {
      const stop = new AbortController()
      const follow = async (onStart: () => void) => {
        for await (const { type, key } of db.watch(prefix, { signal: stop.signal, onStart })) {
          changed(type === 'put' ? 'update' : 'remove', nameOf(key))
        }
      }
      let ended = Promise.resolve()
      await new Promise<void>((resolve, reject) => {
        ended = follow(resolve)
        ended.catch(reject)
      })
      ended.catch((error) => {
        // The watch or the client was closed.
        if (error instanceof RaftError && error.code === 'aborted') return
        if (options.onWatchError === undefined) throw error
        options.onWatchError(error)
      })
      return () => stop.abort()
    },
  }
}
