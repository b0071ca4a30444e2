/**
 * `picture.ts LINK FILE` saves the dashboard as a PNG. It is a program, so that it can run in the
 * network namespace of a node.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { closeBrowser, openPage } from '../support/browser.ts'
import { shows } from '../support/dashboard.ts'

/** Gives the charts some points. */
const WATCH_MS = 5000

const [, , link = '', path = ''] = process.argv
try {
  const { page } = await openPage(link, { viewport: { width: 1200, height: 780 } })
  await shows(page, 'Health', 'sees it')
  await sleep(WATCH_MS)
  await page.screenshot({ path, fullPage: true })
} finally {
  await closeBrowser()
}
