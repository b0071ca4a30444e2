/** `backup verify`. */

import { noteDamage, verifyBackups } from '../../backup/calls/verify.ts'
import { escapeControls } from '../../base/text/escape.ts'
import type { Client } from '../../client/client.ts'
import { counted } from '../../diagnosis/objects.ts'
import { EXIT, type Run, report, switchFlag } from '../command.ts'
import { withFiles } from '../objects/requests.ts'
import { openRepository, stageOf } from './given.ts'

export const verify: Run = async (invocation) => {
  const repository = await openRepository(invocation, invocation.args[0])
  const repairs = switchFlag(invocation, 'repair')
  const withCluster = (work: (client: Client) => Promise<void>): Promise<void> =>
    withFiles(invocation, 'admin', work)
  const verified = await verifyBackups(repository, {
    repairs,
    withCluster,
    stage: stageOf(invocation),
  })
  // Record the result in the cluster only for the scheduled target, because a command that names
  // its target must work without a cluster.
  if (invocation.args[0] === undefined) await noteDamage(withCluster, repository, verified)
  const { repairFailure } = verified
  const { isWhole, backups, chunks, damaged, damagedCopies, unreadable, newer, repaired } = verified
  const lines = damaged.map(({ backup, file, problem }) =>
    escapeControls(`backup ${backup}: ${file === null ? '' : `${file}: `}${problem}`),
  )
  const lost = damaged.filter(({ isFatal }) => isFatal).map(({ backup }) => backup)
  if (lost.length > 0)
    lines.push(
      `Backup ${lost.join(', ')} cannot be restored whole. Make a new backup now, which also repairs the segments that it shares. \`backup restore --salvage\` restores what is intact.`,
    )
  if (damaged.length > lost.length)
    lines.push(
      `All else can be restored.${repairs ? '' : ' To replace each damaged chunk that the cluster still has, repeat this command with --repair.'}`,
    )
  if (repairFailure !== undefined)
    lines.push(escapeControls(`Files could not be replaced: ${repairFailure}`))
  if (damagedCopies.length > 0)
    lines.push(
      ...damagedCopies.map((one) => escapeControls(one)),
      'Each of these has a whole copy, which is read in its place. To replace them, repeat this command with --repair.',
    )
  if (unreadable.length > 0)
    lines.push(
      `${counted(unreadable.length, 'file')} could not be read at all. If the access to the target is at fault, fix it, and verify again.`,
    )
  if (newer.length > 0)
    lines.push(
      `A later version has written backup ${newer.join(', ')}. Upgrade raft-p2p on this machine, and verify again.`,
    )
  if (repaired > 0) lines.push(`Wrote ${counted(repaired, 'file')} anew from a whole copy.`)
  if (isWhole)
    lines.push(`OK ${counted(backups, 'backup')} and ${counted(chunks, 'chunk')} are whole.`)
  if (verified.singleCopies > 0)
    lines.push(
      'Some keys and metadata are stored only once, by an earlier version or for lack of room. The next run, or --repair, adds the second copy if it fits.',
    )
  report(
    invocation,
    {
      backups,
      chunks,
      damaged,
      unreadable: unreadable.length,
      damagedCopies,
      repaired,
      ...(repairFailure !== undefined && { repairFailure }),
      ...(newer.length > 0 && { newer }),
    },
    lines,
  )
  return isWhole ? EXIT.ok : EXIT.error
}
