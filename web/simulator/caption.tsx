/**
 * The text above the cluster: the narration of the current moment while a story (a scripted,
 * narrated run) plays, or else the state of the cluster in a sentence.
 */
import { FAULTS } from '../../node/testing/scenario/faults.ts'
import type { Stage } from '../../node/testing/scenario/stage.ts'
import { STORIES, type StoryName } from '../../node/testing/scenario/stories.ts'
import type { Props } from './player.ts'

const REPAIRS = ['heal', 'fast', 'thaw', 'start'] as const

export function Caption({ player }: Props) {
  const { stage, scenes, scenario, problem } = player
  const { story } = scenario.value
  const isTold = story !== null && stage.nowMs <= (scenes.value.at(-1)?.atMs ?? -1)
  const place = scenes.value.findLastIndex(({ atMs }) => atMs <= stage.nowMs)
  const [mood, title, text] = isTold
    ? ['story', `${STORIES[story].source} · ${STORIES[story].title}`, scenes.value[place]?.text]
    : summary(stage)
  return (
    <>
      {problem.value !== null && (
        <p class="card bad" role="alert">
          {problem.value}
        </p>
      )}
      <section class="card caption" data-mood={mood} aria-label="What happens" tabIndex={-1}>
        <div role="status">
          <h2>{title}</h2>
          <p>{text}</p>
        </div>
        {isTold ? <SceneButtons {...{ player, story, place }} /> : <QuickButtons player={player} />}
      </section>
    </>
  )
}

function summary(stage: Stage): [mood: string, title: string, text: string] {
  const { leader, nodes, safety } = stage
  if (safety.violation !== null) {
    return ['bad', 'You have found a bug', `${safety.violation}. Please report it with the link.`]
  }
  const able = nodes.filter(({ isUp, isFrozen }) => isUp && !isFrozen)
  const withMajority = able.filter((node) => {
    const reached = able.filter((other) => !stage.isCut(node, other) && !stage.isCut(other, node))
    const votes = new Map(reached.map(({ raft }) => [raft?.self ?? '', true]))
    return node.configuration !== null && node.raft?.tracker.votes(votes) === 'won'
  })
  if (withMajority.length === 0) {
    const wiped = nodes.some(({ role }) => role === 'blank') ? ' A blank node has no vote.' : ''
    return [
      'bad',
      'No majority',
      `Too few voters reach each other, so the cluster commits nothing.${wiped}`,
    ]
  }
  if (leader === null || !withMajority.includes(leader)) {
    return [
      'warn',
      'The majority has no leader',
      'The clients wait. The first node that misses the leader starts an election.',
    ]
  }
  return [
    'good',
    `${leader.name} leads term ${leader.term}`,
    'Three clients add to the counter x and read it. Break any node: each answer is checked.',
  ]
}

function QuickButtons({ player }: Props) {
  const { stage } = player
  const repairs = REPAIRS.filter((verb) =>
    stage.nodes.some((node) => FAULTS[verb].applies(node, stage)),
  )
  return (
    <div class="row">
      <button
        type="button"
        class="danger"
        disabled={stage.leader === null}
        onClick={() => player.act({ verb: 'cut', target: 'leader' })}
      >
        Cut the leader's power
      </button>
      <button type="button" onClick={() => player.act({ verb: 'cut', target: 'all' })}>
        Blackout
      </button>
      <button
        type="button"
        disabled={repairs.length === 0}
        onClick={() => player.act(...repairs.map((verb) => ({ verb, target: 'all' })))}
      >
        Repair all
      </button>
    </div>
  )
}

function SceneButtons({ player, story, place }: Props & { story: StoryName; place: number }) {
  const { scenes, scenario, nextScene, stage } = player
  const before = scenes.value.findLast(({ atMs }) => atMs < stage.nowMs)
  const names = Object.keys(STORIES) as StoryName[]
  const nextStory = names[names.indexOf(story) + 1] ?? null
  const goOn = (): void => {
    if (nextScene !== undefined) player.goToScene(nextScene)
    else player.load({ ...scenario.value, story: nextStory, actions: [] })
  }
  return (
    <div class="row">
      <span class="muted">
        {place + 1} of {scenes.value.length}
      </span>
      <button
        type="button"
        disabled={before === undefined}
        onClick={() => player.stopAt(before?.atMs ?? 0)}
      >
        Back
      </button>
      <button type="button" class="primary" onClick={goOn}>
        {nextScene !== undefined ? 'Next' : nextStory !== null ? 'Next story' : 'Free play'}
      </button>
    </div>
  )
}
