// timeout: 600 s
// long
/** Today's `deploy` against a node of 0.1.0: it runs what it can, and refuses the rest aloud. */
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  cleanUp,
  eventually,
  http,
  list,
  NodeProcess,
  raft,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import { haveRelease, releaseCli } from '../../../support/release.ts'
import { projectOf } from './apps.ts'

const old = suite('deploy to 0.1.0')
old.after(cleanUp)

old('a plain module runs; a bundle is refused, and deploy names the node', async () => {
  if (!haveRelease('0.1.0')) return
  const data = temporaryDirectory()
  const args = ['--name', 'n1', '--expect', '1', '--functions', '127.0.0.1:0']
  const url = await new NodeProcess({ cli: releaseCli('0.1.0'), data, args }).ready()
  await eventually('its host', async () => (await list(url, 'functions/.hosts/')).size === 1)
  const folder = projectOf({
    'plain.js': 'export default { fetch: (_, env) => new Response(env.WORD) }',
    'typed.ts': "export default { fetch: (): Response => new Response('typed') }",
  })
  const run = (...given: string[]) => raft([...given, '--data', data, '--json'])
  await run('functions', 'set', 'app', 'WORD', 'plain')
  const plain = await run('deploy', 'app', join(folder, 'plain.js'))
  const [address] = JSON.parse(plain.stdout).urls
  await eventually('the answer', async () => (await http(address, '')).text === 'plain')

  const typed = await run('deploy', 'app', join(folder, 'typed.ts'))
  assert.equal([plain.code, typed.code], [0, 1])
  assert.match(typed.stderr, 'n1 does not serve version 2 as deployed: it runs raft-p2p 0.1.0')
  await eventually('the refusal', async () => (await http(address, '')).status === 503)
  assert.match((await http(address, '')).text, 'upgrade this node')
})

old.run()
