// timeout: 600 s
// long
/** Servers for Node, Deno and Bun answer as on their own runtimes, and say what cannot work. */

import { hash } from 'node:crypto'
import { renameSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { listenOnLoopback } from '../../../../base/streams.ts'
import { BUILD } from '../../../support/process/disk-cluster.ts'
import {
  cleanUp,
  eventually,
  http,
  ROOT,
  Running,
  runtimeCommand,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { type AppNode, projectOf, startApps } from '../workerd/app-cluster.ts'
import {
  type Ask,
  answers,
  chat,
  control,
  deployed,
  folderWith,
  QUIET,
  RUNTIMES,
} from './control.ts'
import { BUN, DENO, NODE } from './programs.ts'

const POST = { method: 'POST', body: 'grüß', headers: { 'user-agent': 'a (b, like c)' } }
let app: AppNode
test.before(async () => {
  ;[app] = (await startApps([{ ...BUILD }])) as [AppNode]
})
test.after(cleanUp)

async function compare(url: string, real: string, asks: readonly Ask[]): Promise<void> {
  assert.equal(await answers(url, asks), await answers(real, asks), app.log)
  assert.equal(await chat(url), await chat(real))
}

test('node:http, with its files but not its secrets', async () => {
  const folder = folderWith(NODE)
  const { url, stdout, stderr } = await deployed(app, 'node', folder)
  assert.match(stdout, 'recognised as a Node server in bin/www')
  for (const text of ['variables are lost', '.env is not', 'server.txt is not'])
    assert.match(stderr, text)
  const files = ['a.txt', 'ü #1%.txt', 'none'].map((name) => `/file/${encodeURIComponent(name)}`)
  const asks: Ask[] = ['/count', '/count', '/tick', '/gzip', '/away', ['/a?b', POST], ...files]
  await compare(url, await control(folder, [...RUNTIMES.node, 'bin/www']), asks)
  assert.match((await http(url, '/list')).text, /^(?!.*(\.env|server\.txt|node_modules)).*a\.txt/)

  await (await fetch(`${url}/events`, { signal: AbortSignal.timeout(20_000) })).body?.cancel()
  await eventually('the end of the stream', async () => (await http(url, '/count')).text === 'NaN')

  assert.is((await http(url, '/exit')).status, 500)
  assert.is((await http(url, '/count')).text, '1')
  const before = Number((await http(url, '/time')).text)
  await app.raft('deploy', 'node', writeFiles(folder, { 'public/a.txt': 'two' }))
  assert.ok(Number((await http(url, '/time')).text) > before, 'a changed file gets another ETag')
})

test('Deno.serve', async () => {
  const folder = folderWith(DENO)
  const { url, stdout } = await deployed(app, 'deno', folder)
  assert.match(stdout, 'recognised as a Deno server in web.ts')
  assert.not.match(stdout, '/fn/')
  const asks: Ask[] = [['/', POST], '/page.txt', '/none.txt', '/chat']
  await compare(url, await control(folder, [...RUNTIMES.deno, 'web.ts']), asks)
})

for (const file of ['', 'exported.ts']) {
  test(`Bun's routes and sockets, from ${file || 'Bun.serve'}`, async () => {
    const folder = folderWith(BUN)
    const { url } = await deployed(app, 'bun', join(folder, file))
    await compare(url, await control(folder, [...RUNTIMES.bun, file || 'web.ts']), [
      ...['/api', '/api/', '/api/a', '/api/a/', '/api/a/%C3%BC%2F', '/api/users/me', '/api/a/b/c'],
      ...['/api/notes?a', '/api/notes/', '/api/off', '/away', '/file/a.txt', '/file/none'],
      ...['HEAD', 'PUT'].map((method): Ask => ['/api/notes', { method }]),
      ['/api/notes', POST],
    ])
    const [, script = ''] = /src="(.*?)"/.exec((await http(url, '/page')).text) ?? []
    assert.match((await http(url, script)).text, 'in the browser')
  })
}

test('other ways to start get the settings, and a Worker can follow', async () => {
  await app.raft('functions', 'set', 'ways', 'WORD', 'set')
  for (const code of [
    "Deno.serve(() => new Response(Deno.env.get('WORD')))",
    'Deno.serve({ port: 0, handler: () => new Response(Deno.env.toObject().WORD) })',
    "import { serve, env } from 'bun'; serve({ fetch: () => new Response(env.WORD) })",
    "import { Hono } from 'npm:hono@4'; Deno.serve(new Hono().all('*', (c) => c.text(process.env.WORD)).fetch)",
    "import { serve } from '@hono/node-server'; serve({ fetch: () => new Response(process.env.WORD) })",
    "import { env } from 'cloudflare:workers'; await env.kv.put('apps/ways/a', 'b'); Deno.serve(() => new Response(env.WORD))",
    'export default { fetch: (_, env) => new Response(env.WORD) }',
  ]) {
    await app.raft('deploy', 'ways', join(folderWith({ 'a.ts': code }), 'a.ts'))
    assert.is((await app.send('', 'ways')).text, 'set', `${code}\n${app.log}`)
  }
  await app.raft('deploy', 'ways', '--rollback')
})

test('a wrangler file gives a server its bindings', async () => {
  const code = `const { env } = require('cloudflare:workers')
    require('http').createServer(async (_, res) => res.end(await env.DB.prepare("select '7' as n").first('n'))).listen(80)`
  await app.raft('deploy', projectOf('bound', code, { d1_databases: [{ binding: 'DB' }] }))
  assert.is(await app.ask('', 'bound'), 7)
})

test('the advised command installs what jsr: and a URL name', async () => {
  const files = { '/mod.ts': "export * from './Word.ts'", '/Word.ts': "export const word = 'jsr'" }
  const manifest = Object.entries(files).map(([path, text]) => [
    path,
    { size: text.length, checksum: `sha256-${hash('sha256', text)}` },
  ])
  const pages: Record<string, string> = {
    ...files,
    '/meta.json': JSON.stringify({ versions: { '1.2.0': {} } }),
    '/1.2.0_meta.json': JSON.stringify({
      exports: { './word': './mod.ts' },
      manifest: Object.fromEntries(manifest),
    }),
  }
  const registry = createServer(({ url = '' }, out) => out.end(pages[url.replace(/.*\//, '/')]))
  const JSR_URL = `http://127.0.0.1:${await listenOnLoopback(registry.unref())}`
  const folder = writeFiles(join(temporaryDirectory(), 'my app'), {
    'main.ts': `import { word } from 'jsr:@own/words@^1/word'; import * as url from '${JSR_URL}/x/mod.ts'
      Deno.serve(() => Response.json(word + url.word))`,
  })
  const { stderr } = await app.attempt(['deploy', folder])
  const PATH = `${join(ROOT, 'node_modules/.bin')}:${process.env.PATH}`
  const install = new Running({
    command: ['sh', '-c', /\(cd .*\)/.exec(stderr)?.[0] ?? 'false'],
    env: { ...QUIET, PATH, JSR_URL, DENO_DIR: temporaryDirectory() },
  })
  assert.is((await install.ended()).code, 0, stderr + install.stderr)
  await app.raft('deploy', folder)
  assert.is(await app.ask('', 'my-app'), 'jsrjsr')
  // Earlier versions of Deno gave the host's folder another name.
  const vendored = join(folder, `vendor/http_127.0.0.1_port_${new URL(JSR_URL).port}`)
  renameSync(vendored, vendored.replace('_port_', '_'))
  await app.raft('deploy', folder)
})

test('what cannot work is named at the deploy, with the alternative', async () => {
  const serve = 'Deno.serve(() => new Response())'
  for (const [code, isDeployed, text] of [
    ['export default { email() {} }', false, /"email" never runs/],
    [`import 'bcrypt'; ${serve}`, false, /bcrypt is a native addon.*bcryptjs/],
    ["import 'bun:sqlite'; Bun.serve({})", false, /cannot import bun:sqlite.*D1/],
    [
      `\nawait Deno.openKv(); ${serve}`,
      false,
      /not start:\n.*Deno.openKv is not available.*env.kv.*a.js:2/s,
    ],
    [`console.error('no KEY'); Deno.exit(3); ${serve}`, false, /no KEY\n.*exited with code 3/],
    [
      'Bun.serve({ fetch: () => Bun.password.hash() })',
      true,
      /a.js:1: Bun.password is not.*scrypt/,
    ],
    [
      "Deno.serve(() => require('fs').writeFileSync('a', ''))",
      true,
      /writeFileSync .* does not last/,
    ],
    // By now the function is on workerd, where it may have only RPC methods.
    ['export default { email() {} }', true, /"email" never runs/],
    ['export default { fetch() {}, email() {} }', true, /"email" never runs/],
  ] as const) {
    const files = { 'a.js': code, 'node_modules/bcrypt/binding.gyp': '' }
    const ended = await app.attempt([
      'deploy',
      'named',
      join(writeFiles(temporaryDirectory(), files), 'a.js'),
    ])
    assert.match(ended.stdout + ended.stderr, text, ended.stderr)
    assert.is(ended.code === 0, isDeployed, code)
  }
  const mail = projectOf('mail', 'export default { fetch() {}, email() {} }')
  assert.match(await app.raft('deploy', mail, '--engine', 'built-in'), '"email" never runs')
})

test('dev reads .env, and follows a file that the server reads', async () => {
  const folder = folderWith({
    'main.ts': "Deno.serve(() => new Response(Deno.env.get('A') + Deno.readTextFileSync('b')))",
    ...{ '.env': 'A=a', b: '1' },
  })
  const dev = new Running({ command: [...runtimeCommand('node'), 'dev', folder, '--port', '0'] })
  const url = await eventually(
    () => dev.stderr,
    () => /http:\S+/.exec(dev.stdout)?.[0],
    60_000,
  )
  assert.is((await http(url, '')).text, 'a1')
  writeFiles(folder, { b: '2' })
  await eventually('the new file', async () => (await http(url, '')).text === 'a2', 60_000)
  dev.child.kill('SIGINT')
  await dev.ended()
})

test.run()
