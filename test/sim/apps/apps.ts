/**
 * Applications beside the clients of clients.ts: processes with the production client library, over
 * the production gateway of each node. They lock, elect, watch, and run functions once and at
 * ticks, while they are frozen, cut off and killed, as the nodes are.
 */
import { connect } from '../../../client/client.ts'
import type { Dice } from '../../../node/testing/dice.ts'
import type { SimMachine, SimProcess } from '../../../node/testing/sim-machine.ts'
import type { Timeline } from '../../../node/testing/timeline.ts'
import { RaftError } from '../../../protocol/errors.ts'
import type { KvModel } from '../../support/kv-model.ts'
import type { AppOptions } from '../options.ts'
import { App } from './app.ts'
import { type AppContext, pause } from './app-context.ts'
import { countUp } from './app-counts.ts'
import { host } from './app-hosts.ts'
import { AppLinks } from './app-links.ts'
import { LockJudge } from './app-locks.ts'
import { RunJudge, WorkError } from './app-runs.ts'
import { WatchJudge } from './app-watches.ts'
import type { VirtualGlobals } from './virtual-globals.ts'

export interface AppsWorld {
  readonly timeline: Timeline
  readonly dice: Dice
  readonly globals: VirtualGlobals
  readonly model: KvModel
  readonly machines: readonly SimMachine[]
  /** Null: there are none in this world. */
  readonly options: AppOptions | null
  readonly failed: (error: unknown) => void
  readonly count: (what: string, by?: number) => void
  readonly tell: (text: () => string) => void
}

/** One life of an application. */
interface Life {
  readonly app: App
  readonly stop: AbortController
  isOver: boolean
}

const SECOND_US = 1_000_000
const RESTART_US_MAX = 5 * SECOND_US

export class Apps {
  readonly #world: AppsWorld
  readonly #links: AppLinks
  readonly #locks: LockJudge
  readonly #runs: RunJudge
  readonly #watches: WatchJudge
  readonly #lives = new Set<Life>()
  #isOver = false

  constructor(world: AppsWorld) {
    this.#world = world
    const { timeline, model, options } = world
    this.#links = new AppLinks(world, options?.isCrowded === true)
    const hasSoundClocks = options?.hasSoundClocks === true
    this.#locks = new LockJudge({ timeline, model, hasSoundClocks })
    this.#runs = new RunJudge(timeline, model)
    this.#watches = new WatchJudge(model)
  }

  start(): void {
    const { options } = this.#world
    if (options === null) return
    for (let at = 1; at <= options.count; at++) this.#start(`app${at}`)
    this.#disturbLater()
  }

  /** Call when all code has run that can run now. */
  settled(): void {
    this.#watches.settled()
    this.#locks.settled()
  }

  /** The connections of this node are gone. */
  ended(process: SimProcess): void {
    this.#links.ended(process)
  }

  /** Nothing new is begun, and what is under way comes to its end. */
  finish(): void {
    this.#isOver = true
    for (const { app, stop } of this.#lives) {
      app.isCutOff = false
      app.run(() => stop.abort())
    }
  }

  /** Null: all have ended, and every watch has told everything. */
  unfinished(): string | null {
    if (this.#watches.finish()) return 'a watch has not told all changes'
    const left = [...this.#lives].filter(({ isOver }) => !isOver)
    return left.length === 0 ? null : `${left.map(({ app }) => app.name).join(', ')} has not ended`
  }

  // --- one application ---------------------------------------------------------------------------

  #start(name: string): void {
    const { timeline, globals, failed, options, dice } = this.#world
    const spread = options?.clockPpmSpread ?? 0
    const clockPpm = 1_000_000 - spread + dice.below(2 * spread + 1)
    const machine = { clockPpm, sleeps: dice.below(2) === 0 }
    const app = new App(name, machine, { timeline, globals, failed })
    timeline.after(
      0,
      () => {
        const life = { app, stop: new AbortController(), isOver: false }
        this.#lives.add(life)
        this.#live(life).then(() => {
          life.isOver = true
        }, failed)
      },
      app,
    )
  }

  async #live({ app, stop }: Life): Promise<void> {
    const { machines, dice, model, count } = this.#world
    const urls = machines.map(({ options }) => `ws://${options.name}`)
    const db = await this.#persist(() => connect(urls, { WebSocket: this.#links.socketClass(app) }))
    if (db === null) return
    const givenUp = this.#world.options?.hasQuota === true ? stop.signal : undefined
    const context: AppContext = { app, db, dice, model, stopped: stop.signal, givenUp, count }
    await Promise.all([
      this.#work(context),
      this.#work(context),
      this.#persist(() => this.#watches.watch(context)),
      this.#persist(() => this.#runs.schedule(context)),
      this.#persist(() => this.#locks.observe(context)),
      this.#host(context),
    ])
    db.close()
  }

  /** One thing after the other. */
  async #work(context: AppContext): Promise<void> {
    const { dice } = context
    const pauseMsMax = this.#world.options?.pauseMsMax ?? 0
    while (!this.#isOver) {
      await pause(dice.magnitude(10, pauseMsMax))
      if (this.#isOver) return
      const work = dice.pick([
        () => this.#locks.hold(context),
        () => this.#locks.hold(context),
        () => this.#runs.once(context),
        () => countUp(context),
        () => this.#locks.meddle(context),
      ])
      await work().catch((error) => this.#expect(error))
    }
  }

  async #host(context: AppContext): Promise<void> {
    const { options } = this.#world
    while (options?.areHosts && !this.#isOver)
      await this.#persist(() => host(context, options.hasSoundClocks))
  }

  /** Again until it succeeds. Null: the world became kind before. */
  async #persist<T>(ask: () => Promise<T>): Promise<T | null> {
    while (!this.#isOver) {
      try {
        return await ask()
      } catch (error) {
        this.#expect(error)
        await pause(100)
      }
    }
    return null
  }

  /** What an application has to live with. */
  #expect(error: unknown): void {
    if (error instanceof WorkError) return
    if (!(error instanceof RaftError)) throw error
    const { code, message } = error
    if (code === 'internal' || code === 'bad-request') throw error
    this.#world.count(`app: ${code}`)
    this.#world.tell(() => `an app meets ${code}: ${message}`)
  }

  // --- faults ------------------------------------------------------------------------------------

  #disturbLater(): void {
    const { timeline, dice, options } = this.#world
    timeline.after(dice.magnitude(SECOND_US / 2, options?.faultUsMax ?? SECOND_US), () => {
      if (this.#isOver) return
      this.#disturb()
      this.#disturbLater()
    })
  }

  #disturb(): void {
    const { timeline, dice, count, tell } = this.#world
    const living = [...this.#lives].filter(({ app }) => app.isRunning)
    if (living.length === 0) return
    const holders = living.filter(({ app }) => this.#locks.isHolder(app))
    const life = dice.pick(holders.length > 0 ? holders : living)
    const { app } = life
    const durationUs = dice.magnitude(SECOND_US / 10, 20 * SECOND_US)
    const faults = {
      freeze: () => app.freeze(durationUs, false),
      sleep: () => app.freeze(durationUs, app.sleeps),
      setClock: () =>
        app.setClock((durationUs / 1000) * (app.sleeps || dice.below(2) === 0 ? 1 : -1)),
      cutOff: () => {
        app.isCutOff = true
        this.#links.cut(app)
        timeline.after(durationUs, () => {
          app.isCutOff = false
        })
      },
      kill: () => {
        app.kill()
        this.#links.died(app)
        this.#lives.delete(life)
        timeline.after(dice.below(RESTART_US_MAX), () => !this.#isOver && this.#start(app.name))
      },
    }
    const kind = dice.pick(Object.keys(faults) as (keyof typeof faults)[])
    count(`fault: app ${kind}`)
    tell(() => `FAULT ${app.name} ${kind} ${durationUs / 1000} ms`)
    faults[kind]()
  }
}
