/**
 * A schedule in a healed world, under one fault after the other: stray deletes and puts, a full
 * state, clocks that jump by a year, and outages. No tick runs twice, registrants are told what
 * stops them, and ticks run again when the fault is over.
 */
import { type Client, connect, RaftError, type Tick } from '../../../client/client.ts'
import { SESSION_BYTES } from '../../../node/state/sessions/sessions.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { SimFailure, wrong } from '../failure.ts'
import type { SimOptions } from '../options.ts'
import { App } from './app.ts'
import { pause } from './app-context.ts'
import { AppLinks } from './app-links.ts'
import type { ProgressWorld } from './app-progress.ts'

interface ScheduleWorld extends ProgressWorld {
  readonly count: (what: string) => void
  readonly tell: (text: () => string) => void
}

const NAME = 'report'
const KEY = `schedule/${NAME}`
const FILLER = 'filler/'
const PERIOD_MS = 1000
const YEAR_MS = 365 * 24 * 60 * 60 * 1000
const REGISTRANTS = 2
const FAULTS = 3
/** A healed cluster may still have slow disks and elections, and a call takes 10 s to fail. */
const PATIENCE_MS = 90_000
const LOOK_MS = 100
/** A smaller state is filled by the sessions of the world alone. */
const STATE_BYTES_MIN = 64 * 1024

export async function checkSchedules(
  { seed, apps, maxStateBytes }: SimOptions,
  world: Omit<ScheduleWorld, 'dice'>,
): Promise<void> {
  const dice = new Dice(seed ^ 0x5c4e)
  const isTried = maxStateBytes === null ? dice.below(3) === 0 : maxStateBytes >= STATE_BYTES_MIN
  if (world.hasFailed() || apps === null || !isTried) return
  await new ScheduleCheck({ ...world, dice }, maxStateBytes !== null).run()
}

class ScheduleCheck {
  readonly #world: ScheduleWorld
  readonly #hasQuota: boolean
  readonly #links: AppLinks
  readonly #registrants: App[] = []
  readonly #ran = new Set<number>()
  /** What registrants were told since the present fault began. */
  #told: string[] = []
  #jumps = 0

  constructor(world: ScheduleWorld, hasQuota: boolean) {
    this.#world = world
    this.#hasQuota = hasQuota
    this.#links = new AppLinks(world, false)
  }

  async run(): Promise<void> {
    const { timeline, until, hasFailed } = this.#world
    let isOver = false
    const operator = this.#start('an operator', async (db) => {
      await this.#operate(db)
      isOver = true
    })
    while (!isOver && !hasFailed()) await until(timeline.nowUs + LOOK_MS * 1000)
    for (const app of [operator, ...this.#registrants]) this.#kill(app)
  }

  async #operate(db: Client): Promise<void> {
    const { dice, count, tell } = this.#world
    if (this.#hasQuota) {
      await persist(() => db.deleteRange({ prefix: '' }))
      await this.#makeRoomBesideSessions(db)
    }
    for (let at = 1; at <= REGISTRANTS; at++) {
      this.#registrants.push(this.#start(`registrant${at}`, (own) => this.#register(own)))
    }
    await this.#ticksRun('at the start')
    const faults = {
      'stray delete': () => persist(() => db.deleteRange({ prefix: 'sch' })),
      'stray put': () => this.#strayPut(db),
      'clock jump': () => this.#jump(db),
      outage: () => this.#cutOff(),
      ...(this.#hasQuota && { 'full state': () => this.#fill(db) }),
    }
    for (let done = 0; done < FAULTS; done++) {
      await pause(dice.below(PERIOD_MS))
      const [kind, strike] = dice.pick(Object.entries(faults))
      count(`fault: schedule ${kind}`)
      tell(() => `FAULT schedule ${kind}`)
      this.#told = []
      await strike()
      await this.#ticksRun(`after a ${kind}`)
    }
    for (const app of this.#registrants.slice(1)) this.#kill(app)
    await this.#ticksRun('on the last registrant')
  }

  /**
   * Sessions alone can fill a small state. Then the operator raises `max-state`, as the alarm
   * `quota` advises.
   */
  async #makeRoomBesideSessions(db: Client): Promise<void> {
    for (let waitedMs = 0; waitedMs <= PATIENCE_MS; waitedMs += PERIOD_MS) {
      const { state } = await persist(() => db.status())
      if (state === null || state.bytesMax - state.bytes >= 8 * SESSION_BYTES) return
      if (state.bytes % SESSION_BYTES === 0) {
        this.#world.count('app: max-state is raised for sessions')
        const { runtime } =
          this.#world.machines
            .map(({ process }) => process)
            .find((one) => one?.runtime?.status().role === 'leader') ?? {}
        runtime?.admin('config.set', { settings: { 'max-state': 2 * state.bytes } }).catch(() => {})
      }
      await pause(PERIOD_MS)
    }
  }

  async #register(db: Client): Promise<void> {
    const nextRun = (after: Date) => new Date((Math.floor(+after / PERIOD_MS) + 1) * PERIOD_MS)
    const work = ({ at }: Tick): void => {
      if (this.#ran.has(+at)) wrong('schedule', `the tick ${at.toISOString()} runs again`)
      this.#ran.add(+at)
    }
    const onError = (error: unknown): void => {
      if (!(error instanceof RaftError)) throw error
      this.#told.push(`${error.code} ${error.message}`)
    }
    await db.schedule(NAME, { nextRun }, work, { lateMs: 5 * PERIOD_MS, onError }).catch(ended)
  }

  async #strayPut(db: Client): Promise<void> {
    const value = this.#world.dice.pick(['1', '42', 'weekly'])
    await persist(() => db.put(KEY, value))
    await this.#isTold('no schedule wrote')
    const now = await persist(() => db.get(KEY))
    if (now !== value) wrong('schedule', `a user's value "${value}" has become "${now}"`)
    await persist(() => db.delete(KEY))
  }

  /** The remedy is the documented one: correct the clock, then delete the key. */
  async #jump(db: Client): Promise<void> {
    const app = this.#world.dice.pick(this.#registrants)
    // Each time to another year, because the deletion forgets the ticks that were taken there.
    const byMs = ++this.#jumps * YEAR_MS
    app.setClock(byMs)
    await this.#isTold('ahead of this clock')
    app.setClock(-byMs)
    await persist(() => db.delete(KEY))
  }

  async #cutOff(): Promise<void> {
    for (const app of this.#registrants) {
      app.isCutOff = true
      this.#links.cut(app)
    }
    await pause(this.#world.dice.magnitude(100, 15_000))
    for (const app of this.#registrants) app.isCutOff = false
  }

  /**
   * A tick hardly grows the state, so the key is deleted, and its room is taken before a registrant
   * makes it again.
   */
  async #fill(db: Client): Promise<void> {
    let count = 0
    const fill = async (fromBytes: number): Promise<void> => {
      for (let bytes = fromBytes; bytes >= 1;) {
        const key = FILLER + count++
        await persist(() => db.put(key, 'x'.repeat(bytes))).catch((error) => {
          if (!(error instanceof RaftError) || error.code !== 'quota') throw error
          bytes >>= 2
        })
      }
    }
    await fill(4096)
    await persist(() => db.delete(KEY))
    await fill(1)
    await pause(3 * PERIOD_MS)
    if (this.#told.some((text) => text.startsWith('quota')))
      this.#world.count('app: ticks meet quota')
    await persist(() => db.deleteRange({ prefix: FILLER }))
  }

  /** Ticks of the true time that are due from now on. */
  async #ticksRun(when: string): Promise<void> {
    const fromMs = Date.now()
    const isFresh = (atMs: number): boolean => atMs > fromMs && atMs <= Date.now()
    await eventually(`no tick runs ${when}`, () => [...this.#ran].some(isFresh))
  }

  #isTold(part: string): Promise<void> {
    const isTold = () => this.#told.some((text) => text.includes(part))
    return eventually(`no registrant is told "${part}"`, isTold)
  }

  #start(name: string, work: (db: Client) => Promise<void>): App {
    const { timeline, machines, failed } = this.#world
    const app = new App(name, { clockPpm: 1_000_000, sleeps: false }, this.#world)
    const urls = machines.map(({ options }) => `ws://${options.name}`)
    const WebSocket = this.#links.socketClass(app)
    const live = async () => work(await persist(() => connect(urls, { WebSocket })))
    timeline.after(0, () => void live().catch(failed), app)
    return app
  }

  #kill(app: App): void {
    app.kill()
    this.#links.died(app)
  }
}

/** Only its signal and `close()` may end a schedule. */
export function ended(error: unknown): never {
  if (!(error instanceof RaftError)) throw error
  throw new SimFailure(
    'liveness',
    'schedule',
    `a schedule ends with ${error.code}: ${error.message}`,
  )
}

async function eventually(failure: string, holds: () => boolean): Promise<void> {
  for (let waitedMs = 0; !holds(); waitedMs += LOOK_MS) {
    if (waitedMs > PATIENCE_MS) throw new SimFailure('liveness', 'schedule', failure)
    await pause(LOOK_MS)
  }
}

async function persist<T>(call: () => Promise<T>): Promise<T> {
  for (let tries = 1; ; tries++) {
    try {
      return await call()
    } catch (error) {
      const mayPass = error instanceof RaftError && (error.retriable || error.maybeApplied)
      if (!mayPass || tries === 20) throw error
      await pause(LOOK_MS)
    }
  }
}
