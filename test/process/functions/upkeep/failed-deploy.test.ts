// timeout: 300 s
// long
/** Which version a host serves after a restart, if the newest one does not start. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { startNodes } from '../databases/sql-app.ts'
import { type AppNode, projectOf } from '../workerd/app-cluster.ts'

const ENGINES = ['workerd', 'built-in']
/** `deploy` refuses code that cannot start, so this breaks only once the secret is set. */
const FRAGILE = `import { env } from 'cloudflare:workers'; if (env.BREAK) throw new Error('broken')`

function deploy(app: AppNode, engine: string, text: string, start = ''): Promise<string> {
  const code = `${start}; export default { fetch: () => Response.json('${text}') }`
  const files = { [`public/fn/${engine}/page.txt`]: `"${text}"` }
  const project = projectOf(engine, code, { assets: { directory: 'public' } }, files)
  return app.raft('deploy', project, '--engine', engine)
}

test.after(cleanUp)

test('it serves the last version that has started, until a newer one does', async () => {
  const [app] = await startNodes({})
  for (const engine of ENGINES) await deploy(app, engine, 'working')
  await app.node.stop()
  const hostless = app.with({ args: ['--expect', '1', '--no-lan'] })
  await hostless.node.ready()
  for (const engine of ENGINES) {
    await deploy(hostless, engine, 'broken', FRAGILE)
    await hostless.setSecret('BREAK', 'yes', engine)
  }
  await hostless.node.stop()
  app.node.restart()
  for (const engine of ENGINES) {
    await eventually('the host', async () => (await app.send('', engine)).status !== 0)
    assert.is(await app.ask('', engine), 'working')
    assert.is(await app.ask('page.txt', engine), 'working')
    await deploy(app, engine, 'fixed')
    assert.is(await app.ask('', engine), 'fixed')
  }
})

test.run()
