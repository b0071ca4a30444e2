/** The names that the Workflows service and a function's side of a run must agree on. */

export const STEP_METHODS = ['do', 'sleep', 'sleepUntil', 'waitForEvent'] as const

/** The reason for closing an idle Workflow, and the end of that for closing a busy one. */
export const CLOSED = 'raft-p2p has closed this Workflow'
export const INTERRUPTED = 'is interrupted, because its process stops'
