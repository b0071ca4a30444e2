/** Proposes the changes of a restore point, which may be removed at any time. */
import type { Change } from '../../node/state/catalog/changes.ts'
import { ObjectError, requireDone } from '../errors.ts'
import { type Host, propose } from '../host.ts'

export function pointGone(): ObjectError {
  return new ObjectError(
    'NoSuchKey',
    'the restore point is gone: it was removed, has expired, or had to make room',
  )
}

export async function changePoint(host: Host, change: Change): Promise<void> {
  const outcome = await propose(host, change)
  if (outcome === 'outdated') throw pointGone()
  requireDone(outcome)
}
