// long
/** Bun runs apps on workerd, and refuses one on the built-in engine with advice that works. */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../support/free-port.ts'
import {
  cleanUp,
  eventually,
  http,
  Running,
  raft,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { writeFiles } from '../../support/project-files.ts'
import { type AppNode, startApps } from './workerd/app-cluster.ts'

const ADVICE = /Bun cannot\. Add --engine workerd .*--functions-unconfined .*--unconfined for dev/
let app = ''
const unwrapped = (text: string): string => text.replace(/\s+/g, ' ')
const onBun = (...args: string[]) => new Running({ command: [...runtimeCommand('bun'), ...args] })

function answers(url: string, path: string, running: Running): Promise<unknown> {
  return eventually(
    () => running.tail(),
    async () => (await http(url, path)).text === 'hello',
  )
}

test.before.each(() => {
  const files = { 'hello.js': `export default { fetch: () => new Response('hello') }` }
  app = join(writeFiles(temporaryDirectory(), files), 'hello.js')
})
test.after.each(cleanUp)

test('`start` serves an app on workerd, and a built-in one only with the flag', async () => {
  const data = temporaryDirectory()
  const port = await freePort()
  const url = `http://127.0.0.1:${port}`
  const flags = [
    '--no-lan',
    '--listen=127.0.0.1:0',
    '--s3=127.0.0.1:0',
    `--functions=127.0.0.1:${port}`,
  ]
  const node = onBun('start', '--data', data, ...flags)
  await eventually(
    () => node.tail(),
    () => node.stdout.includes('--peer='),
  )
  const run = (...args: string[]) => raft([...args, '--data', data], { runtime: 'bun' })
  const refused = await run('deploy', 'hello', app)
  assert.is.not(refused.code, 0)
  assert.match(unwrapped(refused.stderr), ADVICE)
  await eventually('the advice in status', async () =>
    ADVICE.test(unwrapped((await run('status')).stdout)),
  )
  const deployed = await run('deploy', 'hello', app, '--engine', 'workerd')
  assert.is(deployed.code, 0, deployed.stderr)
  await answers(url, '/fn/hello/', node)
  await run('deploy', 'plain', app)
  await node.stop()
  await answers(url, '/fn/plain/', onBun('start', '--data', data, '--functions-unconfined'))
})

test('`dev` refuses the built-in engine, and runs with either flag', async () => {
  const refusing = onBun('dev', app, '--port=0')
  await eventually(
    () => refusing.tail(),
    () => ADVICE.test(unwrapped(refusing.stderr)),
  )
  await refusing.stop()
  for (const flag of ['--engine=workerd', '--unconfined']) {
    const port = await freePort()
    const dev = onBun('dev', app, `--port=${port}`, flag)
    await answers(`http://127.0.0.1:${port}`, '/', dev)
    await dev.stop()
  }
})

test('beside Node, only the node on Bun refuses, and is named', async () => {
  const [node, bun] = (await startApps([
    { args: ['--name', 'on-node'] },
    { runtime: 'bun', args: ['--name', 'on-bun'] },
  ])) as [AppNode, AppNode]
  const { stdout, stderr } = await node.attempt(['deploy', 'hello', app])
  assert.match(unwrapped(stdout + stderr), new RegExp(`on-bun.*${ADVICE.source}`))
  await answers(node.url, '/fn/hello/', node.node.running)
  assert.is((await bun.send('', 'hello')).status, 502)
  await eventually('the advice in status', async () =>
    new RegExp(`on-bun.*${ADVICE.source}`).test(unwrapped((await node.attempt(['status'])).stdout)),
  )
  await node.raft('deploy', 'hello', app, '--engine', 'workerd')
  for (const one of [node, bun]) await answers(one.url, '/fn/hello/', one.node.running)
})

test.run()
