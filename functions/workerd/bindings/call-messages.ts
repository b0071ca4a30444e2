/**
 * How `env.kv` inside workerd calls the client in the host. A connection of workerd cannot outlive
 * its request, so each call is one HTTP request. Its answer is a stream of messages, one per line.
 * Both sides use this file.
 */

/** The methods of the client that a function has, each with the position of its options. */
export const OPTIONS_AT = {
  get: 1,
  getBytes: 1,
  getItem: 1,
  ttl: 1,
  list: 1,
  listBytes: 1,
  watch: 1,
  status: 0,
  put: 2,
  putMany: 1,
  append: 2,
  increment: 2,
  delete: 1,
  deleteRange: 1,
  cas: 3,
  txn: 1,
  grantLease: 1,
  keepLease: 1,
  revokeLease: 1,
  leases: 0,
  lock: 2,
  semaphore: 3,
  once: 2,
  elect: 2,
  elected: 1,
  queues: 0,
} as const

export type Method = keyof typeof OPTIONS_AT

export type ToHost = { readonly id: string } & (
  | {
      readonly type: 'call' | 'iterate'
      readonly method: Method
      readonly args: unknown[]
      /** The ids of earlier watches that may still be on their way. The call runs after them. */
      readonly after?: readonly string[]
    }
  /** The caller's signal has aborted. */
  | { readonly type: 'abort' }
  /** The work under a lock has returned, or thrown. */
  | { readonly type: 'returned' | 'threw'; readonly value: unknown }
)

/**
 * A message of the host. `work` says that a lock is granted, and `lost` that it was lost. `rethrow`
 * ends a call with the error that the function's own work has thrown.
 */
export interface FromHost {
  readonly type: 'begun' | 'item' | 'work' | 'lost' | 'result' | 'error' | 'rethrow'
  readonly value?: unknown
}

/** workerd has these methods and no `Buffer`. On Node before 25 it is the reverse. */
const {
  fromBase64,
  prototype: { toBase64 },
} = Uint8Array as {
  fromBase64?: (text: string) => Uint8Array
  prototype: { toBase64?: () => string }
}

/** Encodes what JSON does, and also bytes, errors, undefined and infinite numbers. */
export function lineOf(message: ToHost | FromHost): string {
  return `${JSON.stringify(tagged(message))}\n`
}

export function messageIn(line: string): unknown {
  return untagged(JSON.parse(line))
}

/**
 * Every array in the result is a tag and its content, so no value of the caller can be taken for a
 * tag.
 */
function tagged(value: unknown): unknown {
  if (value === undefined || typeof value === 'function') return ['undefined']
  if (typeof value === 'number' && !Number.isFinite(value)) return ['number', `${value}`]
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return ['array', Array.from(value, tagged)]
  if (value instanceof Error)
    return ['error', tagged({ ...value, name: value.name, message: value.message })]
  if (!(value instanceof Uint8Array)) return mapFields(value, tagged)
  return ['bytes', toBase64?.call(value) ?? Buffer.from(value).toString('base64')]
}

function untagged(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (!Array.isArray(value)) return mapFields(value, untagged)
  const [tag, content] = value
  if (tag === 'number') return Number(content)
  if (tag === 'array') return content.map(untagged)
  if (tag === 'error')
    return Object.assign(
      content.name === 'TypeError' ? new TypeError() : new Error(),
      untagged(content),
    )
  if (tag !== 'bytes') return undefined
  return fromBase64?.(content) ?? new Uint8Array(Buffer.from(content, 'base64'))
}

function mapFields(value: object, convert: (field: unknown) => unknown): object {
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, convert(field)]))
}
