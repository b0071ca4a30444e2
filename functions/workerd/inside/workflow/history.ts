/**
 * What one Workflow stores in its Durable Object. The keys and fields are those of workerd's
 * bundled engine, which has written the stored histories of 0.4.0 and 0.5.0:
 *
 *     meta                  the Workflow, with its status
 *     s:TYPE:COUNT:NAME     a step: the COUNT-th of that type and name
 *     e:NUMBER              an event that no wait has taken
 *     l:NUMBER              the log that subscribers read
 *     ord, events, logs     the last numbers given to steps, events and the log
 *     u:KEY, rest           only of this engine: the rollback of a step, and a `Rest`
 *
 * workerd commits the writes between two awaits together, the alarm included.
 */
import type { StoredError } from './errors.ts'

export interface Storage {
  getAlarm(): Promise<number | null>
  setAlarm(atMs: number): Promise<void>
  deleteAlarm(): Promise<void>
  deleteAll(): Promise<void>
  sync(): Promise<void>
  readonly kv: {
    get<T>(key: string): T | undefined
    put(key: string, value: unknown): void
    delete(key: string): void
    list<T>(options: {
      prefix?: string
      start?: string
      end?: string
      limit?: number
    }): Iterable<[string, T]>
  }
  readonly sql: { exec(query: string, ...values: unknown[]): { toArray(): unknown[] } }
}

/** Each status, with the entry of the log that announces it. */
const ANNOUNCEMENTS = {
  queued: 'workflow_queued',
  running: 'workflow_running',
  waiting: 'workflow_waiting',
  waitingForPause: 'workflow_waiting_for_pause',
  paused: 'workflow_paused',
  rollingBack: 'rollback_started',
  complete: 'workflow_completed',
  errored: 'workflow_errored',
  terminated: 'workflow_terminated',
} as const

/** The entries of the log that end a step, with the type of that step. */
const ENDS: Readonly<Record<string, StepType>> = {
  step_completed: 'do',
  step_errored: 'do',
  sleep_completed: 'sleep',
  wait_completed: 'waitForEvent',
  wait_timed_out: 'waitForEvent',
}

export type Status = keyof typeof ANNOUNCEMENTS
export type StepType = 'do' | 'sleep' | 'waitForEvent'

export interface Meta {
  readonly id: string
  readonly params: unknown
  readonly created: number
  readonly status: Status
  /** The bundled engine uses this id to tell the runs of a Workflow apart. */
  readonly generation: string
  readonly retention: { readonly success: number; readonly error: number }
  readonly started?: boolean | undefined
  readonly pausedAt?: number
  /** The status after the rollback. */
  readonly after?: 'errored' | 'terminated'
  readonly output?: unknown
  readonly error?: StoredError | undefined
  /** What `run` has thrown, for the rollback handlers. */
  readonly thrown?: StoredError
  /** Only a finished Workflow has it. */
  readonly expires?: number
  /** An expiry list (expiry.ts) has the Workflow, so it needs no alarm of its own. */
  readonly isListed?: boolean
  /** The field in which the bundled engine stores its equivalent of a `Rest`. */
  readonly dormant?: undefined
}

export interface StoredStream {
  readonly attempt: number
  readonly chunks: number
  readonly bytes: number
  readonly preview: string
}

export interface StepRecord {
  /** The position among the steps, by their beginning. */
  readonly ord: number
  readonly type: StepType
  readonly name: string
  readonly count: number
  /** The position among the steps, by their end. The bundled engine does not store it. */
  order?: number
  /** The position of the outcome to which the code was reacting when it first called the step. */
  readonly after?: number
  /** Another step's callback has called it, so a replay does not wait for it. */
  readonly isNested?: boolean
  endedMs?: number
  done?: boolean
  value?: unknown
  stream?: StoredStream | undefined
  error?: StoredError
  deadline?: number
  /** The attempts that have begun. Without `retryAt`, the last one has not ended. */
  attempts?: number
  retryAt?: number | undefined
  /** How often the process has died during an attempt. */
  crashes?: number
  hasRollback?: boolean
}

export interface SentEvent {
  readonly type: string
  readonly payload: unknown
  readonly timestamp: Date
}

export interface LogEntry {
  readonly type: string
  readonly eventId: number
  readonly stepName?: string
  /** The key of the step whose stream is the output. */
  readonly stream?: string
}

/**
 * Says that the Workflow's code need not run before `untilMs`, unless an event of one of the types
 * arrives.
 */
export interface Rest {
  readonly untilMs: number
  readonly types: readonly string[]
}

export function hasEnded({ done, error }: StepRecord): boolean {
  return done === true || error !== undefined
}

export function stepNameOf({ name, count }: StepRecord): string {
  return `${name}-${count}`
}

export class History {
  readonly storage: Storage
  readonly now: () => number
  readonly #id: string
  readonly #kv: Storage['kv']
  #meta: Meta | undefined
  #followers: (() => void)[] = []

  constructor(id: string, storage: Storage, now: () => number) {
    this.storage = storage
    this.now = now
    this.#id = id
    this.#kv = storage.kv
    this.#meta = storage.kv.get('meta')
  }

  get meta(): Meta | undefined {
    return this.#meta
  }

  replaceMeta(meta: Meta): void {
    this.#kv.put('meta', meta)
    this.#meta = meta
  }

  update(fields: Partial<Meta>): void {
    this.replaceMeta({ ...(this.#meta as Meta), ...fields })
  }

  setStatus(status: Status, fields: Partial<Meta> = {}): void {
    this.update({ ...fields, status })
    const { output, error } = fields
    const shown = status === 'complete' ? { output } : status === 'errored' ? { error } : {}
    this.log(ANNOUNCEMENTS[status], shown)
  }

  log(type: string, fields: object = {}): void {
    const eventId = this.#next('logs')
    const entry = { type, instanceId: this.#id, eventId, timestamp: this.now(), ...fields }
    this.#kv.put(`l:${padded(eventId)}`, entry)
    this.notify()
  }

  entries(): Iterable<[string, LogEntry]> {
    return this.#kv.list({ prefix: 'l:' })
  }

  entryAfter(eventId: number): LogEntry | undefined {
    const start = `l:${padded(eventId + 1)}`
    return [...this.#kv.list<LogEntry>({ prefix: 'l:', start, limit: 1 })][0]?.[1]
  }

  /** Resolves at the next entry of the log, or the next `notify`. */
  changed(): Promise<void> {
    return new Promise((resolve) => this.#followers.push(resolve))
  }

  notify(): void {
    for (const resolve of this.#followers.splice(0)) resolve()
  }

  step(key: string): StepRecord | undefined {
    return this.#kv.get(key)
  }

  newStep(type: StepType, name: string, count: number): StepRecord {
    return { ord: this.#next('ord'), type, name, count }
  }

  putStep(key: string, record: StepRecord): void {
    this.#kv.put(key, record)
  }

  /**
   * Returns the steps in the order of their beginning, without their values, which may be large.
   */
  steps(): [string, StepRecord][] {
    return Array.from(
      this.#kv.list<StepRecord>({ prefix: 's:' }),
      ([key, { value: _, ...record }]): [string, StepRecord] => [key, record],
    ).sort(([, a], [, b]) => a.ord - b.ord)
  }

  /**
   * Returns positions for the outcomes that the bundled engine has stored, by the keys of their
   * steps. They follow the log, and are fractions that lie between the stored positions.
   */
  missingOrders(steps: readonly [string, StepRecord][]): Map<string, number> {
    const orders = new Map<string, number>()
    const ended = steps.filter(([, record]) => hasEnded(record))
    if (ended.every(([, { order }]) => order !== undefined)) return orders
    const ends = new Map<string, number>()
    for (const [, { type, stepName, eventId }] of this.entries())
      if (type in ENDS) ends.set(`${ENDS[type]}:${stepName}`, eventId)
    const endOf = (record: StepRecord): number =>
      ends.get(`${record.type}:${stepNameOf(record)}`) ?? 0
    let last = 0
    for (const [key, record] of ended.sort(([, a], [, b]) => endOf(a) - endOf(b))) {
      if (record.order === undefined) {
        last += 1 / (ended.length + 1)
        orders.set(key, last)
      } else if (endOf(record) > 0) last = record.order
    }
    return orders
  }

  addEvent(type: string, payload: unknown): void {
    const event: SentEvent = { type, payload, timestamp: new Date(this.now()) }
    this.#kv.put(`e:${padded(this.#next('events'))}`, event)
  }

  oldestEvent(types: readonly string[]): [string, SentEvent] | undefined {
    if (types.length === 0) return undefined
    for (const entry of this.#kv.list<SentEvent>({ prefix: 'e:' }))
      if (types.includes(entry[1].type)) return entry
    return undefined
  }

  /**
   * Stores a `Rest`. Any later entry of the log invalidates it, also one that the bundled engine
   * writes.
   */
  rest(rest: Rest): void {
    this.#kv.put('rest', { ...rest, logs: this.#kv.get('logs') })
  }

  /** Returns the time until which the code need not run, or 0 if no stored `Rest` applies. */
  restsUntilMs(): number {
    const rest = this.#kv.get<Rest & { readonly logs: number }>('rest')
    if (rest === undefined || rest.logs !== this.#kv.get('logs')) return 0
    return this.oldestEvent(rest.types) === undefined ? rest.untilMs : 0
  }

  delete(key: string): void {
    this.#kv.delete(key)
  }

  deleteUnder(prefix: string): void {
    for (const key of Array.from(this.#kv.list({ prefix }), ([key]) => key)) this.#kv.delete(key)
  }

  deleteAll(): void {
    void this.storage.deleteAll()
    void this.storage.deleteAlarm()
    this.#meta = undefined
    this.notify()
  }

  #next(counter: string): number {
    const number = (this.#kv.get<number>(counter) ?? 0) + 1
    this.#kv.put(counter, number)
    return number
  }
}

function padded(number: number): string {
  return `${number}`.padStart(12, '0')
}
