/**
 * Runs beside a Workflow's code, and finds out which of its steps anybody still waits for. A wait
 * that has lost its race must not take an event, unless the code awaits it again later.
 *
 * `await`, `then` and `return` all read a promise's `constructor`, so a getter there sees each use.
 * `Promise.race` and its relatives are replaced, to see their members, and so are `then`, `catch`
 * and `finally` of each traced promise. A member that comes from an async function hides its step.
 * Such members form a *group*, and the latest uses are assumed to be theirs, as are the steps that
 * the code goes on to from those.
 */
import type { Turn } from './link.ts'

interface Traced {
  readonly owner: Awaited
  uses: Use[]
  isSettled: boolean
}

interface Use {
  readonly of: Traced
  /** The value of `tick` when it was made. */
  readonly tick: number
  /** A new promise gets a use in advance, because `return` reads it only in a later microtask. */
  isReal: boolean
  /** The result of the combinator or the `then` that was given the promise itself. */
  by?: Traced
  group: Group | null
  /** It was made before the list of the race that has claimed it, so it may be of other code. */
  isGuess?: boolean
}

interface Group {
  readonly members: readonly Traced[]
  readonly uses: Use[]
}

interface Wait {
  readonly call: number
  readonly type: unknown
  /** The newest wait of its type when this one was last known to be awaited. */
  newest?: number | undefined
}

type Combinator = (this: unknown, values: Iterable<unknown>) => Promise<unknown>

/** `doubtful`: fewer members of the group are awaited than it has steps. */
const [LOST, PROBABLY_LOST, DOUBTFUL, AWAITED] = [0, 1, 2, 3]

type Levels = Map<Traced | Group, number>

const traced = new WeakMap<object, Traced>()
const { then } = Promise.prototype
/** The run whose code has used a step in the present synchronous stretch, which `tick` counts. */
let active: Awaited | null = null
let tick = 0
let isOwnUse = false
let areCombinatorsReplaced = false

export function unobserved<T>(work: () => T): T {
  const before = isOwnUse
  isOwnUse = true
  try {
    return work()
  } finally {
    isOwnUse = before
  }
}

/** `return` and `new Promise` pass such functions to `then`, and so hide who awaits the result. */
function isResolver(value: unknown): boolean {
  if (typeof value !== 'function' || value.name !== '') return false
  return Function.prototype.toString.call(value).endsWith('{ [native code] }')
}

export function replaceCombinators(): void {
  if (areCombinatorsReplaced) return
  areCombinatorsReplaced = true
  for (const name of ['race', 'any', 'all', 'allSettled']) {
    const original: Combinator = Reflect.get(Promise, name)
    const apply = (_: unknown, self: unknown, [values]: [Iterable<unknown>]): Promise<unknown> => {
      let members: unknown[]
      try {
        members = [...values]
      } catch (error) {
        return Promise.reject(error)
      }
      let owner = active
      for (const member of members) owner ??= traced.get(member as object)?.owner ?? null
      if (owner === null) return original.call(self, members)
      const result = unobserved(() => original.call(self, members))
      owner.combine(result, members)
      return result
    }
    Reflect.set(Promise, name, new Proxy(original, { apply }))
  }
}

export class Awaited {
  readonly #changed: () => void
  /** The unsettled steps, combinators and results of `then`, with the promises that they follow. */
  readonly #pending = new Map<Traced, readonly Traced[]>()
  readonly #waits = new Map<Traced, Wait>()
  readonly #newestWaits = new Map<unknown, number>()
  /** The uses that a group may claim. */
  #uses: Use[] = []
  /** The group in which the code that is running belongs. */
  #group: Group | null = null

  constructor(changed: () => void) {
    this.#changed = changed
  }

  addStep(promise: Promise<unknown>, wait?: Wait): void {
    const step = this.#trace(promise)
    this.#pending.set(step, [])
    this.#addUse(step, false)
    if (wait === undefined) return
    this.#waits.set(step, wait)
    this.#newestWaits.set(wait.type, wait.call)
  }

  combine(promise: Promise<unknown>, values: readonly unknown[]): void {
    const promises = values.filter((value) => value instanceof Promise)
    const hiding = promises.flatMap((one) => (traced.has(one) ? [] : this.#trace(one)))
    const members = promises.flatMap((one) => traced.get(one) ?? [])
    const own = members.filter(({ owner, isSettled }) => owner === this && !isSettled)
    const result = this.#trace(promise)
    for (const member of own) this.#passOn(member, result)
    const group: Group = { members: hiding, uses: [] }
    for (let at = this.#uses.length - 1; at >= 0 && group.uses.length < hiding.length; at--) {
      const use = this.#uses[at] as Use
      if (use.by !== undefined || use.of.isSettled || use.group !== this.#group) continue
      use.group = group
      group.uses.push(use)
      // Members that are made in the list of the race use their steps in the order of that list.
      const first = members[0]?.uses[0]
      if (first?.by === result && !hiding.includes(first.of) && this.#uses.includes(first, at))
        use.isGuess = true
    }
    this.#pending.set(result, own)
    this.#addUse(result, false)
  }

  /** Call it when no microtask of the code is left. */
  endTurn(): Omit<Turn, 'seen'> {
    this.#group = null
    for (const { of, isReal } of this.#uses)
      if (!isReal) of.uses = of.uses.filter((use) => use.isReal)
    this.#uses = this.#uses.filter(({ of, by, isReal }) => isReal && !by && !of.isSettled)
    const levels: Levels = new Map()
    const [lost, probablyLost]: [number[], number[]] = [[], []]
    for (const [step, wait] of this.#waits) {
      const [level, newest] = [levelOf(step, levels), this.#newestWaits.get(wait.type)]
      if (level === AWAITED || wait.newest === undefined) wait.newest = newest
      // In a loop, the wait of the next round replaces one about which there is any doubt.
      if (level === LOST || wait.newest !== newest) lost.push(wait.call)
      else if (level === PROBABLY_LOST && !restsOnGuess(step)) probablyLost.push(wait.call)
    }
    // `run` itself waits for one thing, and so does each open member of a combinator. If the steps
    // and combinators are too few for that, something else is awaited.
    const open = new Set<Traced>()
    let explained = 0
    for (const [one, members] of this.#pending) {
      if (levelOf(one, levels) < DOUBTFUL) continue
      explained += one.uses.filter((use) => levelOfUse(use, levels) >= DOUBTFUL).length
      for (const member of members) if (!member.isSettled) open.add(member)
    }
    return { lost, probablyLost, isBusy: explained < open.size + 1 }
  }

  #trace(promise: Promise<unknown>): Traced {
    const one: Traced = { owner: this, uses: [], isSettled: false }
    traced.set(promise, one)
    const settled = (): void => {
      one.isSettled = true
      this.#pending.delete(one)
      this.#waits.delete(one)
      this.#group = one.uses.findLast(({ by }) => by === undefined)?.group ?? null
      this.#changed()
    }
    then.call(promise, settled, settled)
    const { constructor: type } = promise
    const get = (): unknown => {
      if (!isOwnUse && !one.isSettled) this.#noteUse(one)
      return type
    }
    Reflect.defineProperty(promise, 'constructor', { get, configurable: true })
    for (const name of ['then', 'catch', 'finally']) {
      const call = (args: unknown[]): Promise<unknown> =>
        Reflect.apply(Reflect.get(Promise.prototype, name), promise, args)
      const value = (...args: unknown[]): Promise<unknown> =>
        isOwnUse || one.isSettled || isResolver(args[0]) ? call(args) : this.#chain(one, call, args)
      Reflect.defineProperty(promise, name, { value, configurable: true, writable: true })
    }
    return one
  }

  /** The steps that a callback uses form a group, whose only member is the result of `call`. */
  #chain(
    source: Traced,
    call: (args: unknown[]) => Promise<unknown>,
    args: unknown[],
  ): Promise<unknown> {
    const inGroup = (callback: unknown): unknown => {
      if (typeof callback !== 'function') return callback
      return (...values: unknown[]): unknown => {
        const before = this.#group
        // From here on, only what the callback waits for can explain the result.
        this.#pending.delete(result)
        this.#group = { members: [result], uses: [] }
        try {
          return callback(...values)
        } finally {
          this.#group = before
        }
      }
    }
    const promise = unobserved(() => call(args.map(inGroup)))
    const result = this.#trace(promise)
    this.#passOn(source, result)
    this.#pending.set(result, [source])
    this.#addUse(result, false)
    this.#changed()
    return promise
  }

  #passOn(one: Traced, by: Traced): void {
    const unused = one.uses.find(({ isReal }) => !isReal)
    Object.assign(unused ?? this.#addUse(one, true), { isReal: true, by })
  }

  #noteUse(one: Traced): void {
    // One use may read the property twice, as `await Promise.resolve(promise)` does.
    const known = one.uses.findLast((use) => !use.isReal || (use.tick === tick && !use.by))
    if (known === undefined) this.#addUse(one, true)
    else known.isReal = true
    this.#changed()
  }

  #addUse(of: Traced, isReal: boolean): Use {
    if (active === null)
      queueMicrotask(() => {
        active = null
        tick++
      })
    active = this
    const use = { of, tick, isReal, group: this.#group }
    for (const uses of [of.uses, this.#uses, this.#group?.uses]) uses?.push(use)
    return use
  }
}

function restsOnGuess({ uses, isSettled }: Traced): boolean {
  return !isSettled && uses.some(({ by, isGuess }) => (by ? restsOnGuess(by) : isGuess))
}

/** A promise that nobody has used yet may be awaited later, so it counts as awaited. */
function levelOf(one: Traced, known: Levels): number {
  if (one.isSettled) return LOST
  if (!known.has(one)) {
    // A wrong assumption can make a cycle.
    known.set(one, LOST)
    const best = one.uses.reduce((most, use) => Math.max(most, levelOfUse(use, known)), LOST)
    known.set(one, one.uses.length === 0 ? AWAITED : best)
  }
  return known.get(one) as number
}

function levelOfUse({ by, group }: Use, known: Levels): number {
  if (by !== undefined) return levelOf(by, known)
  if (group === null) return AWAITED
  if (!known.has(group)) known.set(group, levelOfGroup(group, known))
  return known.get(group) as number
}

function levelOfGroup(group: Group, known: Levels): number {
  const levels = group.members.flatMap((one) => (one.isSettled ? [] : levelOf(one, known)))
  const awaited = levels.filter((level) => level >= DOUBTFUL).length
  if (awaited === levels.length) return Math.min(AWAITED, ...levels)
  const uses = group.uses.filter(
    (use) => use.group === group && use.isReal && !use.by && !use.of.isSettled,
  )
  if (uses.length > (awaited || levels.length)) return DOUBTFUL
  return Math.max(PROBABLY_LOST, ...levels)
}
