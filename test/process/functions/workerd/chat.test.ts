// timeout: 240 s
// long
/** The chat of the guide, as it is printed there, in two pages of Chromium on different nodes. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import * as assert from 'uvu/assert'
import { WORKERD_VERSION } from '../../../../functions/workerd/binary.ts'
import { browserSuite, openPage } from '../../../support/browser.ts'
import { cleanUp, eventually, ROOT, temporaryDirectory } from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { type AppNode, startApps } from './app-cluster.ts'

const guide = readFileSync(join(ROOT, 'docs/guide/stateful.md'), 'utf8')
const test = browserSuite('the chat of the guide')
test.after(cleanUp)

const open = async ({ url }: AppNode) => (await openPage(url)).page
const shows = (page: Page, text: string) =>
  eventually(text, async () => (await page.textContent('pre')) === text)

async function say(page: Page, text: string): Promise<void> {
  await page.fill('input', text)
  await page.press('input', 'Enter')
}

test('two pages talk, and keep their messages when the node of the room is killed', async () => {
  assert.match(guide, `workerd@${WORKERD_VERSION}\n`)
  const files = [...guide.matchAll(/Write `(.+)`:\n\n```\w+\n([\s\S]+?)```\n/g)].map((match) =>
    match.slice(1),
  )
  const [n1, n2, n3] = (await startApps([{}, {}, {}])) as [AppNode, AppNode, AppNode]
  await n1.raft(
    'deploy',
    writeFiles(temporaryDirectory(), Object.fromEntries(files)),
    '--host',
    '127.0.0.1',
  )
  const first = await open(n1)
  await say(first, 'hello')
  await shows(first, 'hello\n')
  const second = await open(n2)
  await say(second, 'grüß dich')
  await shows(first, 'hello\ngrüß dich\n')

  const reconnected = second.waitForEvent('websocket')
  await n1.node.kill()
  await reconnected
  await say(await open(n3), 'still here')
  await shows(second, 'hello\ngrüß dich\nstill here\n')
})

test.run()
