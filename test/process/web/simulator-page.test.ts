// timeout: 400 s
// long
/**
 * The built page of the simulator, opened from its file in Chromium. The browser asks for reduced
 * motion, so the clock stands until a test moves it.
 */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Page } from 'playwright-core'
import * as assert from 'uvu/assert'
import { type Line, seconds } from '../../../node/testing/scenario/journal.ts'
import { Playback } from '../../../node/testing/scenario/playback.ts'
import { formatScenario, parseScenario } from '../../../node/testing/scenario/scenario.ts'
import { STORIES } from '../../../node/testing/scenario/stories.ts'
import { axeFindings, browserSuite, type OpenPage, openPage } from '../../support/browser.ts'
import { cleanUp, ROOT, raft } from '../../support/process/harness.ts'

const PAGE = pathToFileURL(join(ROOT, 'dist/web/simulator.html')).href
const EVERY_FAULT =
  'seed=4&cut=leader@2s&start=all@3s&slow=n1@3s&freeze=leader@4s&thaw=all@5s&partition=n2@5s' +
  '&wipe=n3@6s&heal=all@7s&kill=leader@8s&start=n6@8s&cut=all@10s&start=all@11s'

let opened: OpenPage | null = null

async function show(link: string): Promise<Page> {
  opened ??= await openPage(PAGE, { reducedMotion: 'reduce', offline: true })
  await opened.page.evaluate((hash) => {
    history.replaceState(null, '', `#${hash}`)
    dispatchEvent(new Event('hashchange'))
  }, link)
  await drawn(opened.page)
  return opened.page
}

async function drawn(page: Page): Promise<void> {
  await page.evaluate('new Promise((done) => setTimeout(() => requestAnimationFrame(done)))')
}

async function press(page: Page, name: string | RegExp): Promise<void> {
  await page.getByRole('button', { name, exact: true }).click()
}

async function traceIn(page: Page): Promise<unknown> {
  await drawn(page)
  const lines = await page.locator('.journal li').allTextContents()
  return [...lines.reverse(), await page.textContent('#fingerprint')]
}

function traceOf(journal: readonly Line[], fingerprint: string): unknown {
  return [...journal.map(({ atMs, text }) => `${seconds(atMs)} ${text}`), fingerprint]
}

const simulator = browserSuite('the page of the simulator')
simulator.after(cleanUp)

simulator(
  'Chromium and Node make the same trace, with every fault and in every story',
  async () => {
    for (const link of [EVERY_FAULT, ...Object.keys(STORIES).map((name) => `story=${name}`)]) {
      const scenario = parseScenario(link)
      const playback = new Playback(scenario)
      playback.runToEnd()
      const { stage } = playback
      const page = await show(formatScenario({ ...scenario, atMs: stage.nowMs }))
      assert.equal(await traceIn(page), traceOf(stage.journal.lines, stage.fingerprint()), link)
    }
  },
)

simulator('the shown command replays what the buttons did', async () => {
  const page = await show('seed=7&at=1s')
  await press(page, "Cut the leader's power")
  await page.getByRole('heading', { name: 'The majority has no leader' }).waitFor()
  await page.getByLabel('Speed').selectOption('1')
  await press(page, 'Play')
  await page.getByRole('heading', { name: /leads term/ }).waitFor()
  await press(page, 'Pause')
  await page.getByRole('slider').fill('3000')
  await press(page, 'Repair all')
  await press(page, /^n2 term/)
  for (const name of ['Slow disk', 'Partition', 'Freeze', 'Kill', 'Wipe', 'Add a node'])
    await press(page, name)
  await page.getByRole('slider').fill('5000')
  const trace = await traceIn(page)
  const [, link = ''] = /^raft-p2p simulate '(.*)'$/.exec(await page.innerText('#command')) ?? []
  assert.is(
    link.replace(/@[\d.]+s/g, ''),
    'seed=7&cut=leader&start=all&slow=n2&partition=n2&freeze=n2&kill=n2&wipe=n2&start=n6&at=5s',
  )
  const { journal, fingerprint, url } = JSON.parse(
    (await raft(['simulate', link, '--json'])).stdout,
  )
  assert.equal(trace, traceOf(journal, fingerprint))
  assert.is(await page.innerText('#link'), url)
})

simulator('a step back undoes a step, and an action in the past replaces the future', async () => {
  const page = await show('kill=n1@2s&at=1s')
  await press(page, 'Step forward')
  const before = await traceIn(page)
  for (let step = 0; step < 12; step++) await page.keyboard.press('ArrowRight')
  assert.not.equal(await traceIn(page), before)
  for (let step = 0; step < 12; step++) await page.keyboard.press('ArrowLeft')
  assert.equal(await traceIn(page), before)
  await press(page, 'Blackout')
  await page.getByRole('heading', { name: 'No majority' }).waitFor()
  await page.waitForURL(/#seed=1&cut=all@[\d.]+s$/)
})

simulator('a story is told by keyboard; page and command report its stale read', async () => {
  const page = await show('seed=1')
  await page.getByRole('link', { name: 'stale read' }).press('Enter')
  await page.getByText('1 of 3').waitFor()
  await page.getByText('✓ Linearizable').waitFor()
  for (const key of ['Tab', 'Enter', 'Enter']) {
    await page.keyboard.press(key)
    await drawn(page)
  }
  await page.getByText('Not linearizable: a read got 0').waitFor()
  assert.equal(await axeFindings(page), [])
  assert.is((await raft(['simulate', 'story=stale-read'])).code, 1)
})

simulator('a malformed link is explained', async () => {
  const page = await show('story=<b>')
  assert.match(await page.getByRole('alert').innerText(), 'there is no story "<b>"')
})

simulator('axe finds nothing in light and dark, and the page fits a phone', async () => {
  const page = await show(`${EVERY_FAULT}&at=4.9s`)
  assert.equal(await axeFindings(page), [])
  await press(page, 'Light / dark')
  await page.setViewportSize({ width: 320, height: 700 })
  await drawn(page)
  assert.is(await page.evaluate('getComputedStyle(document.body).colorScheme'), 'dark')
  assert.equal(await axeFindings(page), [])
  assert.is(await page.evaluate('document.documentElement.scrollWidth'), 320)
})

simulator('the page has logged no error', async () => {
  await show(`${EVERY_FAULT}&at=12s`)
  assert.equal(opened?.errors, [])
})

simulator.run()
