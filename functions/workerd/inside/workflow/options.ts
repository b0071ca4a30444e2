/** The durations and the configuration that a Workflow gives its steps. */

export type Duration = number | string
export type Callback = ((argument: unknown) => unknown) & { dup?(): Callback }

export interface StepConfig {
  readonly retries: {
    readonly limit: number
    readonly delay: Duration | Callback
    readonly backoff: string | undefined
  }
  readonly timeout: Duration
  readonly sensitive?: 'output'
}

const DAY_MS = 86_400_000
const UNITS_MS = new Map(
  Object.entries({
    millisecond: 1,
    second: 1000,
    minute: 60_000,
    hour: 3_600_000,
    day: DAY_MS,
    week: 7 * DAY_MS,
    month: 30 * DAY_MS,
    year: 365 * DAY_MS,
  }),
)

/** Returns NaN for anything but milliseconds, or a text such as `3 days`. */
export function exactMsOrNaN(duration: unknown): number {
  if (typeof duration === 'number') return duration
  const form = /^\s*([-+]?[\d.]+(?:e[-+]?\d+)?)\s*([a-z]+?)s?\s*$/
  const [, amount, unit = ''] = form.exec(`${duration}`) ?? []
  return Number(amount) * (UNITS_MS.get(unit) ?? Number.NaN)
}

/** In a step, Cloudflare takes any other number for milliseconds, even in `5 mins`. */
export function msOrNaN(duration: unknown): number {
  const ms = exactMsOrNaN(duration)
  if (!Number.isNaN(ms) || duration === null) return ms
  return Number(typeof duration === 'string' ? duration.replace(/(?<=\S) +\w+$/, '') : duration)
}

export function msOf(duration: unknown, parse = msOrNaN): number {
  const ms = parse(duration)
  if (Number.isNaN(ms)) throw new TypeError(`Invalid duration "${duration}"`)
  return ms
}

export function withDefaults(given: Partial<StepConfig> | undefined): StepConfig {
  const retries = { limit: 5, delay: 10_000, backoff: 'exponential', ...given?.retries }
  return { ...given, retries, timeout: given?.timeout ?? '10 minutes' }
}

export function hasValidForm(config: unknown): boolean {
  if (config === undefined || config === null) return true
  if (typeof config !== 'object') return false
  const { retries = { limit: 0, delay: 0 }, timeout = 1, sensitive, ...others } = Object(config)
  const { limit, delay, backoff = 'constant', ...more } = Object(retries)
  return (
    Object.keys({ ...others, ...more }).length === 0 &&
    [undefined, 'output'].includes(sensitive) &&
    Boolean(timeout) &&
    isDuration(timeout) &&
    typeof limit === 'number' &&
    limit >= 0 &&
    (typeof delay === 'function' || isDuration(delay)) &&
    ['constant', 'linear', 'exponential'].includes(backoff)
  )
}

function isDuration(given: unknown): boolean {
  return ['number', 'string'].includes(typeof given) && msOrNaN(given) >= 0
}

/** A function that computes the delay cannot be stored, so `standIn` replaces it. */
export function shownConfig(config: StepConfig, standIn?: string): object {
  const { delay, ...retries } = config.retries
  if (typeof delay !== 'function') return config
  return { ...config, retries: standIn === undefined ? retries : { ...retries, delay: standIn } }
}

/** Releases the result of an RPC call, or a stub. */
export function dispose(value: unknown): void {
  ;(value as Partial<Disposable> | null | undefined)?.[Symbol.dispose]?.()
}
