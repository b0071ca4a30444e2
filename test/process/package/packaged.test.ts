// timeout: 300 s
// long
// registry
/**
 * The package as users have it: packed, and installed into an empty folder without scripts. Each
 * part of the client library works from there in Node, Bun, Deno, and a page of a browser.
 */
import { spawnSync } from 'node:child_process'
import { copyFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { dirname, join } from 'node:path'
import { json } from 'node:stream/consumers'
import { build } from 'esbuild'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  cleanUp,
  eventually,
  NodeProcess,
  ROOT,
  Running,
  type RuntimeName,
  raft,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { install } from '../../support/process/installed.ts'

const BROWSERS = ['chromium', 'chromium-browser', 'google-chrome']
const browser = BROWSERS.find((name) => spawnSync(name, ['--version']).status === 0)

const EXPECTED = {
  transaction: true,
  counter: 5,
  watch: 'new',
  list: '5',
  wrongToken: 'unauthorised',
  lease: null,
  lock: true,
  semaphore: true,
  election: 'here',
  resigned: null,
  once: ['first', 'first'],
  schedule: 0,
  cron: [true, false],
  keyv: { degrees: 21 },
  unstorage: [1, 2],
}

const folder = temporaryDirectory()
let url = ''

const packaged = suite('installed package')
packaged.after(cleanUp)

packaged.before(async () => {
  const { devDependencies, dependencies } = JSON.parse(
    readFileSync(join(ROOT, 'package.json'), 'utf8'),
  )
  const versions = { ...dependencies, ...devDependencies }
  const others = ['croner', 'keyv', 'unstorage'].map((name) => `${name}@${versions[name]}`)
  // Keyv needs it in a page.
  others.push('buffer@6.0.3')
  await install(folder, others)
  copyFileSync(join(ROOT, 'test/fixtures/every-part.js'), join(folder, 'every-part.js'))
  const node = new NodeProcess({
    cli: join(folder, 'node_modules/raft-p2p/dist/node/cli.js'),
    args: ['--expect', '1'],
    data: temporaryDirectory(),
  })
  url = (await node.ready()).replace('http', 'ws')
})

// This file is packed without scripts, so it keeps `prepare`. checkout.test.ts runs a real
// `npm pack`.
packaged('it has no script that npm would run when it is installed', () => {
  const manifest = readFileSync(join(folder, 'node_modules/raft-p2p/package.json'), 'utf8')
  const names = Object.keys(JSON.parse(manifest).scripts)
  assert.equal(
    names.filter((name) => /^(pre|post)?install$/.test(name)),
    [],
  )
})

packaged('source maps find their sources in the package', () => {
  const dist = join(folder, 'node_modules/raft-p2p/dist')
  for (const map of ['client/client.js.map', 'server/node.js.map', 'node/cli.cjs.map']) {
    const { sources } = JSON.parse(readFileSync(join(dist, map), 'utf8')) as { sources: string[] }
    // `package:` marks a line that the bundler makes.
    for (const source of sources.filter((name) => !name.startsWith('package:'))) {
      assert.ok(existsSync(join(dist, dirname(map), source)), `${map}: ${source}`)
    }
  }
})

const COMMANDS: Readonly<Record<RuntimeName, readonly string[]>> = {
  node: [process.execPath],
  bun: [join(ROOT, 'node_modules/.bin/bun')],
  deno: [join(ROOT, 'node_modules/.bin/deno'), 'run', '-A'],
}

for (const [name, command] of Object.entries(COMMANDS)) {
  packaged(`each part works in ${name}`, async () => {
    const call = JSON.stringify({ url, name })
    const program = `import { everyPart } from './every-part.js'
console.log(JSON.stringify(await everyPart(${call})))`
    writeFileSync(join(folder, `${name}.js`), program)
    const running = new Running({ command: [...command, `${name}.js`], cwd: folder })
    const { code } = await running.ended()
    assert.is(code, 0, running.tail())
    assert.equal(JSON.parse(running.stdout), EXPECTED)
  })
}

packaged('the simulator has its page, and replays a link', async () => {
  const cli = join(folder, 'node_modules/.bin/raft-p2p')
  const running = new Running({ command: [cli, 'simulate', 'seed=4&cut=leader@2s'] })
  assert.is((await running.ended()).code, 0, running.tail())
  const printed = running.stdout
  assert.match(printed, /2\.000 s {2}n\d loses power.*leads term.*clients +linearizable/s)
  const [address = ''] = /file:\S+node_modules\S+/.exec(printed) ?? []
  assert.match(readFileSync(new URL(address), 'utf8'), 'Cut the power')
})

if (browser === undefined) console.log('SKIP no browser is installed here')
const page = browser === undefined ? packaged.skip : packaged

page('each part works in a page', async () => {
  const { stdout } = await raft(['token', '--role', 'write', '--topic', TOPIC, '--connect', url])
  const call = JSON.stringify({ url, token: stdout.trim(), name: 'page' })
  const contents = `import { everyPart } from './every-part.js'
const tell = (result) => fetch('/result', { method: 'POST', body: JSON.stringify(result) })
everyPart(${call}).then(tell, (error) => tell(String(error.stack)))`
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: folder },
    bundle: true,
    format: 'esm',
    write: false,
  })
  let result: unknown
  const server = createServer(async (request, response) => {
    if (request.method === 'POST') result = await json(request)
    const isScript = request.url === '/page.js'
    response.setHeader('content-type', isScript ? 'text/javascript' : 'text/html')
    response.end(
      isScript ? outputFiles[0]?.contents : '<script type="module" src="page.js"></script>',
    )
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo
  const running = new Running({
    command: [
      ...[browser ?? '', '--headless', '--no-sandbox', `--user-data-dir=${temporaryDirectory()}`],
      // It may reach nothing but this machine.
      ...[
        '--disable-background-networking',
        '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
      ],
      `http://127.0.0.1:${port}/`,
    ],
  })
  await eventually(
    () => `the result of the page\n${running.tail()}`,
    () => result !== undefined,
  )
  await running.stop()
  server.close()
  assert.equal(result, EXPECTED)
})

packaged.run()
