/** What an undo is to restore, and the command that would do the same. */

import { UsageError } from '../../base/command-error.ts'
import { advice, onCluster, type Text } from '../../base/pure/advice.ts'
import { checkName } from '../../functions/build/names.ts'
import { pastable } from '../../options/data-flag.ts'
import { pathOf } from '../../options/object-paths.ts'
import { FUNCTIONS_PREFIX } from '../../protocol/app-storage.ts'
import { checkVolumeName } from '../../volumes/name.ts'

/** With this value, `--from` means the target of the schedule. */
export const SCHEDULED = 'backup'

export type UndoKind = 'keys' | 'files' | 'app' | 'volume'
export type When = { readonly id: number } | { readonly untilMs: number }
type Flags = Readonly<Record<string, unknown>>

export interface Wanted {
  readonly kind: UndoKind
  readonly from: string
  readonly to: string
  readonly when: When | null
  readonly isMissingOnly: boolean
  /** Whether `from` and `to` each name one key or file, and no prefix. */
  readonly isExact: boolean
  readonly isWithoutPoint: boolean
  readonly isDryRun: boolean
  /** The flags that name the backup's target and key in a suggested command. */
  readonly targetFlags: Flags
}

/** An app or a volume is restored only as a whole. */
export const isWhole = (kind: UndoKind): boolean => kind === 'app' || kind === 'volume'

/** Throws UsageError. */
export function checkWanted({ kind, from, to, isExact }: Wanted): void {
  if (kind === 'keys' && to.startsWith(FUNCTIONS_PREFIX))
    throw new UsageError(
      `the keys under ${FUNCTIONS_PREFIX} belong to functions; use undo app, or --to`,
    )
  const checks = { keys: String, files: pathOf, app: checkName, volume: checkVolumeName }
  for (const name of [from, to]) checks[kind](name)
  for (const name of isExact ? [from, to] : [])
    if ((kind === 'files' ? pathOf(name).key : name) === '')
      throw new UsageError(
        `an exact undo needs ${kind === 'files' ? 'BUCKET/KEY' : 'a key'}, but got "${name}"`,
      )
}

/**
 * Returns the command that runs the same undo from the restore point or backup `id`, or from the
 * newest if that is null.
 */
export function commandAt(
  wanted: Pick<Wanted, 'kind' | 'from' | 'to'> & Partial<Wanted>,
  id: number | null,
  moreFlags: Flags = {},
): Text {
  const { kind, from, to } = wanted
  const all: Flags = {
    to: to !== from && to,
    exact: wanted.isExact,
    'missing-only': wanted.isMissingOnly,
    ...wanted.targetFlags,
    'without-point': wanted.isWithoutPoint,
    ...moreFlags,
  }
  const flags = Object.entries(all).map(([flag, value]) => {
    if (typeof value !== 'string') return value ? ` --${flag}` : ''
    return ` --${flag}${value.startsWith('-') ? '=' : ' '}${pastable(value)}`
  })
  const rest = `${id === null ? '' : ` --at ${id}`}${flags.join('')}`.trimStart()
  return from.startsWith('-')
    ? advice`${onCluster(`undo ${kind} ${rest}`)} -- ${pastable(from)}`
    : onCluster(`undo ${kind} ${pastable(from)} ${rest}`)
}
