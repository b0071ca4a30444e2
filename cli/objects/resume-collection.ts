/**
 * `files resume-collection`: the operator's agreement to garbage collection, which a restore or a
 * recovery has put on hold.
 */

import { EXIT, type Run, report } from '../command.ts'
import { mayProceed } from '../output/confirm.ts'
import { ask, withFiles } from './requests.ts'

export const resumeCollection: Run = (invocation) =>
  withFiles(invocation, 'admin', async (client) => {
    // This requires the admin role, and makes the node catch up, so that its status is complete and
    // current.
    await client.admin('users.list')
    const { isCollectionHeld: wasHeld = false, keepsFoundChunks } =
      (await client.status()).objects ?? {}
    if (!wasHeld && !keepsFoundChunks)
      return report(invocation, { wasHeld }, [
        'Garbage collection is not on hold. Nothing changed.',
      ])
    const what = [
      'The nodes then delete, for good, every chunk that no object of this cluster uses.',
      'That includes the data of all objects that were stored after the backup was made, so a newer backup could not bring them back.',
    ]
    if (!(await mayProceed(invocation, { what }))) return EXIT.ok
    await ask(client, 'resumeCollection', {})
    return report(invocation, { wasHeld }, ['Garbage collection runs again.'])
  })
