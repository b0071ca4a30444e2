/** Answers the long poll of a caller that waits in the queue of a lock or an election. */
import type { ClaimRequest, ClaimStatus, ErrorBody } from '../../../protocol/protocol.ts'
import type { Service } from '../../service.ts'

/**
 * Calls `answer` once with the claim's status or an error, and returns a function that cancels.
 * While the status is `waiting`, the answer is held back until that changes or the poll times out.
 * It comes at once, even if `waiting`, when `mayWait` is false or too many polls wait on this node.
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
