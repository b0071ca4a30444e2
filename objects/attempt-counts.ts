/**
 * Asks the members how many attempts to replace a row they have begun (recent-writes.ts), while a
 * write of this node waits for its outcome. An attempt with a higher number has certainly taken
 * effect after that write's request arrived, whatever any clock says.
 */
import type { Host } from './host.ts'

/**
 * The members are asked only when none of the waiting writes has ended for this time. Questions
 * beside a steady flow of writes would lower its throughput.
 */
export const STALL_MS = 40

/** The answers by member id. It is empty until the members are asked, and null is no answer. */
export type Counts = ReadonlyMap<number, Promise<number | null>>

interface Round {
  readonly counts: Map<number, Promise<number | null>>
  /** How many of its writes have no outcome yet. */
  waiting: number
  /** When the round began, or when the latest of its writes ended. */
  progressMs: number
}

interface Question {
  isSent: boolean
  readonly count: Promise<number | null>
}

export class AttemptCounts {
  readonly #host: Host
  readonly #ask: (member: number) => Promise<number | null>
  /** The latest question to each member. */
  readonly #questions = new Map<number, Question>()
  #next: Round | null = null

  constructor(host: Host, ask: (member: number) => Promise<number | null>) {
    this.#host = host
    this.#ask = ask
  }

  /** Returns the counts of the next round of questions, which all waiting writes share. */
  during(writing: Promise<unknown>): Counts {
    const round = this.#next ?? { counts: new Map(), waiting: 0, progressMs: this.#host.nowMs() }
    const ended = (): void => {
      round.waiting--
      round.progressMs = this.#host.nowMs()
    }
    round.waiting++
    writing.then(ended, ended)
    if (this.#next === null) this.#askAtStall(round).catch(() => {})
    return round.counts
  }

  /** Rejects when the node stops. */
  async #askAtStall(round: Round): Promise<void> {
    const host = this.#host
    this.#next = round
    for (let sinceMs = Number.NaN; round.waiting > 0 && sinceMs !== round.progressMs;) {
      sinceMs = round.progressMs
      await host.sleep(Math.ceil(Math.max(0, sinceMs + STALL_MS - host.nowMs())))
    }
    this.#next = null
    if (round.waiting === 0) return
    for (const { memberId } of host.view().members)
      round.counts.set(memberId, this.#countOf(memberId))
  }

  /**
   * A member gets one question at a time, because each takes one of the streams that reads need.
   * An open question may be older than the request, so the round shares the one after it.
   */
  #countOf(member: number): Promise<number | null> {
    const last = this.#questions.get(member)
    if (last?.isSent === false) return last.count
    const send = (): Promise<number | null> => {
      question.isSent = true
      return this.#ask(member)
    }
    const question: Question = { isSent: false, count: Promise.resolve(last?.count).then(send) }
    this.#questions.set(member, question)
    return question.count
  }
}
