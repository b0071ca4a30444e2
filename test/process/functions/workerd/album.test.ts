// long
/** The guide's app with D1, R2 and a queue, as it is printed there. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually, http } from '../../../support/process/harness.ts'
import { type AppNode, startApps } from './app-cluster.ts'
import { guide, projectOfGuide } from './chat.ts'

test.after(cleanUp)

test('the commands of the guide print what it shows', async () => {
  const [node] = (await startApps([{}])) as [AppNode]
  const project = projectOfGuide('An app with D1')
  const isShown = (output: string) => assert.match(guide, `\n${output.trimEnd()}\n`)
  isShown((await node.raft('deploy', project, '--host', '127.0.0.1')).replace(/\n.*/s, ''))
  isShown(await node.raft('d1', 'migrate', project))
  assert.is((await http(node.url, '/cat.jpg', { method: 'PUT', body: 'meow' })).text, 'stored\n')
  const listing = async () => (await http(node.url, '/')).text
  await eventually('the row of the consumer', async () => (await listing()) !== '[]')
  isShown(await listing())
  assert.is((await http(node.url, '/cat.jpg')).text, 'meow')
  assert.is((await http(node.url, '/dog.jpg')).status, 404)
})

test.run()
