/**
 * Runs beside a Workflow's code, and finds out which of its waits have lost a race.
 *
 * V8 knows who awaits a promise, and lists those functions in an async stack trace. So each *use*
 * of a step's promise goes through an async function that can be woken to take such a trace.
 * `Promise.race` and its relatives are replaced: they await each *member* in a function with a
 * name of its own, and their result is traced like a step. Example:
 *
 *     const ask = async () => (await step.waitForEvent(...)).payload
 *     await Promise.race([ask(), step.sleep(...)])
 *
 * The trace of the wait shows `ask` and then the first member, and that of the race shows the
 * member that stands for `run` itself. After the sleep, the wait leads only to a race that is over.
 *
 * A trace ends at any other promise that has several reactions or none. Nothing is assumed beyond
 * that point, so such a wait counts as awaited, as every wait does on Cloudflare.
 *
 * That happens for a listener in the background, for the result of an async function that is used
 * twice, and for a callback that resolves a `new Promise`. A wait has lost only if all its traces
 * end at combinators that have settled.
 */
import type { Turn } from './link.ts'

/** An open step, or the result of an open combinator. */
interface Source {
  readonly promise: Promise<unknown>
  /** Only a wait for an event has the number of its call. */
  readonly call: number | undefined
  readonly members: readonly Member[]
  readonly uses: Use[]
}

/** One `await` or `then` of a source. */
interface Use {
  /** The first member in its last trace. */
  leadsTo?: Member | undefined
  wake?: (value?: unknown) => void
}

interface Member {
  readonly value: unknown
  /** It settles like the value. All combinators share it, so that the value has one reaction. */
  readonly promise: Promise<unknown>
  readonly combinators: Set<Source>
}

type Levels = Map<Source, number>
type Combine = (members: unknown[]) => Promise<unknown>

/**
 * The levels of a source, by how much the code still depends on it. A `SIDELINED` wait has lost its
 * race, but code between it and the race could still react to its event.
 */
const LOST = 0
const SIDELINED = 1
const UNKNOWN = 2
const AWAITED_BY_RUN = 3

const MEMBER = 'raft-p2p member '
const FRAMES_MAX = 100

class StepPromise {}

/** `awaitedOf` returns null for a call that has nothing to do with a Workflow's steps. */
export function replaceCombinators(awaitedOf: (isRace: boolean) => Awaited | null): void {
  for (const name of ['race', 'any', 'all', 'allSettled']) {
    const apply = (original: Combine, self: unknown, [values]: [unknown[]]): Promise<unknown> => {
      const awaited = self === Promise ? awaitedOf(name === 'race' || name === 'any') : null
      if (awaited === null) return original.call(self, values)
      try {
        return awaited.combine([...values], (members) => original.call(self, members))
      } catch (error) {
        return Promise.reject(error)
      }
    }
    Reflect.set(Promise, name, new Proxy(Reflect.get(Promise, name), { apply }))
  }
}

export class Awaited {
  readonly #changed: () => void
  readonly #sources = new Set<Source>()
  /** The open members, by their values and by the names of their functions. */
  readonly #members = new Map<unknown, Member>()
  readonly #named = new Map<string, Member>()
  #names = 0
  #run: Member | undefined

  constructor(changed: () => void) {
    this.#changed = changed
  }

  get hasWaits(): boolean {
    return [...this.#sources].some(({ call }) => call !== undefined)
  }

  /** Takes what `run` has returned. Use the result in its place. */
  addRun(result: unknown): Promise<unknown> {
    this.#run = this.#memberOf(result)
    return this.#run.promise
  }

  addStep(promise: Promise<unknown>, callOfWait: number | undefined): void {
    this.#addSource({ promise, call: callOfWait, members: [], uses: [] })
  }

  combine(values: readonly unknown[], combine: Combine): Promise<unknown> {
    const members = values.map((value) => this.#memberOf(value))
    const promise = combine(members.map((member) => member.promise))
    this.#addSource({ promise, call: undefined, members, uses: [] })
    return promise
  }

  /** Takes new traces. Call it when no microtask of the code is left. */
  async look(): Promise<Omit<Turn, 'seen'>> {
    const sources = [...this.#sources]
    const earlier: Levels = new Map()
    for (const source of sources)
      for (const use of source.uses)
        if (this.#levelOfUse(use, source, earlier) !== AWAITED_BY_RUN) use.wake?.()
    // The uses take their traces in the microtasks before this one.
    await null
    const levels: Levels = new Map()
    const waitsAt = (level: number): number[] =>
      sources.flatMap((one) => (this.#levelOf(one, levels) === level ? (one.call ?? []) : []))
    const live = sources.filter((one) => this.#levelOf(one, levels) >= UNKNOWN)
    return { lost: waitsAt(LOST), sidelined: waitsAt(SIDELINED), isBusy: this.#isBusy(live) }
  }

  /**
   * Whether the code also awaits something that is not a step, such as a timer. `run` awaits one
   * thing, and so does each open member of a combinator. If the uses of steps are too few to
   * explain all of these, one of them awaits something else.
   */
  #isBusy(sources: readonly Source[]): boolean {
    const open = new Set([this.#run, ...sources.flatMap(({ members }) => members)])
    let untraced = 0
    for (const { leadsTo } of sources.flatMap(({ uses }) => uses))
      if (leadsTo === undefined) untraced++
      else open.delete(leadsTo)
    return [...open].filter((member) => this.#isOpen(member)).length > untraced
  }

  #isOpen(member: Member | undefined): member is Member {
    return member !== undefined && this.#members.get(member.value) === member
  }

  /** A source that has no use yet may get one later. */
  #levelOf(source: Source, known: Levels): number {
    if (!known.has(source)) {
      let level = source.uses.length === 0 ? UNKNOWN : LOST
      // Code that awaits its own result makes a cycle.
      known.set(source, level)
      for (const use of source.uses) level = Math.max(level, this.#levelOfUse(use, source, known))
      known.set(source, level)
    }
    return known.get(source) as number
  }

  #levelOfUse({ leadsTo }: Use, { promise }: Source, known: Levels): number {
    if (!this.#isOpen(leadsTo)) return UNKNOWN
    if (leadsTo === this.#run) return AWAITED_BY_RUN
    let level = leadsTo.value === promise ? LOST : SIDELINED
    for (const one of leadsTo.combinators) level = Math.max(level, this.#levelOf(one, known))
    return level
  }

  #addSource(source: Source): void {
    const { promise, members, uses } = source
    const settled = (): void => {
      this.#sources.delete(source)
      for (const { combinators } of members) combinators.delete(source)
      for (const key of ['then', 'constructor']) Reflect.deleteProperty(promise, key)
      for (const { wake } of uses) wake?.()
      this.#changed()
    }
    promise.then(settled, settled)
    this.#sources.add(source)
    for (const { combinators } of members) combinators.add(source)
    const then = (...callbacks: []): Promise<unknown> => this.#use(source).then(...callbacks)
    Object.defineProperties(promise, {
      // biome-ignore lint/suspicious/noThenProperty: it is a promise already
      then: { value: then, configurable: true, writable: true },
      // `await` calls `then` only if the promise has another constructor.
      constructor: { value: StepPromise, configurable: true, writable: true },
    })
    this.#changed()
  }

  async #use(source: Source): Promise<unknown> {
    const use: Use = {}
    source.uses.push(use)
    this.#changed()
    while (this.#sources.has(source)) {
      await new Promise((resolve) => {
        use.wake = resolve
      })
      if (this.#sources.has(source)) use.leadsTo = this.#named.get(nameOfAwaitingMember())
    }
    return await source.promise
  }

  #memberOf(value: unknown): Member {
    const known = this.#members.get(value)
    if (known !== undefined) return known
    const name = `${MEMBER}${++this.#names}`
    const follow = async (): Promise<unknown> => {
      try {
        return await value
      } finally {
        this.#members.delete(value)
        this.#named.delete(name)
        this.#changed()
      }
    }
    const promise = Object.defineProperty(follow, 'name', { value: name })()
    const member: Member = { value, promise, combinators: new Set() }
    this.#members.set(value, member)
    this.#named.set(name, member)
    if (value instanceof Promise) this.#watch(value)
    return member
  }

  /**
   * Triggers a report when the code awaits a member again. That may happen after a timer, when
   * nothing else would trigger one. `await`, `then` and `return` all read a promise's
   * `constructor`, so a getter there notices it.
   */
  #watch(promise: Promise<unknown>): void {
    if (Object.hasOwn(promise, 'constructor')) return
    const { constructor: type } = promise
    const get = (): unknown => {
      if (this.#members.has(promise)) this.#changed()
      return type
    }
    Reflect.defineProperty(promise, 'constructor', { get, configurable: true })
  }
}

/** The app may have its own settings for stack traces, so they are put back at once. */
function nameOfAwaitingMember(): string {
  const { stackTraceLimit, prepareStackTrace } = Error
  Error.stackTraceLimit = FRAMES_MAX
  Error.prepareStackTrace = (_, frames) =>
    frames.map((frame) => frame.getFunctionName()).find((name) => name?.startsWith(MEMBER))
  const name = `${new Error().stack}`
  Object.assign(Error, { stackTraceLimit, prepareStackTrace })
  return name
}
