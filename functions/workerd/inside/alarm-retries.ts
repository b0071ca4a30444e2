/**
 * Runs inside workerd, and retries the failed alarms of a function's Durable Objects. workerd's own
 * count starts again whenever a workerd cluster reopens the object, as it does after 10 s of
 * backoff. So here each retry is a new alarm, and its number is stored beside it.
 */
import { fullStackOf } from './causes.ts'

interface AlarmInfo {
  readonly retryCount: number
  readonly isRetry: boolean
  readonly scheduledTime: number
}

interface Keys {
  list(options?: { readonly limit?: number }): Promise<Map<string, unknown>>
  transaction?(work: (keys: Keys) => unknown, ...rest: unknown[]): unknown
}

interface State {
  readonly id: object
  readonly storage: Keys & {
    get(key: string): Promise<Attempt | undefined>
    put(key: string, value: Attempt): Promise<void>
    delete(key: string): Promise<boolean>
    getAlarm(): Promise<number | null>
    setAlarm(atMs: number): Promise<void>
    readonly sql: { exec(query: string, ...values: number[]): Iterable<object> }
  }
}

interface Attempt {
  /** The time of the alarm that runs this attempt. */
  readonly atMs: number
  readonly retryCount: number
  /** The time that the function has asked for. */
  readonly scheduledTime: number
}

type ObjectClass = new (state: State, env: unknown) => { alarm?: unknown }
type Handler = (info: AlarmInfo) => unknown

/** These are Cloudflare's numbers. */
const RETRIES_MAX = 6
const FIRST_DELAY_MS = 2000
const JITTER = 0.25
/**
 * The table that stores the next attempt. It exists only from a failure until the alarm ends. A
 * key-value entry would show in the object's `list`.
 */
const TABLE = '__raft_p2p_alarm_retry'
/** A class without SQL has no tables, so it gets this key, which `hideKey` keeps out of lists. */
const KEY = TABLE

/** Where an object's next attempt is kept. */
type RetryStore = 'table' | 'key'

/**
 * The `atMs` of each attempt that has begun and not ended, by the id of its object. As a module
 * variable, it outlasts a reset of the object.
 */
const begun = new Map<string, number>()

/**
 * Wraps the `alarm` handler of each instance of the class. Wrapping the prototype would miss a
 * handler that is a field, or that comes from a library's proxy.
 */
export function withAlarmRetries(given: ObjectClass, store: RetryStore): ObjectClass {
  if (typeof given !== 'function') return given
  return new Proxy(given, {
    construct(_, [state, env]) {
      if (store !== 'table' && state?.storage) hideKey(state.storage)
      const object = new given(state, env)
      const { alarm } = object
      if (typeof alarm !== 'function') return object
      const retries = new Retries(state, store)
      function value(this: unknown, ...args: unknown[]): unknown {
        // The object may also call its handler itself.
        return args[0]?.constructor?.name === 'AlarmInvocationInfo'
          ? retries.run((alarm as Handler).bind(this), args[0] as AlarmInfo)
          : Reflect.apply(alarm as Handler, this, args)
      }
      Reflect.defineProperty(object, 'alarm', { value, writable: true, configurable: true })
      return object
    },
  })
}

function hideKey(keys: Keys): Keys {
  const list = keys.list.bind(keys)
  keys.list = async (options) => {
    const found = await list(options)
    if (!found.delete(KEY) || options?.limit === undefined) return found
    const longer = await list({ ...options, limit: found.size + 2 })
    return new Map([...longer].filter(([key]) => key !== KEY).slice(0, options.limit))
  }
  const transaction = keys.transaction?.bind(keys)
  if (transaction)
    keys.transaction = (work, ...rest) => transaction((one) => work(hideKey(one)), ...rest)
  return keys
}

class Retries {
  readonly #id: string
  readonly #storage: State['storage']
  readonly #place: RetryStore

  constructor({ id, storage }: State, store: RetryStore) {
    this.#id = `${id}`
    this.#storage = storage
    this.#place = store
  }

  async run(handler: Handler, { scheduledTime: atMs }: AlarmInfo): Promise<void> {
    const stored = this.#place === 'table' ? this.#loadRow() : await this.#storage.get(KEY)
    // After another instance has taken the object over, workerd gives an overdue alarm the time of
    // an earlier one. So the stored attempt also belongs to this alarm if its time is later, but
    // has passed.
    const isStored =
      stored !== undefined && atMs <= stored.atMs && stored.atMs <= Math.max(atMs, Date.now())
    const attempt = isStored ? stored : { atMs, retryCount: 0, scheduledTime: atMs }
    const { retryCount, scheduledTime } = attempt
    try {
      if (begun.get(this.#id) === atMs) throw new Error('the object was reset during its alarm')
      begun.set(this.#id, atMs)
      await handler({ retryCount, scheduledTime, isRetry: retryCount > 0 })
      if (stored !== undefined) this.#store(null)
    } catch (error) {
      const outcome = await this.#failed(attempt)
      console.error(`Uncaught in alarm(), ${outcome}:`, fullStackOf(error))
    }
    begun.delete(this.#id)
  }

  async #failed({ retryCount, scheduledTime }: Attempt): Promise<string> {
    const isReplaced = (await this.#storage.getAlarm()) !== null
    this.#store(null)
    if (isReplaced) return 'which has set its next alarm'
    if (retryCount >= RETRIES_MAX) return `which ends after ${RETRIES_MAX} retries`
    const delayMs = FIRST_DELAY_MS * 2 ** retryCount * (1 + JITTER * Math.random())
    const atMs = Math.round(Date.now() + delayMs)
    this.#store({ atMs, retryCount: retryCount + 1, scheduledTime })
    await this.#storage.setAlarm(atMs)
    return `which runs again in ${Math.round(delayMs / 1000)} s`
  }

  #loadRow(): Attempt | undefined {
    const { sql } = this.#storage
    const tables = [...sql.exec(`SELECT 1 FROM sqlite_master WHERE name = '${TABLE}'`)]
    return tables.length === 0 ? undefined : ([...sql.exec(`SELECT * FROM ${TABLE}`)][0] as Attempt)
  }

  #store(next: Attempt | null): void {
    if (this.#place !== 'table')
      return void (next === null ? this.#storage.delete(KEY) : this.#storage.put(KEY, next))
    const { sql } = this.#storage
    if (next === null) return void sql.exec(`DROP TABLE IF EXISTS ${TABLE}`)
    sql.exec(
      `CREATE TABLE ${TABLE} AS SELECT ? AS atMs, ? AS retryCount, ? AS scheduledTime`,
      ...[next.atMs, next.retryCount, next.scheduledTime],
    )
  }
}
