/**
 * Plays a scenario, a millisecond at a time. The state at a time depends only on the scenario, not
 * on how the caller steps through it: the simulator page and `raft-p2p simulate` show the same run.
 */
import { invariant } from '../../../base/pure/assert.ts'
import { type Action, RUN_MS_MAX, type Scenario } from './scenario.ts'
import { Stage } from './stage.ts'
import type { StageNode } from './stage-node.ts'
import { STORIES } from './stories.ts'
import type { Script, Story } from './story.ts'

/** Time for the cluster to recover from the last action. */
const AFTERMATH_MS = 5000

export class Playback {
  readonly stage: Stage
  /** The times at which a message left or arrived, or the journal grew. */
  readonly momentsMs: number[] = []
  readonly #actions: Action[]
  #script: Script | null
  #events = 0

  constructor({ seed, nodes, story: name, actions }: Scenario) {
    const story: Story | null = name === null ? null : STORIES[name]
    this.stage = new Stage({ seed, nodes: story?.nodes ?? nodes, limits: story?.limits })
    if (!story?.startsBlank) this.#found()
    this.#actions = [...actions]
    this.#script = story?.script(this.stage) ?? null
    this.#direct()
  }

  /** Runs the scenario up to this time. It does nothing if the time has passed. */
  runTo(atMs: number): void {
    while (this.stage.nowMs < Math.min(atMs, RUN_MS_MAX)) {
      this.stage.tick()
      this.#direct()
    }
  }

  /**
   * Runs to the end of the scenario's story (its scripted run, see story.ts), or until a few
   * seconds after the last action.
   */
  runToEnd(): void {
    const last = this.#actions.at(-1)
    if (last !== undefined || this.#script === null) this.runTo((last?.atMs ?? 0) + AFTERMATH_MS)
    while (this.#script !== null && this.stage.nowMs < RUN_MS_MAX) this.runTo(this.stage.nowMs + 1)
  }

  /** Replaces the actions that are still to come. Their times must lie in the future. */
  plan(actions: readonly Action[]): void {
    this.#actions.splice(0, this.#actions.length, ...actions)
  }

  /**
   * Time 0 is the moment when the cluster is ready, so that an action such as `cut=leader@2s` finds
   * a leader.
   */
  #found(): void {
    const { stage } = this
    while (!stage.isSettled) {
      invariant(stage.nowMs < RUN_MS_MAX, 'the nodes found no cluster')
      stage.tick()
    }
    stage.nowMs = 0
    stage.journal.lines.length = 0
    stage.journal.write('leader', `The cluster has founded itself, and ${stage.leader?.name} leads`)
  }

  #direct(): void {
    const { stage } = this
    while (this.#actions[0]?.atMs === stage.nowMs) {
      const { verb, target } = this.#actions.shift() as Action
      // Any action of the scenario stops the story's script, because the narration might no longer
      // match the run.
      this.#script = null
      if (verb === 'start' && target === `n${stage.nodes.length + 1}`) stage.addNode()
      const nodes = nodesCalled(target, stage)
      if (nodes.length === 0) stage.journal.write('node', `There is no ${target} to ${verb}`)
      stage.apply(verb, ...nodes)
    }
    if (this.#script?.next().done) this.#script = null
    if (this.#script === null) stage.clients.isBusy = true
    const events = stage.messageEvents + stage.journal.lines.length
    if (events !== this.#events) this.momentsMs.push(stage.nowMs)
    this.#events = events
  }
}

function nodesCalled(target: string, { nodes, leader }: Stage): StageNode[] {
  if (target === 'all') return nodes
  if (target === 'leader') return leader === null ? [] : [leader]
  return nodes.filter(({ name, role }) => name === target || role === target).slice(0, 1)
}
