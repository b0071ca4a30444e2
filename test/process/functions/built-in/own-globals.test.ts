// long
/**
 * The built-in engine runs bundles that replace or change Node's globals, as the output of
 * Cloudflare's Vite plugin and of OpenNext does.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp } from '../../../support/process/harness.ts'
import { APP, build } from '../../../unit/cli/functions/build.ts'
import { FunctionNode } from '../function-node.ts'

const HANDLER = `export default {
  async fetch(request, env) {
    if (request.url.endsWith('/inner')) return new Response('it runs')
    const key = 'apps/' + request.url.split('/')[4] + '/key'
    await env.lock(key, async () => env.kv.put(key, await (await fetch(request.url + 'inner')).text()))
    return new Response(await env.kv.get(key))
  },
}`
const config = { ...APP, compatibility_date: '2025-01-01', compatibility_flags: ['nodejs_compat'] }
const { source } = await build(
  { 'wrangler.jsonc': config, 'index.ts': HANDLER },
  { engine: 'workerd' },
)
const MODULES = {
  replaced: `globalThis.process = { env: {} }; ${HANDLER}`,
  polyfilled: `${source.workerd?.modules[0]?.content}`,
  assigned: `Object.assign(process, { version: 'v22.14.0', platform: process.platform, arch: process.arch })
    Object.assign(process.versions, { node: '22.14.0', ...process.versions })
    process.versions = { ...process.versions }
    if (process.version !== 'v22.14.0') throw new Error(process.version)
    ${HANDLER}`,
}

for (const runtime of ['node', 'deno', 'bun'] as const) {
  const globals = suite(`a function's own globals, on ${runtime}`)
  let host: FunctionNode
  globals.before(async () => {
    host = await new FunctionNode({ runtime, args: ['--functions-unconfined'] }).ready()
  })
  globals.after(async () => {
    await host.stop()
    await cleanUp()
  })
  for (const [name, code] of Object.entries(MODULES)) {
    globals(`process is ${name}`, async () => {
      assert.equal(
        (await host.deploy(name, code, { allowed: [new URL(host.url).host] })).failed,
        null,
      )
      const answer = await fetch(`${host.url}/fn/${name}/`)
      assert.is(await answer.text(), 'it runs', host.node.running.tail())
      assert.not.match(host.node.running.stderr, 'Uncaught', host.node.running.tail())
    })
  }
  globals.run()
}
