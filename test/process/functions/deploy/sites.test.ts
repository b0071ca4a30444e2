// timeout: 400 s
// long
/** Static sites and Pages projects on a real node, on both engines. */
import { execFileSync } from 'node:child_process'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { pastable } from '../../../../options/data-flag.ts'
import { freePort } from '../../../support/free-port.ts'
import { answersOf, PAGES_ANSWERS, PAGES_FILES } from '../../../support/pages-project.ts'
import {
  cleanUp,
  eventually,
  Running,
  runtimeCommand,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import { type ProjectFiles, writeFiles } from '../../../support/project-files.ts'
import { type AppNode, projectOf, startApps } from '../workerd/app-cluster.ts'

let app: AppNode
test.before(async () => {
  app = (await startApps([{}]))[0] as AppNode
})
test.after(cleanUp)

const folderOf = (name: string, files: ProjectFiles) =>
  writeFiles(join(temporaryDirectory(), name), files)

async function deploy(...args: string[]) {
  const port = await freePort()
  const result = JSON.parse(await app.raft('deploy', ...args, '--port', `${port}`, '--json'))
  const origin = `http://127.0.0.1:${port}`
  const check = async (...lines: string[]) =>
    assert.fixture(await answersOf(origin, lines.join('\n')), lines.join('\n'))
  return { ...result, origin, check }
}

for (const engine of ['workerd', 'built-in']) {
  test(`${engine}: a Pages project answers as under wrangler`, async () => {
    const site = await deploy(folderOf(engine, PAGES_FILES), '--engine', engine)
    assert.match(site.recognised, 'a Pages project with 20 handlers in functions/')
    await site.check(PAGES_ANSWERS)
    const { headers } = await fetch(`${site.origin}/a`)
    assert.is(headers.get('referrer-policy'), 'no-referrer')
    assert.is(headers.get('x-content-type-options'), 'nosniff')
  })

  test(`${engine}: no spelling of a path gets around a middleware`, async () => {
    // Without this route, only some paths run the code first.
    const { 'functions/@[name].js': _, ...files } = PAGES_FILES
    const site = await deploy(folderOf(`few-${engine}`, files), '--engine', engine)
    await site.check(PAGES_ANSWERS.replace(/GET \/@.*\n/, ''))
    for (const path of ['//admin/key.txt', '/%61dmin/key.txt', '/admin%2Fkey.txt'])
      assert.is((await fetch(site.origin + path)).status, 401, path)
  })

  test(`${engine}: _worker.js gets the paths of _routes.json, as a file and a folder`, async () => {
    const worker = (text: string) => `export default { fetch: async () => new Response(${text}) }`
    const many = Array.from({ length: 97 }, (_, at) => `/api/n${at}`)
    const routes = { version: 1, include: ['/api/*', '/one'], exclude: [...many, '/api/a.txt'] }
    const asFolder = {
      '_worker.js/index.js': worker(`(await import(\`./parts/\${'a'.trim()}.js\`)).default`),
      '_worker.js/parts/a.js': 'export default "code"',
    }
    for (const code of [{ '_worker.js': worker('"code"') }, asFolder]) {
      const files = { ...code, '_routes.json': routes, 'api/a.txt': 'a', 'api/b.txt': 'b' }
      const { check } = await deploy(folderOf(`raw-${engine}`, files), '--engine', engine)
      await check('GET /api 200 code', 'GET /api/b.txt 200 code', 'POST /one/ 200 code')
      await check('GET /api/a.txt 200 a', 'GET /two 404', 'GET /api/n96 404')
      await check('GET /_worker.js 404', 'GET /_worker.js/parts/a.js 404', 'GET /_routes.json 404')
    }
  })
}

test('d1 migrate takes the production database of a Pages project', async () => {
  const bound = (database_name: string) => ({ d1_databases: [{ binding: 'DB', database_name }] })
  const config = { name: 'notes', pages_build_output_dir: 'web', ...bound('local') }
  const folder = folderOf('project', {
    'wrangler.json': { ...config, env: { production: bound('live') } },
    'migrations/0001.sql': "CREATE TABLE notes (text); INSERT INTO notes VALUES ('first')",
    'web/index.html': 'home',
    'functions/note.js': `export const onRequest = async ({ env }) =>
      new Response(await env.DB.prepare('SELECT text FROM notes').first('text'))`,
  })
  const { check } = await deploy(folder)
  assert.match(await app.raft('d1', 'migrate', folder), 'live: applied 0001.sql')
  await check('GET /note 200 first', 'GET /some/route 200 home')
})

test('d1 migrate needs no wrangler file if a script names the binding', async () => {
  const folder = folderOf('scripted', {
    'package.json': { scripts: { dev: 'wrangler pages dev public --d1 DB' } },
    'migrations/0001.sql': 'CREATE TABLE notes (text)',
    'public/index.html': 'home',
    'functions/a.js': 'export const onRequest = () => new Response()',
  })
  await deploy(folder)
  assert.match(await app.raft('d1', 'migrate', folder), 'applied 0001.sql')
})

test('the hint for the sources of a site builds and deploys it', async () => {
  const folder = folderOf('My Shop', {
    'package.json': {
      scripts: { build: 'mkdir dist && cp .env dist && printf built >dist/index.html' },
    },
    'index.html': '<script type="module" src="/src/main.tsx"></script>',
    '.env': 'KEY=1',
  })
  const hint = /npm run build.*/.exec((await app.attempt(['deploy', folder])).stderr)?.[0]
  const program = runtimeCommand('node').map(pastable).join(' ')
  const script = `raft-p2p() { ${program} "$@" 2>&1; }; ${hint}`
  const PATH = `${dirname(process.execPath)}:${process.env.PATH}`
  const env = { ...process.env, PATH, npm_config_update_notifier: 'false' }
  const output = `${execFileSync('bash', ['-c', script], { env, cwd: tmpdir() })}`
  assert.match(
    output,
    /left out: \.env .*deployed my-shop, .*recognised as a static site with 1 file/s,
  )
  const { check } = await deploy(join(folder, 'dist'))
  await check('GET / 200 built', 'GET /cart/7 200 built', 'GET /.env 200 built')
})

test('a derived name does not replace a Worker', async () => {
  const files = { 'package.json': { name: 'api' }, 'public/index.html': 'home' }
  const folder = projectOf('api', 'export default { fetch: () => new Response() }', {}, files)
  await app.raft('deploy', folder)
  const { stderr } = await app.attempt(['deploy', join(folder, 'public')])
  assert.match(stderr, 'api is deployed from another kind of project')
  assert.match(await app.raft('deploy', 'api', join(folder, 'public')), 'version 2')
})

test('dev follows a site that becomes a Pages project', async () => {
  const folder = folderOf('grows', { 'index.html': 'home' })
  const port = await freePort()
  const dev = new Running({
    command: [...runtimeCommand('node'), 'dev', folder, '--port', `${port}`],
  })
  const until = (line: string) =>
    eventually(
      () => line + dev.stderr,
      async () => (await answersOf(`http://127.0.0.1:${port}`, line).catch(String)) === line,
      60_000,
    )
  await eventually('the start', () => dev.stdout.includes('recognised as a static site'), 60_000)
  await until('GET /a 200 home')
  for (const name of ['a', 'b']) {
    const code = 'export const onRequest = ({ env }) => new Response(env.WORD)'
    writeFiles(folder, { '.dev.vars': 'WORD=local', [`functions/${name}.js`]: code })
    await until(`GET /${name} 200 local`)
  }
  await until('GET /functions/a.js 404')
  dev.child.kill('SIGINT')
  await dev.ended(30_000)
})

test.run()
