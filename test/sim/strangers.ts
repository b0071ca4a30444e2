/**
 * A hostile client in a world full of faults. It uses the extremes of every field and guesses the
 * sessions of others. Nothing is asked about its answers: the other clients must not notice it, and
 * all members must make the same of what it writes.
 */
import type { Dice } from '../../node/testing/dice.ts'
import type { SimProcess } from '../../node/testing/sim-machine.ts'
import type { Timeline } from '../../node/testing/timeline.ts'
import { admittedBy, HostileClient } from './hostile-frames.ts'

export interface StrangerWorld {
  readonly timeline: Timeline
  readonly dice: Dice
  /** Null: there is none in this world. */
  readonly pauseUsMax: number | null
  readonly processes: () => readonly SimProcess[]
}

const PAUSE_US_MIN = 10_000

export class Stranger {
  readonly #world: StrangerWorld
  readonly #client: HostileClient
  isOver = false

  constructor(world: StrangerWorld) {
    this.#world = world
    this.#client = new HostileClient(world.dice, { isSmall: true })
  }

  start(): void {
    const { timeline, dice, pauseUsMax } = this.#world
    if (pauseUsMax === null) return
    timeline.after(dice.magnitude(PAUSE_US_MIN, pauseUsMax), () => {
      if (this.isOver) return
      this.#act()
      this.start()
    })
  }

  #act(): void {
    const { dice, processes } = this.#world
    const reached = processes()
    if (reached.length === 0) return
    const process = dice.pick(reached)
    const opening = dice.below(20) === 0 ? this.#client.opening() : null
    for (const request of admittedBy(opening?.frame ?? this.#client.any()) ?? []) {
      process.request(request, (answer) => {
        if (answer.ok && opening !== null) this.#client.opened(opening.key, answer.body)
      })
    }
  }
}
