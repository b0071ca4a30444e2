/** How a static site or a Pages project is recognised, and which of its files are published. */
import { generateKeyPairSync } from 'node:crypto'
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { deflateRawSync } from 'node:zlib'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { globOf, match } from '../../../../functions/bindings/url-patterns.ts'
import { type BuildRequest, planOf } from '../../../../functions/build/project/plan.ts'
import type { Kind } from '../../../../functions/build/project/recognise.ts'
import { randomTopic } from '../../../../options/topic.ts'
import { type ProjectFiles, writeFiles } from '../../../support/project-files.ts'

const root = mkdtempSync(join(tmpdir(), 'rp2p-'))
test.after(() => rmSync(root, { recursive: true, force: true }))

const HANDLER = 'export const onRequest = () => new Response()'
const PAGES = { name: 'app', pages_build_output_dir: 'dist' }
const folderOf = (files: ProjectFiles) =>
  writeFiles(join(mkdtempSync(join(root, 'a')), 'Café Shop'), files)

async function plan(path: string, more: Partial<BuildRequest> = {}) {
  const request = { path, name: null, environment: null, mode: 'production', touch() {} } as const
  const made = await planOf({ ...request, ...more })
  return { ...made, files: Object.keys(made.assetFiles?.manifest.files ?? {}).sort() }
}

const refusalOf = (files: ProjectFiles, inner = '') =>
  plan(join(folderOf(files), inner)).then(
    () => 'accepted',
    (error) => `${error} ${error.hint}`,
  )

test('a site is named after its project, and falls back to 404.html or else its index', async () => {
  const folder = folderOf({ 'dist/index.html': '', 'dist/_redirects': '/*  /index.html  200' })
  const summary = async () => {
    const { name, config, warnings } = await plan(join(folder, 'dist'))
    return [name, config?.assets?.notFoundHandling, warnings.length]
  }
  assert.equal(await summary(), ['cafe-shop', 'single-page-application', 0])
  writeFiles(folder, { 'package.json': { name: '@me/web' }, 'dist/404.html': '' })
  assert.equal(await summary(), ['me-web', '404-page', 1])
})

test('no secret is published, by name, content or link, even on request', async () => {
  const { privateKey, publicKey } = generateKeyPairSync('ed25519')
  const pem = privateKey.export({ type: 'pkcs8', format: 'pem' })
  const secrets = {
    '.env': '',
    'a/.ENV.Local': '',
    'prod.env': '',
    'a/.Git/config': '',
    'n1/identity.json': '',
    'n1/wal/1': '',
    'notes.txt': `# ours\n${randomTopic()}`,
    wide: Buffer.from(`\ufeff${randomTopic()}`, 'utf16le'),
    '.well-known/server': pem,
    'account.json': { private_key: pem },
    'a/der': privateKey.export({ type: 'pkcs8', format: 'der' }),
    'a/jwk': privateKey.export({ format: 'jwk' }),
    phrase: 'our own words',
  }
  const doubtful = {
    'Topic.txt': 'some words',
    'talk.KEY': '',
    backup: `${'ab'.repeat(32)}\n`,
    '.npmrc': '',
    'odd-name.js': 'const http = require("node:http")',
    'mail.php': '',
    'manual.html': `<pre>${pem}</pre>`,
    'node_modules/a.js': '',
  }
  const harmless = {
    'index.html': '',
    '.well-known/security.txt': '',
    'topic/index.html': '',
    'functions/add.html': '',
    'public.pem': publicKey.export({ type: 'spki', format: 'pem' }),
    'a.sha256': 'ab'.repeat(32),
    'jose.js': 'text.startsWith("-----BEGIN PRIVATE KEY-----")',
  }
  const folder = folderOf({ ...secrets, ...doubtful, ...harmless, '../outside': '' })
  const links = {
    l1: '.env',
    l2: 'a/.Git/config',
    l3: 'n1/wal',
    'a/up': '..',
    broken: 'none',
    self: 'self',
  }
  for (const [name, target] of Object.entries({ ...links, out: '../outside', home: 'index.html' }))
    symlinkSync(target, join(folder, name))
  const pathsOf = (files: object) =>
    Object.keys(files)
      .map((name) => `/${name}`)
      .sort()
  const topicFile = join(folder, 'phrase')
  const { files, warnings } = await plan(folder, { topicFile })
  assert.equal(files, pathsOf({ ...harmless, home: '' }))
  assert.match(warnings.join(), /n1 \(a data directory\), notes.txt \(a topic\).*!NAME: .npmrc/)
  writeFiles(folder, { '.assetsignore': '!?*\n!backup' })
  const wanted = pathsOf({ ...harmless, ...doubtful, home: '', out: '' })
  assert.equal((await plan(folder, { topicFile })).files, wanted)
  assert.match(
    await refusalOf({ 'index.html': '', 'identity.json': '', topic: '' }),
    'is a data directory',
  )
})

test('an archive with a secret is published only by name', async () => {
  const zipOf = (text: string): Buffer => {
    const head = Buffer.alloc(30)
    const data = deflateRawSync(text)
    head.write('PK\x03\x04')
    head.writeUInt16LE(8, 8)
    head.writeUInt16LE(1, 26)
    return Buffer.concat([head, Buffer.from('a'), data])
  }
  const zips = { 'a.zip': zipOf('a'), 'b.zip': Buffer.concat([zipOf('a'), zipOf(randomTopic())]) }
  const filesWith = async (list: string) =>
    (await plan(folderOf({ ...zips, 'index.html': '', '.assetsignore': list }))).files
  assert.equal(await filesWith('!*.zip'), ['/a.zip', '/index.html'])
  assert.equal(await filesWith('!b.zip'), ['/a.zip', '/b.zip', '/index.html'])
})

test('folders that link to each other are read once more, and no further', async () => {
  const folder = folderOf({ 'index.html': '', 'a/x': '', 'b/y': '' })
  symlinkSync('../b', join(folder, 'a/b'))
  symlinkSync('../a', join(folder, 'b/a'))
  assert.equal((await plan(folder)).files, ['/a/b/y', '/a/x', '/b/a/x', '/b/y', '/index.html'])
})

test('a server with a page beside it is no site', async () => {
  const server = 'require("node:http").createServer().listen(3000)'
  const { recognised, files } = await plan(folderOf({ 'index.html': '', 'server.js': server }))
  assert.equal([recognised, files], ['a Node server in server.js', []])
})

test('a folder that could be either keeps the kind of its app, unless a flag changes it', async () => {
  const server = 'require("./db.js"); require("node:http").createServer().listen(3000)'
  const start = (command: string) => ({ 'package.json': { scripts: { start: command } } })
  const signs: (readonly [ProjectFiles, Kind])[] = [
    [{ Procfile: 'web: node lib/a.js' }, 'site'],
    [{ 'package.json': { scripts: { 'start:prod': 'node lib/a.js' } } }, 'site'],
    [start('node lib/a.js'), 'server'],
    [start('pm2 start lib/a.js'), 'server'],
    [{ 'package.json': { main: 'lib/a.js' } }, 'server'],
    [{ 'server.js': 'require("./lib/a.js")' }, 'server'],
    [{ ...start('node lib/a.js'), 'functions/a.js': HANDLER }, 'site'],
    [{ ...start('node lib/a.js'), '_worker.js': 'export default {}' }, 'site'],
  ]
  for (const [sign, guess] of signs) {
    const folder = folderOf({ 'index.html': '', 'lib/a.js': server, 'lib/db.js': '', ...sign })
    const outcomeOf = async (deployed: Kind | null, kind: Kind | null = null) => {
      const made = await plan(folder, { kind, deployedKind: async () => deployed })
      assert.not.match(made.files.join(), /\.js/)
      return [made.server ? 'server' : 'site', made.warnings.join()] as const
    }
    const [first, said] = await outcomeOf(null)
    assert.is(first, guess, JSON.stringify(sign))
    assert.match(said, `could be a site or a server, and is taken for a ${guess}`)
    for (const [kind, other] of [
      ['site', 'server'],
      ['server', 'site'],
    ] as const) {
      assert.is((await outcomeOf(kind))[0], kind)
      const [taken, warnings] = await outcomeOf(other, kind)
      assert.is(taken, kind)
      assert.not.match(warnings, '--kind')
    }
  }
})

test("a site withholds the server's other processes, and what lies beside its modules", async () => {
  const files = {
    'index.html': '<script src="app/page.js"></script>',
    Procfile: 'web: node app/main.js\nworker: node jobs/mail.js\nrelease: node migrate.js',
    'app/main.js': 'require("./config.js"); require("node:http").createServer().listen(3000)',
    'app/config.js': '',
    'app/settings.json': {},
    'app/page.js': 'fetch("/app/words.json")',
    'app/words.json': {},
    'app/logo.png': '',
    'jobs/mail.js': '',
    'migrate.js': '',
    'seed.js': 'require("./app/config.js")',
  }
  const published = ['/app/logo.png', '/app/page.js', '/app/words.json', '/index.html', '/seed.js']
  const namesIn = async (more = {}) =>
    (await plan(folderOf({ ...files, ...more }))).files.filter((one) => one !== '/Procfile').sort()
  assert.equal(await namesIn(), published)
  const requested = { '.assetsignore': '!app/settings.json\n!app/config.js' }
  assert.equal(await namesIn(requested), [...published, '/app/settings.json'].sort())
})

test('a server that cannot start does not become a site', async () => {
  const deployedKind = async (): Promise<Kind> => 'server'
  for (const files of [{}, { 'dist/a.js': 'console.log(1)' }]) {
    const scripts = { start: 'node dist/a.js' }
    const folder = folderOf({ 'index.html': '', 'package.json': { scripts }, ...files })
    const refusal = await plan(folder, { deployedKind }).catch((error) => `${error} ${error.hint}`)
    assert.match(`${refusal}`, /cafe-shop is deployed as a server, but .*pass --kind site$/s)
    assert.ok((await plan(folder, { deployedKind, kind: 'site' })).site)
  }
  const refusalWith = (files: ProjectFiles) =>
    plan(folderOf(files), { kind: 'server' }).then(String, String)
  assert.match(await refusalWith({ 'index.html': '' }), '--kind server needs a module')
  assert.match(await refusalWith({ 'wrangler.json': PAGES }), '--kind is for a folder without')
})

test('sources are refused with the command that builds them', async () => {
  const vite = { 'index.html': '', 'package.json': { scripts: { build: 'tsc && vite build' } } }
  assert.match(await refusalOf(vite), /npm run build .* deploy '.*Shop\/dist'$/)
  assert.match(await refusalOf({ ...vite, 'vite.config.ts': "outDir: 'www'" }), /Shop\/www'$/)
  assert.match(await refusalOf({ ...vite, 'functions/a.js': HANDLER }), /deploy '.*Shop'$/)
  const hintOf = (request: object) => plan(folderOf(vite), request).catch(({ hint }) => hint)
  assert.match(await hintOf({ mode: 'development' }), "&& raft-p2p dev '")
  assert.match(await hintOf({ name: 'web' }), "&& raft-p2p deploy web '")
  const generated = { 'package.json': { scripts: { build: 'eleventy' } }, '_site/index.html': '' }
  assert.match(await refusalOf(generated), /Shop\/_site'$/)
  const styled = { ...vite, 'package.json': { scripts: { build: 'tailwindcss -o a.css' } } }
  assert.is(await refusalOf(styled), 'accepted')
})

test('a cloudflare.config.ts needs a wrangler file or --kind, also around the folder', async () => {
  const worker = {
    'cloudflare.config.ts': 'export default {}',
    'src/index.ts': 'export default {}',
  }
  const vite = { 'index.html': '', 'package.json': { scripts: { build: 'vite build' } } }
  for (const files of [worker, { ...worker, ...vite }, { ...worker, 'index.html': '' }]) {
    const refusal = await refusalOf(files)
    assert.match(refusal, /has only cloudflare\.config\.ts.*into a wrangler\.jsonc/s)
    assert.not.match(refusal, 'npm run build')
  }
  const warningsOf = async (files: ProjectFiles, path = '', more = {}) =>
    (
      await plan(join(folderOf({ ...worker, ...files }), path), { name: 'app', ...more })
    ).warnings.join()
  const unread = /no bindings or settings from .*cloudflare\.config\.ts/
  const built = { ...vite, 'dist/index.html': '' }
  assert.match(await warningsOf(built, 'dist').catch(String), 'has only cloudflare.config.ts')
  assert.match(await warningsOf(built, 'dist', { kind: 'site' }), unread)
  assert.match(await warningsOf({}, 'src/index.ts'), unread)
  for (const path of ['', 'src/index.ts'])
    assert.is(await warningsOf({ 'wrangler.jsonc': { main: 'src/index.ts' } }, path), '')
})

test('a Pages project is found from its folder or its output, with any wrangler file', async () => {
  const kv = { kv_namespaces: [{ binding: 'KV' }] }
  for (const more of [
    { 'wrangler.json': { ...PAGES, ...kv } },
    { 'wrangler.json': { name: 'app', ...kv } },
    { 'package.json': { name: 'app', scripts: { dev: 'wrangler pages dev ./dist --kv=KV' } } },
  ]) {
    const folder = folderOf({ 'dist/index.html': '', 'functions/a.js': HANDLER, ...more })
    for (const path of [folder, join(folder, 'dist')]) {
      const { name, config, files } = await plan(path)
      assert.equal(
        [name, config?.kv, config?.assets?.runWorkerFirst, files],
        ['app', { KV: null }, ['/a', '/a/'], ['/index.html']],
      )
    }
  }
})

test('a deploy takes the production environment, and dev the top level', async () => {
  const env = { production: { vars: { AT: 'live' } } }
  const folder = folderOf({ 'dist/a': '', 'wrangler.json': { ...PAGES, vars: { AT: 'top' }, env } })
  for (const [request, ...expected] of [
    [{}, 'app', 'live'],
    [{ environment: 'production' }, 'app', 'live'],
    [{ environment: 'preview' }, 'app-preview', 'top'],
    [{ mode: 'development' }, 'app', 'top'],
  ] as const) {
    const { name, config } = await plan(folder, request)
    assert.equal([name, config?.vars.AT], expected)
  }
})

test('server code is not published, unless a page loads it too', async () => {
  const imports = (from: string) => `import '${from}/lib/db.js'; import '${from}/lib/shared.js';`
  for (const code of [
    { 'functions/a.js': imports('..') + HANDLER, 'functions/mail.html': '' },
    { '_worker.js': `${imports('.')} export default {}`, '_worker.js.map': '' },
  ]) {
    const folder = folderOf({
      ...code,
      'wrangler.toml': 'name = "app"\npages_build_output_dir = "."',
      'index.html': '<script type="module" src="lib/shared.js"></script>',
      'lib/db.js': 'import "fs"',
      'lib/shared.js': 'import "./deep.js"',
      'lib/deep.js': '',
    })
    assert.equal((await plan(folder)).files, ['/index.html', '/lib/deep.js', '/lib/shared.js'])
  }
  const alone = await plan(folderOf({ 'functions/[a].js': HANDLER, 'notes.md': '' }))
  assert.equal(alone.files, [])
})

test('routes beyond the limits of workerd give the code more paths, never fewer', async () => {
  const include = Array.from({ length: 60 }, (_, at) => `/${at}/${'a'.repeat(at * 2)}`)
  const files = { '_worker.js': '', '_routes.json': { version: 1, include, exclude: ['/a'] } }
  const rules = (await plan(folderOf(files))).config?.assets?.runWorkerFirst as string[]
  assert.ok(rules.length <= 100 && rules.every(({ length }) => length <= 100))
  assert.ok(include.every((path) => rules.some((rule) => match(globOf(rule), `${path}/`))))
})

test('a binding that no file declares is named', async () => {
  const code = 'export const onRequest = ({ env }) => env.LINKS.get(env.WORD) ?? env["BUCKET"]'
  const { warnings } = await plan(folderOf({ 'functions/a.js': code }))
  assert.match(warnings.join(), 'uses env.LINKS, env.BUCKET without a binding')
})

test('mistakes in a Pages project are named', async () => {
  const base = { 'wrangler.json': PAGES, 'dist/index.html': '', 'functions/a.js': HANDLER }
  for (const [files, text] of [
    [{ 'wrangler.json': { ...PAGES, main: 'a.js' } }, '"main" is for a Worker'],
    [{ 'wrangler.json': { ...PAGES, pages_build_output_dir: 'out' } }, 'out Build the site first'],
    [{ 'dist/_routes.json': { version: 1, include: ['api'] } }, 'paths that begin with /'],
    [{ 'functions/[a-b].js': HANDLER }, 'but is "a-b"'],
    [{ 'functions/a.js': `${HANDLER})` }, 'functions/a.js:1:46'],
  ] as const)
    assert.match(await refusalOf({ ...base, ...files }), text)
})

test.run()
