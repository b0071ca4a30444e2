/**
 * The state of the simulator page: a scenario (a seed and timed actions, which fully determine a
 * run), its playback, and the clock that drives it. A story is a scripted scenario, and a scene is
 * one narrated moment of it. A button never touches the cluster. It adds an action to the scenario,
 * so that the page's URL always repeats the run.
 */
import { signal } from '@preact/signals'
import { UsageError } from '../../base/command-error.ts'
import type { Line } from '../../node/testing/scenario/journal.ts'
import { Playback } from '../../node/testing/scenario/playback.ts'
import {
  ACTIONS_MAX,
  type Action,
  formatScenario,
  PLAIN,
  parseScenario,
  RUN_MS_MAX,
  type Scenario,
} from '../../node/testing/scenario/scenario.ts'
import type { Stage } from '../../node/testing/scenario/stage.ts'

/**
 * A page without a scenario in its URL starts at this simulated time, at which the logs already
 * have entries.
 */
const OPENING_MS = 2500
/**
 * While fast-forwarding to the next scene, the speed is the remaining time divided by this, so it
 * slows down as the scene nears.
 */
const HURRY_MS = 700
const HURRY_SPEED_MIN = 0.08
/** "Step forward" runs to the next message or journal line, but at most for this simulated time. */
const STEP_MS_MAX = 1000

const calm = matchMedia('(prefers-reduced-motion: reduce)')

export class Player {
  readonly scenario = signal(PLAIN)
  readonly motion = signal<'paused' | 'playing' | 'hurrying'>('paused')
  readonly speed = signal(0.15)
  /** The simulated time. It has a fractional part, so that messages move smoothly. */
  readonly timeMs = signal(0)
  /** The latest time that this run has reached or plans for. */
  readonly horizonMs = signal(0)
  /** All scenes of the story, including those still to come. */
  readonly scenes = signal<readonly Line[]>([])
  /** Why the URL or the last action was refused. */
  readonly problem = signal<string | null>(null)
  readonly #playback = signal(new Playback(PLAIN))

  /** A component that reads this is drawn again whenever the time changes. */
  get stage(): Stage {
    void this.timeMs.value
    return this.#playback.value.stage
  }

  get nextScene(): Line | undefined {
    return this.scenes.value.find(({ atMs }) => atMs > this.timeMs.value)
  }

  open(link: string): void {
    try {
      this.load(parseScenario(link))
      if (link === '') this.seek(OPENING_MS)
    } catch (error) {
      if (!(error instanceof UsageError)) throw error
      this.load(PLAIN)
      this.problem.value = `This link cannot be played: ${error.message}.`
    }
  }

  load(scenario: Scenario): void {
    const scenes = scenesOf(scenario)
    const stopMs = scenario.atMs ?? scenes[0]?.atMs ?? null
    this.#remember({ ...scenario, atMs: null })
    this.scenes.value = scenes
    this.problem.value = null
    this.horizonMs.value = (scenario.actions.at(-1) ?? scenes.at(-1))?.atMs ?? 0
    this.#playback.value = new Playback(scenario)
    this.motion.value = stopMs === null && !calm.matches ? 'playing' : 'paused'
    this.seek(stopMs ?? 0)
  }

  /**
   * Performs the actions in the next simulated millisecond, and discards all actions that were
   * planned from then on.
   */
  act(...wanted: readonly Omit<Action, 'atMs'>[]): void {
    const atMs = this.stage.nowMs + 1
    const added = wanted.map((action) => ({ ...action, atMs }))
    const actions = [...this.scenario.value.actions.filter((old) => old.atMs < atMs), ...added]
    const isFull = atMs > RUN_MS_MAX || actions.length > ACTIONS_MAX
    this.problem.value = isFull
      ? 'This run has reached its end. Go back, or take a new seed.'
      : null
    if (isFull) return
    this.#remember({ ...this.scenario.value, actions })
    this.scenes.value = this.scenes.value.filter((scene) => scene.atMs < atMs)
    this.horizonMs.value = atMs
    this.#playback.value.plan(added)
    this.seek(atMs)
  }

  /** A node cannot run backwards, so an earlier time is reached by a new run from the start. */
  seek(wantedMs: number): void {
    const atMs = Math.min(wantedMs, RUN_MS_MAX)
    if (atMs < this.stage.nowMs) this.#playback.value = new Playback(this.scenario.value)
    this.#playback.value.runTo(Math.floor(atMs))
    this.timeMs.value = atMs
    this.horizonMs.value = Math.max(this.horizonMs.value, atMs)
  }

  stopAt(atMs: number): void {
    this.motion.value = 'paused'
    this.seek(atMs)
  }

  toggle(): void {
    this.motion.value = this.motion.value === 'paused' ? 'playing' : 'paused'
  }

  stepBack(): void {
    const { momentsMs, stage } = this.#playback.value
    this.stopAt(momentsMs.findLast((atMs) => atMs < stage.nowMs) ?? 0)
  }

  stepForward(): void {
    const playback = this.#playback.value
    const { length } = playback.momentsMs
    for (let left = STEP_MS_MAX; left > 0 && playback.momentsMs.length === length; left--) {
      playback.runTo(playback.stage.nowMs + 1)
    }
    this.stopAt(playback.stage.nowMs)
  }

  /**
   * Fast-forwards to the next scene, which the caller passes. It jumps there at once if already
   * fast-forwarding, or if reduced motion is preferred.
   */
  goToScene({ atMs }: Line): void {
    if (calm.matches || this.motion.value === 'hurrying') this.stopAt(atMs)
    else this.motion.value = 'hurrying'
  }

  /** Called for each animation frame, with the real time since the frame before. */
  advance(realMs: number): void {
    if (this.motion.value === 'paused') return
    const { nextScene } = this
    const stopMs = nextScene?.atMs ?? RUN_MS_MAX
    const leftMs = stopMs - this.timeMs.value
    const isHurrying = this.motion.value === 'hurrying' && nextScene !== undefined
    const speed = isHurrying ? Math.max(HURRY_SPEED_MIN, leftMs / HURRY_MS) : this.speed.value
    if (realMs * speed >= leftMs) this.stopAt(stopMs)
    else this.seek(this.timeMs.value + realMs * speed)
  }

  #remember(scenario: Scenario): void {
    this.scenario.value = scenario
    history.replaceState(null, '', `#${formatScenario(scenario)}`)
  }
}

export interface Props {
  readonly player: Player
}

function scenesOf(scenario: Scenario): Line[] {
  if (scenario.story === null) return []
  const rehearsal = new Playback(scenario)
  rehearsal.runToEnd()
  return rehearsal.stage.journal.lines.filter(({ kind }) => kind === 'story')
}
