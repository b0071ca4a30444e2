/**
 * Takes a restore point before a bulk delete, and words the message about it for the commands and
 * the dashboard.
 */
import { failureOf } from '../../base/command-error.ts'
import { durationText } from '../../base/pure/amounts.ts'
import { escapeControls } from '../../base/text/escape.ts'
import {
  type DeleteKind,
  type DeletePoint,
  newestBackupAgeMs,
  WHAT_CHARS_MAX,
} from '../../protocol/points.ts'
import type { CallOptions } from '../connection/call.ts'
import type { FileConnection } from '../file-requests.ts'
import { type Administered, callAdmin } from './call.ts'

export interface WayBack {
  /** The number of the restore point that was taken. */
  readonly point: number | null
  /** Whether a restore point was taken, or in a dry run would be. */
  readonly hasPoint: boolean
  /**
   * Whether no restore point was expected, because the cluster has them turned off or the caller
   * asked for none.
   */
  readonly isOff: boolean
  /** Whether the caller is a named user who may not undo. */
  readonly isOfUser?: boolean | undefined
  /** Tells the user how the deleted data can be brought back. */
  readonly text: string
}

export interface BulkDelete {
  /** Describes what is deleted, for the list of restore points. */
  readonly what: string
  readonly kind: DeleteKind
  readonly isDryRun: boolean
  readonly isWithoutPoint?: boolean | undefined
}

/**
 * Cuts a name before its first character that a printed command cannot contain. The result is the
 * prefix in the `undo` command that the message advises. A shorter prefix is safe there, because
 * that command only brings data back.
 */
export function undoPrefixOf(name: string): string {
  const chars = [...name]
  const end = chars.findIndex((one) => one === '\ufffd' || escapeControls(one) !== one)
  return end < 0 ? name : chars.slice(0, end).join('')
}

const OBSTACLES: Readonly<Record<NonNullable<DeletePoint['obstacle']>, string>> = {
  off: 'restore points are off',
  full: 'the state is full, or too many disks are full or unavailable',
  frequent: 'many deletes have just had one',
}

/**
 * A restore point that cannot be taken is no error, because a delete must work on a damaged cluster
 * too.
 */
export async function wayBackFrom(
  client: FileConnection & Administered,
  { what, kind, isDryRun, isWithoutPoint }: BulkDelete,
  options: CallOptions = {},
): Promise<WayBack> {
  const { points, backup } = await client.status(options)
  const isOff = isWithoutPoint === true || (points?.schedule ?? 'off') === 'off'
  let reason = isWithoutPoint ? '--without-point is given' : OBSTACLES.off
  if (!isOff) {
    const request = { what: what.slice(0, WHAT_CHARS_MAX), kind, isDryRun }
    try {
      const { obstacle, point, isOfUser } = await callAdmin(
        client,
        'points.before-delete',
        request,
        options,
      )
      const text = 'A restore point is taken first, from which an administrator can undo this.'
      if (obstacle === null) return { point, isOfUser, hasPoint: true, isOff, text }
      reason = OBSTACLES[obstacle]
    } catch (error) {
      const { code, message } = failureOf(error)
      if (['aborted', 'unauthorised'].includes(code)) throw error
      reason = `that has failed (${message})`
    }
  }
  const ages = [
    ['restore point', points?.newestAgeMs ?? null],
    ['backup', backup ? newestBackupAgeMs(backup) : null],
  ] as const
  const known = ages.flatMap(([noun, ms]) =>
    ms === null ? [] : `the last ${noun}, ${durationText(ms)} ago`,
  )
  const rest =
    known.length === 0
      ? 'The cluster knows of no earlier point or backup, so nothing can bring the data back.'
      : `Only what existed at ${known.join(', or at ')}, can be brought back.`
  const text = `No restore point is taken, because ${reason}. ${rest}`
  return { point: null, hasPoint: false, isOff, text }
}
