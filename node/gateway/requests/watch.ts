/**
 * A watch whose cursor the node keeps, for front ends that stream changes. A WebSocket client keeps
 * its own cursor (watch-answers.ts).
 */
import {
  type Changes,
  decodeChanges,
  type ErrorBody,
  type WatchCursor,
  type WatchPosition,
} from '../../../protocol/protocol.ts'
import type { Call } from './call.ts'
import { Refusal } from './refusal.ts'
import { answerWatch, type WatchParts } from './watch-answers.ts'

/** The most events in one part of a stream. Formatting that many takes a few milliseconds. */
const EVENTS_MAX = 1500

export type WatchRequest = Omit<WatchCursor, 'isBrief'>

/**
 * Formats changes as a part of the stream. It runs inside the read budget (read-scheduler.ts), so
 * that its time counts towards the turn's limit.
 */
export type PrintChanges = (changes: Changes) => Uint8Array

export interface Watch {
  /** The changes that were there at the start; there may be none. */
  readonly first: Uint8Array
  /**
   * Answers once, with the next part or with the error that ends the watch. Returns a function that
   * cancels.
   */
  readonly next: (answer: (given: Uint8Array | ErrorBody) => void) => () => void
}

/**
 * Begins a watch. Its first read does not wait for changes, so that a watch that cannot begin is
 * refused before its stream starts.
 */
export async function beginWatch(
  parts: WatchParts,
  call: Call,
  request: WatchRequest,
  print: PrintChanges,
): Promise<Watch> {
  let cursor: WatchCursor = { ...request, isBrief: true }
  const next: Watch['next'] = (answer) =>
    answerWatch(parts, cursor, (given) => {
      if ('code' in given) return answer(given)
      const changes = firstOf(decodeChanges(given.body), cursor)
      cursor = { ...cursor, from: changes.from, skip: changes.skip, isBrief: false }
      answer(print(changes))
    })
  const first = await call.ask('read', next)
  if ('code' in first) throw new Refusal(first)
  return { first, next }
}

/**
 * Returns the first EVENTS_MAX of the changes that were read from `start`. The next read finds the
 * others again.
 */
function firstOf(changes: Changes, start: WatchPosition): Changes {
  const from = changes.events[EVENTS_MAX]?.item.revision
  if (from === undefined) return changes
  const events = changes.events.slice(0, EVENTS_MAX)
  const sent = events.filter(({ item }) => item.revision === from).length
  return { from, skip: sent + (from === start.from ? start.skip : 0), events }
}
