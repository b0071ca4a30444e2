/** The clock of the simulation: stop, step, speed, and a slider that shows faults and elections. */
import { seconds } from '../../node/testing/scenario/journal.ts'
import type { Props } from './player.ts'

const SPEEDS = [0.02, 0.05, 0.15, 0.4, 1, 4]
/**
 * The slider's range grows in steps of this size. If it grew continuously, the thumb would stay at
 * its end.
 */
const SPAN_MS = 5000

const ICONS = {
  'Step back': 'M3 3h2v10H3zM13 3v10L6 8z',
  'Step forward': 'M11 3h2v10h-2zM3 3v10l7-5z',
  Play: 'M4 2v12l10-6z',
  Pause: 'M3.5 3h3v10h-3zM9.5 3h3v10h-3z',
}

export function Clock({ player }: Props) {
  const { nowMs, journal } = player.stage
  const endMs = Math.max(1, Math.ceil(player.horizonMs.value / SPAN_MS)) * SPAN_MS
  const marks = journal.lines.filter(({ kind }) => kind === 'harm' || kind === 'leader')
  return (
    <section class="card clock" aria-label="Clock">
      <IconButton name="Step back" keyName="←" onClick={() => player.stepBack()} />
      <IconButton
        name={player.motion.value === 'paused' ? 'Play' : 'Pause'}
        keyName="space"
        class="primary"
        onClick={() => player.toggle()}
      />
      <IconButton name="Step forward" keyName="→" onClick={() => player.stepForward()} />
      <code role="timer">{seconds(nowMs)}</code>
      <div class="slider">
        {[...marks, ...player.scenes.value].map(({ kind, atMs }) => (
          <i data-kind={kind} style={{ '--at': atMs / endMs }} />
        ))}
        <input
          type="range"
          aria-label="Time"
          aria-valuetext={seconds(nowMs)}
          max={endMs}
          step={10}
          value={nowMs}
          onInput={({ currentTarget }) => player.stopAt(currentTarget.valueAsNumber)}
        />
      </div>
      <Speed player={player} />
    </section>
  )
}

function Speed({ player: { speed } }: Props) {
  return (
    <select
      aria-label="Speed"
      value={speed.value}
      onChange={({ currentTarget }) => {
        speed.value = Number(currentTarget.value)
      }}
    >
      {SPEEDS.map((factor) => (
        <option key={factor} value={factor}>
          {factor}×
        </option>
      ))}
    </select>
  )
}

function IconButton({
  name,
  keyName,
  ...rest
}: {
  name: keyof typeof ICONS
  keyName: string
  class?: string
  onClick: () => void
}) {
  return (
    <button type="button" aria-label={name} title={`${name} (${keyName})`} {...rest}>
      <svg viewBox="0 0 16 16" aria-hidden="true">
        <path d={ICONS[name]} />
      </svg>
    </button>
  )
}
