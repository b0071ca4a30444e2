/**
 * Generates Workflows from steps, sleeps, waits, races, loops and rollbacks. Each is the text of a
 * function, so it runs in a test's process and in workerd alike. Whoever wins its races, it has one
 * right end, and it throws if a replay takes another path or an event is lost or repeated.
 */
import { seeded } from './founding/founding-world.ts'

export interface Program {
  /** It is `async (step, world) => ...`. `world` has `did(text)` and `pause(ms)`. */
  readonly source: string
  /** Each has `n`, its position among those of its type. Send it after `did(after)`. */
  readonly events: readonly { readonly type: string; readonly n: number; readonly after: string }[]
  /** The `did` that comes last. */
  readonly last: string
  readonly end: { readonly status: string; readonly output: unknown; readonly error?: unknown }
  /** The steps that are rolled back, in that order. */
  readonly undone: readonly string[]
}

export interface Times {
  readonly shortMs: number
  /** Over a minute makes a run leave memory. */
  readonly longMs: number
  /** How long work outside steps takes. */
  readonly lateMs: number
}

/** A sender repeats an event whose call has failed, with a new `id` and the same `n`. */
const PRELUDE = `
  const once = { retries: { limit: 0, delay: 1 } }
  const [trace, ids] = [[], new Set()]
  const work = (name, options) => step.do(name, once, async () => (await world.did(name), name), options)
  const undoable = (name) => work(name, { rollback: ({ output }) => world.did('undo ' + output), rollbackConfig: once })
  const wait = (type) => step.waitForEvent(type, { type, timeout: '1 year' })
  const waiting = async (type) => (await wait(type)).payload
  const returning = async (type) => wait(type)
  const sleep = (name, ms) => step.sleep(name, ms)
  const sleeping = async (name, ms) => { await sleep(name, ms) }
  const check = (isRight, text) => { if (!isRight) throw new Error(text) }
  const keep = async (name, winner) =>
    check((await step.do(name, once, async () => winner)) === winner, name + ' has another winner')
  const isNext = (event, n) => {
    const got = event?.payload ?? event
    if (got === undefined) return false
    check(!ids.has(got.id) && got.n <= n, 'event ' + got.id + ' came in place of number ' + n)
    ids.add(got.id)
    return got.n === n
  }
  const until = async (name, n, round) => {
    for (;;) {
      const event = await round()
      await keep(name + ' kept', (event?.payload ?? event)?.id)
      if (isNext(event, n)) return
    }
  }`

export function programOf(seed: number, { shortMs, longMs, lateMs }: Times): Program {
  const draw = seeded(seed)
  const pick = <T>(...all: T[]): T => all[draw(all.length)] as T
  const events: Program['events'][number][] = []
  const trace: unknown[] = []
  const undone: string[] = ['first']
  let names = 0

  const statement = (type: string, depth: number): string => {
    const name = `s${++names}`
    const ms = pick(shortMs, shortMs, longMs)
    const nextEvent = (after = name): number => {
      const n = events.filter((one) => one.type === type).length
      events.push({ type, n, after })
      return n
    }
    const rounds = (round: string, before = ''): string =>
      `await work('${name}'); { ${before}; await until('${name}', ${nextEvent()}, ${round}) }`
    const wait = `'${type}'`
    const sleep = `'${name}', ${ms}`
    const race = (...members: string[]): string =>
      `Promise.${pick('race', 'race', 'any')}([${pick(members, members.toReversed())}])`
    const anyWait = pick(
      ...[`wait(${wait})`, `waiting(${wait})`, `returning(${wait})`],
      ...[`wait(${wait}).then((event) => event.payload)`, `wait(${wait}).payload`],
    )
    const anySleep = pick(`sleep(${sleep})`, `sleeping(${sleep})`, `sleep(${sleep}).then(() => {})`)
    const kinds = [
      () => `await sleep(${sleep})`,
      () =>
        `await step.sleepUntil('${name}', await step.do('${name}', async () => world.now() + ${ms}))`,
      () => `check(3 === await step.do('${name}', { retries: { limit: 2, delay: ${ms}, backoff: 'constant' } },
        async ({ attempt }) => (check(attempt === 3, 'early'), attempt)), '${name} took other attempts')`,
      () => `check(await step.do('${name}', once, async () => { throw new RangeError('no') })
        .catch((error) => error instanceof RangeError), '${name} has another error')`,
      () => `check(await step.waitForEvent('${name}', { type: 'never', timeout: ${ms} })
        .catch((error) => error.name === 'WorkflowTimeoutError'), '${name} has no timeout')`,
      () => rounds(`() => ${anyWait}`),
      () => rounds(`() => ${race(anyWait, anySleep)}`),
      () => rounds(`() => ${race(anyWait, anySleep)}`),
      () => rounds(`() => ${race(`work('${name} a').then(() => ${anyWait})`, anySleep)}`),
      () => rounds(`() => ${race(race(anyWait, `wait('never')`), anySleep)}`),
      // The same wait takes part in each round.
      () =>
        rounds(
          `async () => { const event = await ${race(`same ??= ${anyWait}`, anySleep)}; if (event) same = null; return event }`,
          'let same',
        ),
      () =>
        rounds(`() => ${race('cancel', anyWait, anySleep)}`, `const cancel = waiting('${name}')`),
      // The loser is awaited afterwards.
      () =>
        rounds(
          `async () => { const late = ${anyWait}; await ${race('late', anySleep)}; await work('${name} b'); return late }`,
        ),
      () =>
        `await keep('${name}', await ${race(
          `work('${name} a').then(() => work('${name} b'))`,
          `sleep('${name}', ${pick(0, 1, 5, shortMs)}).then(() => 'slept')`,
          `step.do('${name} c', () => world.pause(${pick(1, 5, 2 * shortMs)}).then(() => 'slow'))`,
        )})`,
      // The event is sent only after a step that begins long after the wait.
      () => `await until('${name}', ${nextEvent()}, async () =>
        (await Promise.all([${anyWait}, world.pause(${lateMs}).then(() => work('${name}'))]))[0])`,
    ]
    if (depth === 0) {
      const branch = (side: string): string =>
        `(async () => { ${[1, 2].map(() => statement(name + side, 1)).join('\n')} })()`
      kinds.push(
        () => `await Promise.all([${branch('l')}, ${branch('r')}])`,
        ...[1, 2, 3].map(() => () => {
          undone.unshift(name)
          trace.push(name)
          return `trace.push(await undoable('${name}'))`
        }),
      )
    }
    return `${pick(...kinds)()};`
  }

  const body = Array.from({ length: 2 + draw(3) }, () => statement('go', 0)).join('\n')
  const fails = draw(3) === 0
  const end = fails ? `throw new Error('the end')` : `await work('last'); return trace`
  return {
    source: `async (step, world) => { ${PRELUDE}\nawait undoable('first');\n${body}\n${end} }`,
    events,
    last: fails ? 'undo first' : 'last',
    end: fails
      ? { status: 'errored', output: null, error: { name: 'Error', message: 'the end' } }
      : { status: 'complete', output: trace, error: undefined },
    undone: fails ? undone : [],
  }
}

/** Returns the steps whose handlers have run, in order. A handler that was cut runs again. */
export function undoneIn(did: readonly string[]): string[] {
  const all = did.flatMap((text) => /^undo (.*)/.exec(text)?.[1] ?? [])
  return all.filter((name, at) => name !== all[at - 1])
}
