// timeout: 240 s
// long
/** The chat of the guide, as it is printed there, in two pages of Chromium on different nodes. */
import * as assert from 'uvu/assert'
import { WORKERD_VERSION } from '../../../../functions/workerd/binary.ts'
import { browserSuite, openPage } from '../../../support/browser.ts'
import { cleanUp } from '../../../support/process/harness.ts'
import { type AppNode, startApps } from './app-cluster.ts'
import { chatProject, guide, say, shows } from './chat.ts'

const test = browserSuite('the chat of the guide')
test.after(cleanUp)

const open = async ({ url }: AppNode) => (await openPage(url)).page

test('two pages talk, and keep their messages when the node of the room is killed', async () => {
  assert.match(guide, `workerd@${WORKERD_VERSION}\n`)
  const [n1, n2, n3] = (await startApps([{}, {}, {}])) as [AppNode, AppNode, AppNode]
  await n1.raft('deploy', chatProject(), '--host', '127.0.0.1')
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
