/** Names what a `backup` command takes away, before it does. */

import type { StoredBackup } from '../../backup/repository.ts'
import { counted } from '../../diagnosis/objects.ts'
import { type Invocation, warn } from '../command.ts'
import { timeText } from '../objects/bucket.ts'
import { mayProceed, needsPlan, type Plan, reportsDryRun } from '../output/confirm.ts'

/** It asks only if something is lost. A script is not asked, and gets the losses on stderr. */
export async function isAgreed(
  invocation: Invocation,
  { losses, ...plan }: Plan & { readonly losses: readonly string[] },
): Promise<boolean> {
  if (losses.length === 0) return !reportsDryRun(invocation, plan)
  const what = [...plan.what, ...losses]
  if (!(await mayProceed(invocation, { ...plan, what, wasUnasked: true }))) return false
  if (!needsPlan(invocation)) for (const one of losses) warn(invocation.io, one)
  return true
}

/** Returns a text such as "2 backups: 4 of 2027-01-01T03:00:00Z, 5 of 2027-01-02T03:00:00Z". */
export function backupsText(backups: readonly StoredBackup[]): string {
  const names = backups.map(({ id, atMs }) => `${id} of ${timeText(atMs)}`)
  return `${counted(names.length, 'backup')}${names.length > 0 ? `: ${names.join(', ')}` : ''}`
}
