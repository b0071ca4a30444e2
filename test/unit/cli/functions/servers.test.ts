/** Which files and folders count as servers, and which stay Workers or sites. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { serverInFolder, serverInModule } from '../../../../functions/build/servers/recognise.ts'
import { type ProjectFiles, writeFiles } from '../../../support/project-files.ts'

const EXPRESS = "import express from 'express'; const app = express(); app.listen(80);"
const parent = mkdtempSync(join(tmpdir(), 'servers-'))
const folderWith = (files: ProjectFiles): string => writeFiles(mkdtempSync(`${parent}/`), files)
test.after(() => rmSync(parent, { recursive: true }))

test('a module that works as a Worker stays one', async () => {
  for (const [code, runtime] of [
    [`${EXPRESS} await fetch('a'); export default app`, 'Node'],
    [
      `${EXPRESS} app.use((q, r) => r.json({ queue: 1, changed: true })); export default app`,
      'Node',
    ],
    ["const app = require('koa')(); app.listen(80); module.exports = app", 'Node'],
    ['const app = { fetch() {} }; Deno.serve(app.fetch); export default app', 'Deno'],
    ["export default { routes: { '/': new Response() } }", 'Bun'],
    ['export default { port: Bun.env.PORT, fetch() {} }', 'Bun'],
    ['export default { fetch: (r, server) => server.upgrade(r), websocket: {} }', 'Bun'],
    ['export default { fetch: () => new Response(Bun.env.A) }', 'Bun'],
    ["export default { fetch: () => new Response(Deno.env.get('A')) }", 'Deno'],
    ["export default { fetch: () => new Response(typeof Bun === 'object' && Bun.env.A) }"],
    ['export default { routes: {}, scheduled() {} }'],
    ['export default { port: 3000, fetch() {} }'],
    ["export default { fetch: () => new Response('Deno.serve() and app.listen(80)') }"],
    ['export default { fetch: () => new Response(`\nDeno.serve(a)`) }'],
    ['export default { routes: {}, fetch(r) { return this.routes[r.url] } }'],
    ['const app = { fetch() {} }; if (import.meta.main) Deno.serve(app.fetch); export default app'],
    [`${EXPRESS} import { httpServerHandler as h } from 'cloudflare:node'; export default h(80)`],
    [`${EXPRESS} export default { scheduled() {} }`],
    ['bus.listen(1); module.exports = { fetch() {} }'],
    ["import * as Cache from 'worktop/cache'; Cache.listen(API.run)"],
    ["import { Application } from '@cfworker/web'; new Application().use(a).listen()"],
    ["bus.listen(1); addEventListener('fetch', () => {})"],
  ]) {
    const found = await serverInModule(join(folderWith({ 'a.js': `${code}` }), 'a.js'), () => {})
    assert.is(found?.server?.runtime, runtime, code)
  }
})

test("a folder's main module follows from its manifests, or from a usual name", async () => {
  const scripts = (all: object) => ({ 'package.json': { scripts: all } })
  for (const [files, main] of [
    [{ 'src/app.ts': EXPRESS }, 'src/app.ts'],
    [{ 'package.json': { main: 'lib' }, 'lib/index.js': EXPRESS }, 'lib/index.js'],
    [{ ...scripts({ start: 'npm run web', web: 'tsc && node web' }), 'web.js': EXPRESS }, 'web.js'],
    [{ ...scripts({ start: 'node dist/a.js', dev: 'tsx watch a.ts' }), 'a.ts': EXPRESS }, 'a.ts'],
    [
      {
        'deno.json': { tasks: { dev: { command: 'deno serve a.ts' } } },
        'a.ts': 'export default a',
      },
      'a.ts',
    ],
    [{ 'index.html': '', 'app.js': 'history.listen(() => {})' }],
    [
      {
        ...scripts({ dev: 'vite' }),
        'bun.lock': '',
        'src/main.ts': 'router.listen(1); export default a',
      },
    ],
  ] as [ProjectFiles, string?][]) {
    const found = await serverInFolder(folderWith(files), () => {})
    assert.is(found?.recognised.split(' in ')[1], main, JSON.stringify(files))
  }
  const unbuilt = serverInFolder(folderWith(scripts({ start: 'node dist/a.js' })), () => {})
  assert.match(await unbuilt.then(String, String), 'dist/a.js, but there is no such file')
})

test.run()
