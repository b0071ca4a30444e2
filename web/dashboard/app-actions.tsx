/** The buttons beside an app, and their dialogs: its logs, and the rollback of its code. */
import { useEffect, useState } from 'preact/hooks'
import { callAdmin } from '../../client/admin/call.ts'
import type { Client } from '../../client/client.ts'
import type { ResultOf } from '../../protocol/admin/table.ts'
import { Confirmation, Dialog, NeedsAdmin, Problem, Scroller, timeText } from './elements.tsx'
import { problemOf, type Reading } from './hooks.ts'
import type { LiveCluster } from './live-cluster.ts'
import { usePlannedChange } from './planned-change.ts'

const DIALOGS = { Logs, 'Roll back': Rollback }
type Verb = keyof typeof DIALOGS

interface Props {
  readonly client: Client
  readonly name: string
  readonly title: string
  readonly onClose: () => void
}

/**
 * The dialog is rendered separately from the buttons, because an app's row disappears while the app
 * restarts.
 */
export function useAppActions(cluster: LiveCluster) {
  const [open, setOpen] = useState<{ verb: Verb; name: string } | null>(null)
  const buttonsOf = (name: string) => (
    <div class="actions">
      {(Object.keys(DIALOGS) as Verb[]).map((verb) => (
        <button
          key={verb}
          type="button"
          aria-label={`${verb}: ${name}`}
          onClick={() => setOpen({ verb, name })}
        >
          {verb}
        </button>
      ))}
    </div>
  )
  const client = cluster.client.value
  if (open === null || client === null) return { buttonsOf, dialog: null }
  const { verb, name } = open
  const Shown = cluster.role.value === 'admin' ? DIALOGS[verb] : Refusal
  const props = { client, name, title: `${verb}: ${name}`, onClose: () => setOpen(null) }
  return { buttonsOf, dialog: <Shown {...props} /> }
}

function Refusal({ title, onClose }: Props) {
  return (
    <Dialog title={title} closing="Close" onClose={onClose}>
      <NeedsAdmin to="read logs or roll back" />
    </Dialog>
  )
}

/**
 * Shows an app's log. Fetching its lines costs writes in the cluster, so they are read on request,
 * and not polled.
 */
function Logs({ client, name, title, onClose }: Props) {
  const [logs, setLogs] = useState<Reading<ResultOf<'functions.logs'>> | null>(null)
  const read = (): void => {
    setLogs(null)
    callAdmin(client, 'functions.logs', { name }).then(
      (value) => setLogs({ value, problem: null }),
      (error) => setLogs({ problem: problemOf(error) }),
    )
  }
  useEffect(read, [])
  const { lines, silent = [] } = logs?.value ?? {}
  const refresh = (
    <button type="button" disabled={logs === null} onClick={read}>
      Refresh
    </button>
  )
  return (
    <Dialog title={title} closing="Close" buttons={refresh} onClose={onClose}>
      <div class="log">
        <Scroller>
          <div>
            {logs === null && 'Reading…'}
            {lines?.length === 0 && 'No machine has lines of this app.'}
            {lines?.map(({ at, node, text }, index) => (
              <pre key={index} class="lines">
                <span class="muted">
                  {timeText(at)} {node}
                </span>{' '}
                {text}
              </pre>
            ))}
          </div>
        </Scroller>
      </div>
      {silent.length > 0 && <p class="warn">No answer from {silent.join(', ')}.</p>}
      <Problem text={logs?.problem ?? null} />
    </Dialog>
  )
}

function Rollback({ client, name, title, onClose }: Props) {
  const { plan, isRunning, result, problem, confirm } = usePlannedChange(
    (signal) => callAdmin(client, 'functions.rollback', { name, dryRun: true }, { signal }),
    ({ version }) => callAdmin(client, 'functions.rollback', { name, ifVersion: version }),
  )
  if (result)
    return (
      <Dialog title={title} closing="Close" onClose={onClose}>
        <p role="status">
          {name} has the code of version {result.codeOf} again, as version {result.version}.
        </p>
        <Problem text={result.warnings.join('. ') || null} />
      </Dialog>
    )
  return (
    <Confirmation {...{ title, isRunning, onClose }} verb="Roll back" onConfirm={confirm}>
      <p role="status">
        {plan
          ? `This replaces version ${plan.version} with the code of version ${plan.codeOf}. The app's data, settings and secrets stay.`
          : !problem && (isRunning ? 'Rolling back…' : 'Asking the cluster…')}
      </p>
      <Problem text={problem ?? null} />
    </Confirmation>
  )
}
