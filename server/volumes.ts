/** What a node knows of the volumes, from its own copy of their keys. */
import type { Feature } from '../node/features.ts'
import type { Runtime } from '../node/runtime/runtime.ts'
import { toBytes } from '../protocol/kv/transaction.ts'
import type { NodeStatus } from '../protocol/status.ts'
import {
  decodeBase,
  type PrimaryRecord,
  primaryOf,
  runnersOf,
  type StoredKey,
  volumeStatusOf,
} from '../protocol/volume-records.ts'
import { VOLUME_BUCKET_PREFIX, volumeKeysOf } from '../protocol/volumes.ts'

export class NodeVolumes implements Feature {
  readonly #runtime: Pick<Runtime, 'replica' | 'readiness'>

  constructor(runtime: Pick<Runtime, 'replica' | 'readiness'>) {
    this.#runtime = runtime
  }

  get names(): string[] {
    return this.#buckets().map(({ name }) => name)
  }

  /** A node that is still catching up may not know a volume yet, so there this returns false. */
  isMissing(name: string): boolean {
    return this.#runtime.readiness().ready && !this.names.includes(name)
  }

  hasApp(name: string): boolean {
    return this.#item(`functions/${name}`) !== null
  }

  primaryOf(name: string): PrimaryRecord | null {
    const item = this.#item(volumeKeysOf(name).primary)
    return item && primaryOf(item)
  }

  status(): Pick<NodeStatus, 'volumes'> {
    const volumes = this.#buckets().map((one) => {
      const runners = runnersOf(this.#itemsUnder(volumeKeysOf(one.name).runners))
      return volumeStatusOf(one, this.primaryOf(one.name), runners)
    })
    return volumes.length === 0 ? {} : { volumes }
  }

  #buckets(): { name: string; storedBytes: number }[] {
    const buckets = this.#runtime.replica?.keyHistory?.catalog?.buckets(VOLUME_BUCKET_PREFIX) ?? []
    return buckets.flatMap((bucket) => {
      const name = bucket.name.slice(VOLUME_BUCKET_PREFIX.length)
      const base = this.#item(volumeKeysOf(name).base)
      return base && decodeBase(base.value) ? { name, storedBytes: bucket.bytes ?? 0 } : []
    })
  }

  #item(key: string): StoredKey | null {
    const [first] = this.#itemsUnder(key)
    return first?.key.length === key.length ? first : null
  }

  #itemsUnder(prefix: string): Iterable<StoredKey> {
    return this.#runtime.replica?.keyHistory?.itemsUnder?.(toBytes(prefix)) ?? []
  }
}
