/**
 * A scenario fully determines a simulated run, and fits into a URL: `seed=4&cut=leader@2s`
 * (docs/guide/simulator.md). Such URLs come from strangers, so every part has a bound. A formatted
 * scenario has no character that a shell reads between single quotes.
 */
import { UsageError } from '../../../base/command-error.ts'
import { parseDurationMs } from '../../../base/duration.ts'
import { FAULTS, type Verb } from './faults.ts'
import { STORIES, type StoryName } from './stories.ts'

export const NODES_MAX = 7
/** The longest run. Stepping back replays the scenario from its start, which must stay quick. */
export const RUN_MS_MAX = 300_000
export const ACTIONS_MAX = 500
export const SEED_MAX = 2 ** 32 - 1

export interface Action {
  readonly verb: Verb
  /** `leader`, `follower`, `all`, or the name of a node. */
  readonly target: string
  readonly atMs: number
}

export interface Scenario {
  readonly seed: number
  /** The number of founding nodes. A story (a scripted run, see story.ts) overrides it. */
  readonly nodes: number
  readonly story: StoryName | null
  /** In the order of time. */
  readonly actions: readonly Action[]
  /** The simulator page opens at this time, and a replay ends there. */
  readonly atMs: number | null
}

export const PLAIN: Scenario = { seed: 1, nodes: 5, story: null, actions: [], atMs: null }

const ACTION = new RegExp(`^(leader|follower|all|n[1-${NODES_MAX}])@(.*)$`)

/** Takes a whole URL, or the part after its `#`. Throws UsageError. */
export function parseScenario(link: string): Scenario {
  const actions: Action[] = []
  const scenario = { ...PLAIN, actions }
  new URLSearchParams(link.slice(link.indexOf('#') + 1)).forEach((value, name) => {
    if (name === 'seed') scenario.seed = wholeNumber(name, value, SEED_MAX)
    else if (name === 'nodes') scenario.nodes = wholeNumber(name, value, NODES_MAX)
    else if (name === 'story') scenario.story = keyOf(STORIES, value, 'story')
    else if (name === 'at') scenario.atMs = timeMs(name, value)
    else actions.push(action(keyOf(FAULTS, name, 'action'), value))
  })
  if (actions.length > ACTIONS_MAX)
    throw new UsageError(
      `a simulator URL may have at most ${ACTIONS_MAX} actions, but this one has ${actions.length}`,
    )
  actions.sort((one, other) => one.atMs - other.atMs)
  return scenario
}

export function formatScenario({ seed, nodes, story, actions, atMs }: Scenario): string {
  return [
    `seed=${seed}`,
    ...(nodes === PLAIN.nodes ? [] : [`nodes=${nodes}`]),
    ...(story === null ? [] : [`story=${story}`]),
    ...actions.map(({ verb, target, atMs }) => `${verb}=${target}@${atMs / 1000}s`),
    ...(atMs === null ? [] : [`at=${atMs / 1000}s`]),
  ].join('&')
}

function action(verb: Verb, text: string): Action {
  const [, target, time = ''] = ACTION.exec(text) ?? []
  if (target !== undefined) return { verb, target, atMs: timeMs(verb, time) }
  throw new UsageError(
    `${verb} takes leader, follower, all or n1 to n${NODES_MAX}, and a time: ${verb}=n1@2s`,
  )
}

function keyOf<Table extends object>(table: Table, key: string, what: string): keyof Table {
  if (Object.hasOwn(table, key)) return key as keyof Table
  const known = Object.keys(table).join(', ')
  throw new UsageError(`there is no ${what} "${key.slice(0, 20)}"; there are: ${known}`)
}

function wholeNumber(name: string, text: string, max: number): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text)
  throw new UsageError(`${name} takes a whole number from 1 to ${max}, not "${text.slice(0, 20)}"`)
}

function timeMs(name: string, text: string): number {
  const ms = parseDurationMs(text)
  if (ms !== null && ms <= RUN_MS_MAX) return ms
  throw new UsageError(
    `${name} takes a time such as 2s or 250ms, at most ${RUN_MS_MAX / 1000}s, not "${text.slice(0, 20)}"`,
  )
}
