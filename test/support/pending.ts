/** A request of a client of this node, as the replica keeps it until its answer. */
import type { Pending, ServiceRequest } from '../../node/replica/request-table.ts'

export function pendingOf(
  requestId: number,
  request: ServiceRequest,
  progress: Partial<Pending> = {},
): Pending {
  return {
    type: 'own',
    requestId,
    position: 0,
    request,
    command: null,
    deadline: 0,
    isOpen: true,
    dispatched: true,
    hasCopies: false,
    isHeld: false,
    isRenewal: false,
    notBefore: 0,
    repeats: 0,
    ...progress,
  }
}
