/**
 * The recent calls of each client as bars in time, and whether all answers so far are linearizable.
 */
import { CLIENTS } from '../../node/testing/scenario/clients.ts'
import type { CounterCall } from '../../node/testing/scenario/counter-history.ts'
import type { Props } from './player.ts'

const narrow = matchMedia('(max-width: 600px)')

export function History({ player }: Props) {
  const { clients, nodes } = player.stage
  const { calls, answers, violation } = clients.history
  const nowMs = player.timeMs.value
  const windowMs = narrow.matches ? 1000 : 2400
  const fromMs = Math.max(0, nowMs - windowMs)
  const recent = calls.filter(({ endMs }) => (endMs ?? nowMs) >= fromMs)
  const isStale = nodes.some(({ reads }) => reads === 'stale')
  const place = ({ startMs, endMs }: CounterCall) => ({
    left: `${(100 * Math.max(0, startMs - fromMs)) / windowMs}%`,
    width: `${(100 * ((endMs ?? nowMs) - Math.max(startMs, fromMs))) / windowMs}%`,
  })
  return (
    <section class="card history">
      <div class="heading">
        <h2>Clients</h2>
        <p class="legend" aria-hidden="true">
          <span>
            <i class="call" data-state="add" />
            add 1
          </span>
          <span>
            <i class="call" data-state="read" />
            read
          </span>
          <span>
            <i class="call" data-state="waiting" />
            waiting
          </span>
        </p>
      </div>
      {Array.from({ length: CLIENTS }, (_, client) => (
        <ol key={client} aria-label={`Calls of client ${client + 1}`}>
          {recent
            .filter((call) => call.client === client)
            .map((call) => (
              <li key={call.startMs} class="call" data-state={stateOf(call)} style={place(call)}>
                <span class="spoken">{call.kind}: </span>
                {call.value ?? (call.endMs === null ? '…' : 'no answer')}
              </li>
            ))}
        </ol>
      ))}
      <div class="verdict">
        <p>
          {violation === null && (
            <>
              <b class="good">✓ Linearizable</b>{' '}
              <span class="muted">· answers checked: {answers}</span>
            </>
          )}
          <b class="bad" aria-live="assertive">
            {violation !== null && `✕ Not linearizable: ${violation}`}
          </b>
        </p>
        <label title="A node answers from its own state, without asking the leader">
          <input
            type="checkbox"
            checked={isStale}
            onChange={() => player.act({ verb: isStale ? 'fresh' : 'stale', target: 'all' })}
          />
          Allow stale reads
        </label>
      </div>
    </section>
  )
}

function stateOf({ isWrong, value, kind }: CounterCall): string {
  return isWrong ? 'wrong' : value === null ? 'waiting' : kind
}
