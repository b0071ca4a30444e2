/**
 * The simulator page (docs/guide/simulator.md): its layout, its keyboard shortcuts, and the
 * animation loop.
 */
import './node-globals.ts'
import '../theme.css'
import './page.css'
import { render } from 'preact'
import { Caption } from './caption.tsx'
import { Clock } from './clock.tsx'
import { Cluster } from './cluster.tsx'
import { History } from './history.tsx'
import { Journal } from './journal.tsx'
import { Logs } from './logs.tsx'
import { Player, type Props } from './player.ts'
import { Share } from './share.tsx'
import { Stories, showStories } from './stories.tsx'

/**
 * One animation frame counts for at most this much real time, so that a tab that was hidden resumes
 * where it was.
 */
const FRAME_MS_MAX = 100

function Page({ player }: Props) {
  return (
    <>
      <header>
        <div>
          <h1>
            Cut the power. <span class="good">Watch it survive.</span>
          </h1>
          <p class="muted">
            This page runs the production code of <b>raft-p2p</b>, write-ahead log included, on
            simulated disks, links and time.
          </p>
        </div>
        <div class="row">
          <button type="button" onClick={showStories}>
            Stories from the paper
          </button>
          <button type="button" onClick={switchTheme}>
            Light / dark
          </button>
        </div>
      </header>
      <main>
        <Caption player={player} />
        <div class="panels">
          <Cluster player={player} />
          <Logs player={player} />
          <History player={player} />
          <Journal player={player} />
        </div>
        <Clock player={player} />
        <Share player={player} />
        <Stories player={player} />
      </main>
    </>
  )
}

function switchTheme(): void {
  const { dataset } = document.documentElement
  const system = matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light'
  dataset.theme = (dataset.theme ?? system) === 'dark' ? 'light' : 'dark'
}

function onKey(event: KeyboardEvent): void {
  const { key, target, altKey, ctrlKey, metaKey, shiftKey } = event
  if (altKey || ctrlKey || metaKey || shiftKey || (target as Element).matches('input, select'))
    return
  if (key === 'ArrowLeft') player.stepBack()
  else if (key === 'ArrowRight') player.stepForward()
  else if (key === ' ' && target === document.body) player.toggle()
  else return
  event.preventDefault()
}

function awaitFrame(lastMs: number): void {
  requestAnimationFrame((nowMs) => {
    player.advance(Math.min(nowMs - lastMs, FRAME_MS_MAX))
    awaitFrame(nowMs)
  })
}

const player = new Player()
player.open(location.hash)
addEventListener('hashchange', () => player.open(location.hash))
addEventListener('keydown', onKey)
render(<Page player={player} />, document.getElementById('page') as HTMLElement)
requestAnimationFrame(awaitFrame)
