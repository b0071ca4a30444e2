/** Answers the long poll of a caller that waits in the queue of a lock or an election. */
import type { ErrorBody, Turn, TurnRequest } from '../../../protocol/protocol.ts'
import type { Service } from '../../service.ts'

/**
 * Answers once, in this turn or in a later one. `waiting` comes after some seconds, or at once when there is no room to wait: the caller
 * then pauses before it asks again. Returns a function that cancels.
 */
export function answerTurn(
  service: Service,
  { request, mayWait }: { readonly request: TurnRequest; readonly mayWait: boolean },
  answer: (given: Turn | ErrorBody) => void,
): () => void {
  const given = service.readTurn(request)
  const wake = (): void => answer(service.readTurn(request))
  const cancel = given === 'waiting' && mayWait ? service.awaitTurn(request, wake) : null
  if (cancel === null) answer(given)
  return cancel ?? (() => {})
}
