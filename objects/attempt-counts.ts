/**
 * Asks the members how many attempts to replace a row they have begun (recent-writes.ts), while a
 * write of this node waits for its outcome. An attempt with a higher number has certainly taken
 * effect after that write's request arrived, whatever any clock says.
 */
import type { Host } from './host.ts'

/** The writes that begin within this time share one round of questions, which saves traffic. */
export const COUNT_AFTER_MS = 20

/** The answers by member id. It is empty until the members are asked, and null is no answer. */
export type Counts = ReadonlyMap<number, Promise<number | null>>

interface Round {
  readonly counts: Map<number, Promise<number | null>>
  /** How many of its writes have no outcome yet. */
  waiting: number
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

  /** Returns the counts of the next round. No member is asked if all of its writes end before. */
  during(writing: Promise<unknown>): Counts {
    this.#next ??= this.#plan()
    const round = this.#next
    const ended = (): void => void round.waiting--
    round.waiting++
    writing.then(ended, ended)
    return round.counts
  }

  #plan(): Round {
    const round: Round = { counts: new Map(), waiting: 0 }
    const ask = (): void => {
      this.#next = null
      if (round.waiting === 0) return
      for (const { memberId } of this.#host.view().members)
        round.counts.set(memberId, this.#countOf(memberId))
    }
    this.#host.sleep(COUNT_AFTER_MS).then(ask, () => {})
    return round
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
