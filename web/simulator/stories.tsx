/**
 * The list of stories: scripted runs that illustrate the figures of the Raft paper. Each is a
 * hyperlink that starts it.
 */
import { formatScenario } from '../../node/testing/scenario/scenario.ts'
import { STORIES, type StoryName } from '../../node/testing/scenario/stories.ts'
import type { Props } from './player.ts'

const FREE_PLAY = { source: 'Free play', title: 'Break it yourself' }

export function Stories({ player }: Props) {
  const scenario = player.scenario.value
  return (
    <nav class="stories" aria-labelledby="stories">
      <h2 id="stories" tabIndex={-1}>
        The Raft paper, figure by figure
      </h2>
      <p class="muted">
        A story only causes faults and makes calls; the nodes do the rest. The figures are from{' '}
        <cite>In Search of an Understandable Consensus Algorithm</cite> (extended version) by Ongaro
        and Ousterhout.
      </p>
      <ul>
        {[...(Object.keys(STORIES) as StoryName[]), null].map((story) => {
          const { source, title } = story === null ? FREE_PLAY : STORIES[story]
          return (
            <li key={story}>
              <a
                class="card"
                href={`#${formatScenario({ ...scenario, story, actions: [] })}`}
                aria-current={story === scenario.story}
                onClick={showCaption}
              >
                <small>{source}</small> {title}
              </a>
            </li>
          )
        })}
      </ul>
    </nav>
  )
}

export function showStories(): void {
  const heading = document.getElementById('stories')
  heading?.focus({ preventScroll: true })
  heading?.scrollIntoView()
}

function showCaption(): void {
  document.querySelector<HTMLElement>('.caption')?.focus({ preventScroll: true })
  scrollTo(0, 0)
}
