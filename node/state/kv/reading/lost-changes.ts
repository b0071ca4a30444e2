/**
 * Finds out whether the history has dropped a change of a given range. Only then must a watch or a
 * past read of that range fail. Pure.
 *
 * A dropped put needs no record of its own. Take a key's last change before the oldest event that
 * is left. If it was a put, its item is still the present one, or is the previous item of a later
 * event, and shows its revision. If it was a delete, `Deletions` knows it.
 */
import type { Sliced } from '../../../../base/pure/slices.ts'
import type { KeyRange } from '../../../../protocol/protocol.ts'
import { EventCursor } from '../history/event-block.ts'
import type { Source } from './source.ts'

/**
 * Returns true if this node may have dropped an event of the range at revision `first` or later.
 * False positives are possible (deletions.ts).
 */
export function* hasLostChanges(
  { history, sorted }: Source,
  range: KeyRange,
  first: number,
): Sliced<boolean> {
  const last = history.oldestRevision - 1
  if (first > last) return false
  if (history.deletions.mayHave(range, { first, last })) return true
  const isLost = (revision: number): boolean => revision >= first && revision <= last
  for (const block of history.blocksFrom(last + 1)) {
    yield
    if (!block.mayTouch(range)) continue
    for (const events = new EventCursor(block.bytes); events.nextIn(range, last + 1);) {
      if (isLost(events.previousRevision)) return true
    }
  }
  for (const { block, start, end } of sorted.runs(range)) {
    if (block.revisionMax < first) continue
    yield
    for (let at = start; at < end; at++) if (isLost(block.itemAt(at).revision)) return true
  }
  return false
}
