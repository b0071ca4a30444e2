/** The calls from a Workflow's code (code.ts) to its engine (run.ts). RPC keeps their order. */

export const STEP_METHODS = ['do', 'sleep', 'sleepUntil', 'waitForEvent'] as const
export type StepMethod = (typeof STEP_METHODS)[number]

/** `run` returns this once the code cannot reach its engine. It is no output. */
export const STOPPED = 'raft-p2p has stopped this run'

/** What the code is waiting for, once it has done all that it can. The numbers are of calls. */
export interface Turn {
  /** The calls whose outcomes the code has got since the last report. */
  readonly seen: readonly number[]
  /** The waits for events that have lost a `Promise.race` or the like (awaited.ts). */
  readonly lost: readonly number[]
  /**
   * The waits that have lost too, but whose event would still reach code between them and the race.
   */
  readonly sidelined: readonly number[]
  /** Whether the code also waits for something that is no step, such as a timer or a `fetch`. */
  readonly isBusy: boolean
}

export interface Link {
  /** When the run ends, open calls return nothing. */
  step(call: number, method: StepMethod, args: unknown[], isInCallback: boolean): Promise<unknown>
  /**
   * `ready` means that the next outcome is stored already, so the next report needs only `seen`.
   */
  state(): Promise<'closed' | 'open' | 'ready'>
  /** A report follows each call and each outcome. */
  report(turn: Turn): Promise<void>
}
