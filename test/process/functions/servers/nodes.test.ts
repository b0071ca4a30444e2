// timeout: 300 s
// long
/** A server is one program for all nodes, and starts again when its node is lost. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually, temporaryDirectory } from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { startApps } from '../workerd/app-cluster.ts'
import { chat } from './control.ts'
import { BUN } from './programs.ts'

test.after(cleanUp)

test('three nodes share its variables and sockets, and two go on after a kill', async () => {
  const apps = await startApps([{}, {}, {}])
  const routed = BUN['web.ts']
    .replace('/count', '/fn/bun/count')
    .replace('/api/notes', '/fn/bun/echo')
  const code = `${routed}\nconsole.log('runs here')`
  await apps[0]?.raft('deploy', 'bun', writeFiles(temporaryDirectory(), { ...BUN, 'web.ts': code }))
  for (const [at, app] of apps.entries()) assert.is(await app.ask('count', 'bun'), at + 1)
  for (const app of apps) {
    for (const [size, coding] of [
      [100, null],
      [3000, 'gzip'],
      [300_000, 'gzip'],
    ] as const) {
      const { text, headers } = await app.send('echo', 'bun', {
        method: 'POST',
        body: 'a'.repeat(size),
      })
      assert.equal([text.length, headers.get('content-encoding')], [size, coding])
    }
  }
  const owner = await eventually('the owner', () => apps.find(({ log }) => /runs here/.test(log)))
  const others = apps.filter((app) => app !== owner)
  const [first = '', second] = others.map(({ url }) => `${url}/fn/bun`)
  const heard = await chat(first, second)
  assert.ok(heard.includes('false 6 grüß'))
  await owner.killAll()
  assert.ok((await others[0]?.until('count', undefined, 'bun')) < 4)
  await others[1]?.until('count', undefined, 'bun')
  assert.equal(await chat(first, second), heard)
})

test.run()
