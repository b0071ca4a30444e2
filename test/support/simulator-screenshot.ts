/** Renews docs/simulator.png from the built page: a new leader sends its first entries. */
import { fileURLToPath } from 'node:url'
import { Playback } from '../../node/testing/scenario/playback.ts'
import { parseScenario } from '../../node/testing/scenario/scenario.ts'
import { closeBrowser, openPage } from './browser.ts'

const LINK = 'seed=4&kill=leader@1s&start=all@1.5s&cut=leader@2.3s'
const HALF_WAY_MS = 22

const playback = new Playback(parseScenario(LINK))
playback.runToEnd()
const elected = playback.stage.journal.lines.findLast(({ kind }) => kind === 'leader')
const atMs = (elected?.atMs ?? 0) + HALF_WAY_MS
const url = new URL(`../../dist/web/simulator.html#${LINK}&at=${atMs}`, import.meta.url)
const { page } = await openPage(url.href, {
  viewport: { width: 1200, height: 820 },
  colorScheme: 'dark',
})
await page.screenshot({
  path: fileURLToPath(new URL('../../docs/simulator.png', import.meta.url)),
  // A gradient makes the file much larger.
  style: 'body { background-image: none !important } .share { display: none !important }',
})
await closeBrowser()
