/**
 * The latest events of the simulated run, newest first. A click on a line rewinds the simulation to
 * that event.
 */
import { useMemo } from 'preact/hooks'
import { seconds } from '../../node/testing/scenario/journal.ts'
import type { Props } from './player.ts'

const LINES_MAX = 200

export function Journal({ player }: Props) {
  const { journal, safety } = player.stage
  const items = useMemo(
    () =>
      [...journal.lines.entries()]
        .slice(-LINES_MAX)
        .reverse()
        .map(([place, { atMs, kind, text }]) => (
          <li key={place} data-kind={kind}>
            <button type="button" onClick={() => player.stopAt(atMs)}>
              <code>{seconds(atMs)}</code> <span>{text}</span>
            </button>
          </li>
        )),
    [player, journal, journal.lines.length],
  )
  return (
    <section class="card journal">
      <div class="heading">
        <h2>Journal</h2>
        {safety.violation === null && (
          <p class="legend">
            <span>
              <b class="good">✓</b> one leader a term
            </span>
            <span>
              <b class="good">✓</b> committed entries agree
            </span>
          </p>
        )}
      </div>
      <ol>{items}</ol>
    </section>
  )
}
