/**
 * What a version that runs on workerd takes from its wrangler file, beside the vars, KV namespaces
 * and assets that both engines have.
 */

import { SERVER_CLASS } from '../workerd/server-program.ts'

export type Engine = 'built-in' | 'workerd'

export interface ObjectClass {
  readonly className: string
  /**
   * Names the class's data in the bucket, and seeds its object ids. It is one path segment, and
   * stays the same when the class is renamed.
   */
  readonly storageKey: string
  readonly hasSql: boolean
}

/** The settings have the names and units of workerd's Queues service. */
export interface QueueConsumer {
  readonly queue: string
  readonly maxBatchSize?: number
  readonly maxBatchTimeout?: number
  readonly maxRetries?: number
  readonly deadLetterQueue?: string
  readonly retryDelay?: number
  readonly maxConcurrency?: number
}

export interface Workflow {
  readonly name: string
  readonly className: string
  readonly steps?: number
}

/** A D1 database or an R2 bucket. */
export type Store =
  | {
      readonly type: 'd1'
      readonly database: string
      /** Its `database_id`, unless that is no real UUID. */
      readonly id?: string
      /**
       * A `database_id` that is no real UUID. Different ones mean different
       * databases, but equal ones prove nothing.
       */
      readonly placeholder?: string
      /** Whether `database` is only the name of the binding, or a placeholder id. */
      readonly isUnnamed?: true
    }
  | { readonly type: 'r2'; readonly bucket: string }

/**
 * A store that another function, the `keeper`, owns. `declared` is this function's name for it, and
 * `kept` the owner's.
 */
export interface SharedStore {
  readonly type: 'shared'
  readonly declared: Store
  readonly keeper: string
  readonly kept: Store
}

export type WorkerdBinding =
  | { readonly type: 'durable-object'; readonly className: string }
  | Store
  | SharedStore
  | { readonly type: 'queue'; readonly queue: string }
  | { readonly type: 'workflow'; readonly workflow: string }
  /** `service` is the name of another function, or null for this one. */
  | {
      readonly type: 'service'
      readonly service: string | null
      readonly entrypoint: string | null
    }
  | {
      readonly type: 'rate-limit'
      readonly namespace: string
      readonly limit: number
      readonly period: number
    }
  | { readonly type: 'version' }

export interface WorkerdBindings {
  /** The bindings by their names in `env`. */
  readonly env: Readonly<Record<string, WorkerdBinding>>
  readonly classes: readonly ObjectClass[]
  /** The tag of the last class migration that `classes` reflects. */
  readonly migrationTag: string | null
  /**
   * The storage keys of deleted classes. `deploy` never gives them to a new class, even after their
   * migrations have left the file.
   */
  readonly retiredKeys?: readonly string[]
  readonly consumers: readonly QueueConsumer[]
  readonly workflows: readonly Workflow[]
}

/**
 * Whether the version keeps data in its bucket. Its instances then form a workerd cluster.
 */
export function isStateful(bindings: WorkerdBindings | undefined): boolean {
  if (bindings === undefined) return false
  const { classes, consumers, workflows } = bindings
  return classes.length + consumers.length + workflows.length + keptStores(bindings).length > 0
}

/** Whether the version is a Node, Deno or Bun server. */
export function isServer(bindings: WorkerdBindings | undefined): boolean {
  return bindings?.classes.some(({ className }) => className === SERVER_CLASS) === true
}

export function keptStores(bindings: WorkerdBindings | undefined): Store[] {
  return Object.values(bindings?.env ?? {}).filter((one) => one.type === 'd1' || one.type === 'r2')
}

export function sharedStores(bindings: WorkerdBindings | undefined): SharedStore[] {
  return Object.values(bindings?.env ?? {}).filter((one) => one.type === 'shared')
}

/** Names a store in messages. Within one function, this text also identifies it. */
export function storeText(store: Store): string {
  return store.type === 'd1' ? `D1 database ${store.database}` : `R2 bucket ${store.bucket}`
}
