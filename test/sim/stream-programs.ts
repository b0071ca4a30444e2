/**
 * The programs around the nodes send each other data over member streams, in both directions at
 * once, and read it slowly. A reader gets all bytes or an error, and an error only when its
 * transfer met a fault.
 */
import type { Duplex } from 'node:stream'
import type { RuntimeParts } from '../../node/runtime/parts.ts'
import type { Dice } from '../../node/testing/dice.ts'
import type { SimProcess } from '../../node/testing/sim-machine.ts'
import { MemberStreams, WINDOW_BYTES } from '../../node/transport/member-streams.ts'
import type { Transport } from '../../node/transport/transport.ts'
import { App, type AppHost } from './apps/app.ts'
import { pause } from './apps/app-context.ts'
import { wrong } from './failure.ts'

/**
 * Each transfer sends other parts of it. Its period is prime, so that a piece in the wrong place
 * shows.
 */
const DATA = Buffer.alloc(
  4 * WINDOW_BYTES,
  Uint8Array.from({ length: 251 }, (_, at) => at),
)
const WAIT_MS_MAX = 20

export class StreamPrograms {
  readonly #host: AppHost
  readonly #dice: Dice
  readonly #count: (what: string) => void
  readonly #programs = new Map<SimProcess, { readonly app: App; readonly streams: MemberStreams }>()
  /** The ends of streams that have got neither all bytes nor an error. */
  readonly #reading = new Set<{ readonly process: SimProcess }>()
  #transfers = 0
  /** From now on links break, nodes die, and programs give up. */
  hasFaults = false

  constructor(host: AppHost, dice: Dice, count: (what: string) => void) {
    this.#host = host
    this.#dice = dice
    this.#count = count
  }

  /** Null: no living program waits for a stream. */
  get unfinished(): string | null {
    const waiting = [...this.#reading].find(({ process }) => process.isAlive)
    return waiting === undefined ? null : `a stream at ${waiting.process.hello.name} has not ended`
  }

  /** The program of a process that starts. */
  start(process: SimProcess, transport: Transport): NonNullable<RuntimeParts['streams']> {
    const { name } = process.machine.options
    const app = new App(name, { clockPpm: 1_000_000, sleeps: false }, this.#host)
    const streams = new MemberStreams({
      send: (to, frame) => {
        if (frame.event === 'reset' && !this.hasFaults) {
          wrong('stream', `${name} resets a healthy stream: ${Buffer.from(frame.body)}`)
        }
        return transport.send(to, [frame])
      },
      memberIdOf: () => 1,
    })
    this.#programs.set(process, { app, streams })
    return {
      receive: (from, frame) => app.run(() => streams.receive(from, frame)),
      linkDown: (peer) => app.run(() => streams.linkDown(peer)),
    }
  }

  ended(process: SimProcess): void {
    this.#programs.get(process)?.app.kill()
  }

  transfer(from: SimProcess, to: SimProcess): void {
    const opener = this.#programs.get(from)
    const handler = this.#programs.get(to)
    const question = this.#drawBytes()
    const answer = this.#drawBytes()
    const protocol = `transfer ${++this.#transfers}`
    handler?.streams.handle(protocol, (stream) => {
      this.#judge(to, this.#exchange(stream, answer, question))
    })
    opener?.app.run(() => {
      const opened = opener.streams.connect(to, protocol)
      const exchanged = opened.then((stream) => this.#exchange(stream, question, answer))
      this.#judge(from, exchanged)
    })
  }

  #drawBytes(): Buffer {
    const dice = this.#dice
    const start = dice.below(WINDOW_BYTES)
    return DATA.subarray(
      start,
      start + Math.max(0, dice.between(-WINDOW_BYTES / 2, 3 * WINDOW_BYTES)),
    )
  }

  /** Resolves with whether it read what the other end wrote. */
  async #exchange(stream: Duplex, own: Buffer, expected: Buffer): Promise<boolean> {
    const dice = this.#dice
    if (this.hasFaults && dice.below(4) === 0) {
      const error = dice.pick([undefined, new Error('the program gives up')])
      setTimeout(() => stream.destroy(error), dice.below(WAIT_MS_MAX))
    }
    const half = dice.below(own.length + 1)
    const waitMsMax = dice.magnitude(1, WAIT_MS_MAX)
    stream.write(own.subarray(0, half))
    setTimeout(() => stream.end(own.subarray(half)), dice.below(WAIT_MS_MAX))
    let at = 0
    for await (const piece of stream as AsyncIterable<Buffer>) {
      if (!piece.equals(expected.subarray(at, at + piece.length))) return false
      at += piece.length
      await pause(dice.below(waitMsMax))
    }
    return at === expected.length
  }

  #judge(process: SimProcess, exchanged: Promise<boolean>): void {
    const end = { process }
    const { name } = process.machine.options
    this.#reading.add(end)
    const read = (isWhole: boolean): void => {
      if (!isWhole) wrong('stream', `${name} read other bytes than were written, without an error`)
      this.#count('streams: read whole')
    }
    const failed = (error: Error): void => {
      if (!this.hasFaults) wrong('stream', `a healthy stream failed at ${name}: ${error.message}`)
      this.#count('streams: failed with an error')
    }
    exchanged.then(read, failed).then(() => this.#reading.delete(end), this.#host.failed)
  }
}
