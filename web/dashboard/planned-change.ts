/** The state of a dialog that shows the dry run of a change, and makes it once it is confirmed. */
import { useEffect, useMemo, useState } from 'preact/hooks'
import { withoutDoubt } from '../../client/files/requests.ts'
import { problemOf } from './hooks.ts'

interface State<Plan, Result> {
  readonly plan?: Plan
  readonly isRunning?: boolean
  readonly result?: Result
  readonly problem?: string
}

export interface PlannedChange<Plan, Result> extends State<Plan, Result> {
  /** Makes the change. It is null unless a plan for the present inputs is shown. */
  readonly confirm: (() => void) | null
}

/** The dry run is made anew when one of `inputs` changes. */
export function usePlannedChange<Plan, Result>(
  dryRun: (signal: AbortSignal) => Promise<Plan>,
  run: (plan: Plan) => Promise<Result>,
  inputs: readonly unknown[] = [],
): PlannedChange<Plan, Result> {
  const round = useMemo(() => new AbortController(), inputs)
  const [last, setLast] = useState<{ round: AbortController; state: State<Plan, Result> }>()
  const show = (state: State<Plan, Result>): void => {
    if (!round.signal.aborted) setLast({ round, state })
  }
  const fail = (error: unknown): void => show({ problem: problemOf(error) })
  useEffect(() => {
    dryRun(round.signal).then(
      (plan) => show({ plan }),
      (error) => fail(withoutDoubt(error)),
    )
    return () => round.abort()
  }, [round])
  const state = last?.round === round ? last.state : {}
  const { plan } = state
  if (plan === undefined) return { ...state, confirm: null }
  const confirm = (): void => {
    show({ isRunning: true })
    run(plan).then((result) => show({ result }), fail)
  }
  return { plan, confirm }
}
