/** Answers the long poll of a caller that waits in the queue of a lock or an election. */
import type { ClaimRequest, ClaimStatus, ErrorBody } from '../../../protocol/protocol.ts'
import type { Service } from '../../service.ts'

/**
 * Calls `answer` once, at once or later, and returns a function that cancels. The status `waiting` comes after some seconds, or at once when too
 * many callers wait. The caller then pauses before it asks again.
 */
export function answerClaimPoll(
  service: Service,
  { request, mayWait }: { readonly request: ClaimRequest; readonly mayWait: boolean },
  answer: (given: ClaimStatus | ErrorBody) => void,
): () => void {
  const given = service.readClaim(request)
  const wake = (): void => answer(service.readClaim(request))
  const cancel = given === 'waiting' && mayWait ? service.awaitClaim(request, wake) : null
  if (cancel === null) answer(given)
  return cancel ?? (() => {})
}
