/**
 * Answers watches, for all front ends: reads the changes after a cursor when the read budget
 * (read-scheduler.ts) allows, and waits when there are none. Between two answers a watch costs
 * nothing but its cursor.
 */
import {
  costOfPush,
  cursorAt,
  type ErrorBody,
  STREAM_MS,
  type WatchCursor,
} from '../../../protocol/protocol.ts'
import type { Service, WatchRead, WatchScope } from '../../service.ts'
import type { Reader } from './read-scheduler.ts'
import { errorBody } from './refusal.ts'

const NO_QUERY = new Uint8Array(0)

export interface WatchParts {
  readonly service: Service
  readonly reader: Pick<Reader, 'ask'>
  readonly timeoutMs: number
  readonly scope?: WatchScope
}

/**
 * Sends encoded Changes without ending the client's request. Returns false if it sent nothing: the
 * caller then sends them as the final answer.
 */
export type Push = (body: Uint8Array) => boolean

/**
 * Returns a Push that sends until `creditBytes`, which the client has granted, are used up or
 * STREAM_MS has passed (protocol/watch-protocol.ts).
 */
export function pushWithin(creditBytes: number, send: (body: Uint8Array) => void): Push {
  const endMs = performance.now() + STREAM_MS
  let leftBytes = creditBytes
  return (body) => {
    leftBytes -= costOfPush(body)
    if (leftBytes <= 0 || performance.now() > endMs) return false
    send(body)
    return true
  }
}

/**
 * Calls `answer` once, synchronously or later: with changes, with a cursor that has moved on, or
 * with an error. Changes that `push` accepts are sent without calling `answer`, and the watch
 * continues. The cursor's bytes are retained, not copied. Returns a function that cancels.
 */
export function answerWatch(
  { service, reader, timeoutMs, scope }: WatchParts,
  cursor: WatchCursor,
  answer: (given: WatchRead | ErrorBody) => void,
  push?: Push,
): () => void {
  let isWanted = true
  let hasCaughtUp = false
  let cancel = (): void => {}
  const settle = (given: WatchRead | ErrorBody): void => {
    if (!isWanted) return
    isWanted = false
    answer(given)
  }
  const read = (at: WatchCursor, mayWait: boolean): void => {
    const isTaken = reader.ask(at.target.length, (bytesMax) => {
      if (!isWanted) return 0
      const given = service.readChanges(at, scope)
      if ('code' in given) {
        // This node may not have applied the user's grant yet.
        if (given.code === 'unauthorised' && !hasCaughtUp) readCaughtUp(at)
        else settle(given)
        return 0
      }
      if (given.body.length > bytesMax) return null
      const bytes = given.scannedBytes + given.body.length
      const goesOn = given.isIdle ? mayWait : given.isCurrent && !at.isBrief && push?.(given.body)
      if (!goesOn) settle(given)
      // The watch is over if it was just answered, or if the push disconnected a client that does
      // not read.
      if (!isWanted) return bytes
      const idle = cursorAt(at, { from: given.from, skip: at.skip })
      const waiting = service.awaitChange(idle, (from) => {
        read(cursorAt(at, { from, skip: from === at.from ? at.skip : 0 }), false)
      })
      if (waiting === null)
        settle(
          errorBody('overloaded', 'too many watches on this node; close some, or use another node'),
        )
      else cancel = waiting
      return bytes
    })
    if (!isTaken)
      settle(errorBody('overloaded', 'too many reads are queued on this node; try again later'))
  }
  const readCaughtUp = (at: WatchCursor): void => {
    hasCaughtUp = true
    cancel = catchUp({ service, timeoutMs }, at, (error) =>
      error === null ? read(at, false) : settle(error),
    )
  }
  if (cursor.from > 0) read(cursor, !cursor.isBrief)
  else readCaughtUp(cursor)
  return () => {
    isWanted = false
    cancel()
  }
}

/**
 * Calls `done` once: when this node has applied every write that was acknowledged before, or with
 * an error. The error comes before the timeout when the node finds that it is cut off from the
 * cluster. Returns a function that cancels.
 */
function catchUp(
  { service, timeoutMs }: Omit<WatchParts, 'reader'>,
  cursor: WatchCursor,
  done: (error: ErrorBody | null) => void,
): () => void {
  const cancel = (): void => {
    cancelRead()
    cancelWait?.()
  }
  // The query is empty and never run: a linearizable read is used only to wait until this node has
  // caught up.
  const query = { type: 'query', query: NO_QUERY, consistency: 'linearizable' } as const
  const cancelRead = service.request({ ...query, timeoutMs, isDeferred: true }, (given) => {
    cancelWait?.()
    done(given.ok ? null : given.error)
  })
  const never = cursorAt(cursor, { from: Number.MAX_SAFE_INTEGER, skip: 0 })
  const cancelWait = service.awaitChange(never, () => {
    const given = service.readChanges(never)
    if (!('code' in given) || given.code === 'unauthorised') return
    cancel()
    done(given)
  })
  return cancel
}
