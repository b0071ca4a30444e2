/**
 * What a version that runs on workerd takes from its wrangler file, beside the vars, KV namespaces
 * and assets that both engines have.
 */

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

export type WorkerdBinding =
  | { readonly type: 'durable-object'; readonly className: string }
  | { readonly type: 'd1'; readonly database: string }
  | { readonly type: 'r2'; readonly bucket: string }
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
  const { env, classes, consumers, workflows } = bindings
  return (
    classes.length + consumers.length + workflows.length > 0 ||
    Object.values(env).some(({ type }) => type === 'd1' || type === 'r2')
  )
}
