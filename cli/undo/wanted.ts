/** Reads what `undo` is to restore from the command line, and writes that command again. */

import { advice, onCluster, type Text } from '../../base/pure/advice.ts'
import { checkName } from '../../functions/build/names.ts'
import { FUNCTIONS_PREFIX } from '../../functions/store/record.ts'
import { pastable } from '../../options/data-flag.ts'
import { type Invocation, switchFlag, textFlag, UsageError } from '../command.ts'
import { pathOf } from '../objects/paths.ts'
import { type When, whenOf } from './when.ts'

const KEY_FLAGS = ['key-file', 'no-encryption']
const REPEATED_FLAGS = ['to', 'missing-only', 'from', ...KEY_FLAGS, 'without-point']

export type UndoKind = 'keys' | 'files' | 'app'

export interface Wanted {
  readonly kind: UndoKind
  readonly from: string
  readonly to: string
  readonly isMissingOnly: boolean
  readonly when: When | null
  /** The value of `--from`. */
  readonly target: string | null
  /** Returns the same command for the point or backup of this number. */
  commandAt(id: number, moreFlags?: Invocation['flags']): Text
}

export function wantedOf(kind: UndoKind, invocation: Invocation): Wanted {
  const [from = ''] = invocation.args
  const [to, target] = [textFlag(invocation, 'to') ?? from, textFlag(invocation, 'from')]
  if (kind === 'keys' && to.startsWith(FUNCTIONS_PREFIX))
    throw new UsageError(
      `the keys under ${FUNCTIONS_PREFIX} belong to functions; use undo app, or --to`,
    )
  for (const name of kind === 'keys' ? [] : [from, to]) (kind === 'app' ? checkName : pathOf)(name)
  const stray = KEY_FLAGS.find((flag) => target === null && invocation.flags[flag])
  if (stray) throw new UsageError(`--${stray} needs --from TARGET, which is missing`)
  const commandAt: Wanted['commandAt'] = (id, moreFlags) => {
    const flags = [...new Set([...REPEATED_FLAGS, ...Object.keys(moreFlags ?? {})])].map((flag) => {
      const value = moreFlags?.[flag] ?? invocation.flags[flag]
      if (typeof value !== 'string') return value ? ` --${flag}` : ''
      return ` --${flag}${value.startsWith('-') ? '=' : ' '}${pastable(value)}`
    })
    const [name, rest] = [pastable(from), `--at ${id}${flags.join('')}`]
    return from.startsWith('-')
      ? advice`${onCluster(`undo ${kind} ${rest}`)} -- ${name}`
      : onCluster(`undo ${kind} ${name} ${rest}`)
  }
  const isMissingOnly = switchFlag(invocation, 'missing-only')
  return { kind, from, to, isMissingOnly, when: whenOf(invocation), target, commandAt }
}
