/** The simulated run as a URL, and as the command that replays it in a terminal. */
import { useSignal } from '@preact/signals'
import { useRef } from 'preact/hooks'
import {
  formatScenario,
  NODES_MAX,
  type Scenario,
  SEED_MAX,
} from '../../node/testing/scenario/scenario.ts'
import type { Props } from './player.ts'

/** Random seeds are kept short enough to be read aloud. */
const NEW_SEED_MAX = 9999

export function Share({ player }: Props) {
  const stage = player.motion.value === 'paused' ? player.stage : null
  const link = formatScenario({ ...player.scenario.value, atMs: stage?.nowMs ?? null })
  return (
    <section class="card share">
      <div class="heading">
        <h2>This run is a link</h2>
        <Setup player={player} />
      </div>
      <Copyable name="link" text={`${location.href.split('#')[0]}#${link}`} />
      <Copyable name="command" text={`raft-p2p simulate '${link}'`} />
      <p class="muted">
        The same seed and the same faults give the same run, here and in a terminal.{' '}
        {stage === null ? (
          'Pause to link to one moment.'
        ) : (
          <>
            The command prints this fingerprint of all messages and disks too:{' '}
            <code id="fingerprint">{stage.fingerprint()}</code>
          </>
        )}
      </p>
    </section>
  )
}

function Setup({ player }: Props) {
  const scenario = player.scenario.value
  const change = (changed: Partial<Scenario>): void =>
    player.load({ ...scenario, actions: [], ...changed })
  const field = (name: 'seed' | 'nodes', max: number) => (
    <label>
      {name}{' '}
      <input
        type="number"
        required
        min={1}
        max={max}
        value={scenario[name]}
        onChange={({ currentTarget }) => {
          if (currentTarget.reportValidity()) change({ [name]: currentTarget.valueAsNumber })
        }}
      />
    </label>
  )
  return (
    <div class="row">
      {scenario.story === null && field('nodes', NODES_MAX)}
      {field('seed', SEED_MAX)}
      <button
        type="button"
        onClick={() => change({ seed: 1 + Math.floor(Math.random() * NEW_SEED_MAX) })}
      >
        New seed
      </button>
    </div>
  )
}

function Copyable({ name, text }: { name: string; text: string }) {
  const shown = useRef<HTMLElement>(null)
  const copied = useSignal('')
  const copy = async (): Promise<void> => {
    try {
      await navigator.clipboard.writeText(text)
      copied.value = text
    } catch {
      // A page from a plain http address has no clipboard API, so the text is selected for copying
      // by hand.
      if (shown.current !== null) getSelection()?.selectAllChildren(shown.current)
    }
  }
  return (
    <div class="copyable">
      <code id={name} ref={shown}>
        {text}
      </code>
      <button type="button" onClick={copy}>
        {copied.value === text ? 'Copied' : `Copy ${name}`}
      </button>
    </div>
  )
}
