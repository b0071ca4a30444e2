/** `backup init`, and the flags that it shares with `backup schedule`. */

import { existsSync } from 'node:fs'
import { findTarget, type Preparing } from '../../backup/calls/prepare.ts'
import { writeWhole } from '../../base/files/atomic-file.ts'
import { newBackupKey } from '../../protocol/secure/backup-key.ts'
import { EXIT, type Invocation, markDone, type Run, report, switchFlag, warn } from '../command.ts'
import { withFiles } from '../objects/requests.ts'
import { keyFileOf, namedTarget, namesKey } from './given.ts'
import { isAgreed } from './losses.ts'

export const KEEP_OUTSIDE =
  "Keep the cluster's topic outside the cluster, with the keys of this target. Under another topic a restored cluster has other S3 keys and role tokens."

export const init: Run = (invocation) =>
  withFiles(invocation, 'admin', async (client) => {
    const { location, losses, prepare } = await findTarget(client, preparingOf(invocation), 'init')
    const what = [`This prepares ${location} for the backups of this cluster.`]
    if (!(await isAgreed(invocation, { what, losses, value: { target: location } }))) return EXIT.ok
    const { key } = await prepare()
    return report(invocation, { target: location, isEncrypted: key !== null }, [
      `${location} is ready for the backups of this cluster. To make one, repeat this command with run in place of init.`,
      KEEP_OUTSIDE,
    ])
  })

export function preparingOf(invocation: Invocation): Preparing {
  const file = namesKey(invocation) ? keyFileOf(invocation) : null
  return {
    ...namedTarget(invocation, invocation.args[0]),
    isTakeOver: switchFlag(invocation, 'take-over'),
    isNew: switchFlag(invocation, 'new'),
    isDryRun: switchFlag(invocation, 'dry-run'),
    makeKey: file === null ? undefined : () => makeKey(invocation, file),
    onOwned: (location) => markDone(invocation, `${location} belongs to this cluster`),
  }
}

function makeKey({ io }: Invocation, file: string): void {
  if (existsSync(file)) return
  writeWhole(file, `${newBackupKey()}\n`)
  warn(
    io,
    `${file} has a new key. Keep a copy outside the cluster: without it no backup can be read`,
  )
}
