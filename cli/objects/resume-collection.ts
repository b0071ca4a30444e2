/**
 * `files resume-collection`: lets garbage collection run again, after a restore or a recovery has
 * paused it.
 */

import { callAdmin, dryRun } from '../../client/admin/call.ts'
import { EXIT, type Run, report } from '../command.ts'
import { mayProceed } from '../output/confirm.ts'
import { withFiles } from './requests.ts'

export const resumeCollection: Run = (invocation) =>
  withFiles(invocation, 'admin', async (client) => {
    const { losses } = await dryRun(client, 'files.resume-collection', {})
    const wasHeld = (await client.status()).objects?.isCollectionHeld ?? false
    if (losses.length === 0)
      return report(invocation, { wasHeld }, [
        'Garbage collection is not on hold. Nothing changed.',
      ])
    if (!(await mayProceed(invocation, { what: [], losses }))) return EXIT.ok
    await callAdmin(client, 'files.resume-collection', {})
    return report(invocation, { wasHeld }, ['Garbage collection runs again.'])
  })
