/**
 * Checks whether the default *source* (the restore point or backup) of an undo without `--at` is a
 * sensible choice. A user often notices a delete only after the next scheduled restore point. An
 * undo to that point would bring nothing back, and only destroy newer work.
 */

import { failureOf } from '../../base/command-error.ts'
import { advice, type Text } from '../../base/pure/advice.ts'
import { timeText } from '../../base/pure/amounts.ts'
import { alignedLines } from '../../base/text/columns.ts'
import type { Counts } from './differences.ts'
import type { Source } from './sources.ts'
import type { Wanted } from './wanted.ts'
import { commandAt, isWhole } from './wanted.ts'

/**
 * Comparing with an earlier source reads its whole snapshot, so the comparisons stop after this
 * time.
 */
const LISTING_MS = 30_000
const EARLIER_MAX = 10

export interface Choices {
  /** Whether the undo must be refused. */
  readonly isRefused: boolean
  /** A table of the sources with what each would bring back, and the commands to run next. */
  readonly lines: readonly Text[]
}

/**
 * Compares the default `source`, which brings nothing deleted back, with the earlier sources, and
 * decides whether to refuse the undo.
 *
 *   if the undo would      it is refused
 *   only remove            always
 *   remove and change      if any earlier source brings something back, or is not compared
 *   only change            if the source before it brings something back
 */
export async function choicesOf(
  wanted: Wanted,
  source: Source,
  own: Counts,
  compare: (source: Source) => Promise<Counts>,
): Promise<Choices> {
  const { noun } = source
  const rows = [rowOf(source, own)]
  const notes: Text[] = []
  const endMs = performance.now() + LISTING_MS
  let better: Source | undefined
  let isUnsure = false
  for await (const one of source.earlier()) {
    if (performance.now() > endMs) {
      notes.push(`Compare ${noun} ${one.id} and earlier ones with --at and --dry-run.`)
      isUnsure = true
      break
    }
    const counts = await compare(one).catch((error) => failureOf(error).message)
    rows.unshift(rowOf(one, counts))
    if (typeof counts === 'string') isUnsure = true
    else if (counts.added > 0) better ??= one
    if (own.changed > 0 && own.removed === 0 && !better) break
  }
  const head = [noun.toUpperCase(), 'TAKEN', 'BRINGS BACK', 'CHANGES', 'REMOVES', 'NOTE']
  if (better === undefined) notes.push(`None of these ${noun}s brings anything back.`)
  else if (isWhole(wanted.kind))
    notes.push(
      advice`To see what would return: ${commandAt(wanted, better.id, { 'dry-run': true })}`,
    )
  else
    notes.push(
      advice`To bring back what was deleted, and touch nothing else: ${commandAt(wanted, better.id, { 'missing-only': true })}`,
    )
  return {
    isRefused:
      own.changed > 0 && !(isUnsure && own.removed > 0) ? better !== undefined : own.removed > 0,
    lines: [
      ...alignedLines(head, rows),
      ...notes,
      `To go back to a ${noun} entirely, name it with --at.`,
    ],
  }
}

/**
 * Lists the earlier sources. No comparison can tell whether the default source was taken before the
 * mistake, so the user must decide.
 */
export async function earlierLines(wanted: Wanted, source: Source): Promise<Text[]> {
  const { noun } = source
  const earlier: Source[] = []
  for await (const one of source.earlier()) if (earlier.unshift(one) === EARLIER_MAX) break
  const before = earlier.at(-1)
  if (before === undefined) return []
  const rows = [...earlier, source].map(({ id, atMs, reason }) => [`${id}`, timeText(atMs), reason])
  return [
    `If the mistake is older than ${noun} ${source.id}, this undo keeps it, and only drops newer work.`,
    ...alignedLines([noun.toUpperCase(), 'TAKEN', 'NOTE'], rows).map((line) => `  ${line}`),
    advice`To compare an earlier one: ${commandAt(wanted, before.id, { 'dry-run': true })}`,
  ]
}

function rowOf({ id, atMs, reason }: Source, counts: Counts | string): string[] {
  const cells =
    typeof counts === 'string'
      ? ['-', '-', '-', counts]
      : [counts.added, counts.changed, counts.removed, reason]
  return [id, timeText(atMs), ...cells].map(String)
}
