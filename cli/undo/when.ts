/** `--at`: chooses a restore point or a backup by its number, or by a time. */

import type { When } from '../../backup/undo/wanted.ts'
import { type Invocation, textFlag, UsageError } from '../command.ts'
import { MOMENT_RULE, momentOf } from '../output/moment.ts'

/** Throws UsageError. */
export function whenOf(invocation: Invocation): When | null {
  const text = textFlag(invocation, 'at')?.trim()
  if (text === undefined) return null
  if (/^\d+$/.test(text)) return { id: Number(text) }
  // Take the end of the second, because lists print whole seconds, and a time that is copied from a
  // list must match that entry.
  const untilMs = momentOf(text, 'end')
  if (untilMs !== null) return { untilMs }
  throw new UsageError(`--at takes a number, ${MOMENT_RULE}, not ${JSON.stringify(text)}`)
}
