/**
 * The files that decide what is public, in other encodings and with one slip. Each is understood,
 * or the deploy stops and names it (rule 68).
 */

import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { plain } from '../../../../base/pure/advice.ts'
import { planOf } from '../../../../functions/build/project/plan.ts'
import { projectFiles } from '../../../../functions/build/servers/files.ts'
import { Sources } from '../../../../functions/build/servers/sources.ts'
import { type ProjectFiles, writeFiles } from '../../../support/project-files.ts'

const root = realpathSync(mkdtempSync(join(tmpdir(), 'rp2p-')))
test.after(() => rmSync(root, { recursive: true, force: true }))

const SERVER = 'require("node:http").createServer().listen(3000)\n'
const HANDLER = 'export const onRequest = () => new Response()\n'
const FILES = { 'index.html': '', 'privé/notes.txt': '', '[id].txt': '' }
const KINDS = {
  site: FILES,
  assets: { ...FILES, 'wrangler.json': { name: 'a', assets: { directory: '.' } } },
  server: { ...FILES, 'server.js': SERVER },
}
const wide = (text: string): Buffer => Buffer.from(text, 'utf16le')
const ENCODINGS: Record<string, (text: string) => Uint8Array | string> = {
  'a BOM': (text) => `\ufeff${text}`,
  CRLF: (text) => text.replaceAll('\n', '\r\n'),
  CR: (text) => text.replaceAll('\n', '\r'),
  PowerShell: (text) => wide(`\ufeff${text.replaceAll('\n', '\r\n')}`),
  'UTF-16BE': (text) => wide(`\ufeff${text}`).swap16(),
  'UTF-16 without a BOM': wide,
  'Windows-1252': (text) => Buffer.from(text, 'latin1'),
}

const folderOf = (files: ProjectFiles): string =>
  writeFiles(join(mkdtempSync(join(root, 'a')), 'shop'), files)

/** Returns what a deploy of the folder would publish, and how. */
async function outcomeIn(path: string) {
  const plan = await planOf({ path, name: null, environment: null, mode: 'production', touch() {} })
  const { server } = plan
  const search = { root: path, sources: new Sources(), roomBytes: 1e6, touch() {} }
  const read = server ? projectFiles({ ...search, server }, new Set()) : []
  const { files = {}, ...rules } = plan.assetFiles?.manifest ?? {}
  return {
    names: [...Object.keys(files), ...read.map((one) => one.slice(path.length))].sort(),
    rules: rules as Partial<NonNullable<typeof plan.assetFiles>['manifest']>,
    guarded: plan.config?.assets?.runWorkerFirst,
    kind: plan.recognised?.replace(/ in \S+\/$/, ''),
    warnings: plan.warnings.map((one) => plain(one).replaceAll(/\S*\/shop\//g, '')),
  }
}

const outcomeOf = (files: ProjectFiles) => outcomeIn(folderOf(files))
const refusalIn = (path: string): Promise<string> =>
  outcomeIn(path).then(
    () => 'accepted',
    (error) => `${error.message}\n${error.hint}`,
  )
const refusalOf = (files: ProjectFiles) => refusalIn(folderOf(files))

test('each project file means the same in every encoding', async () => {
  const cases: (readonly [ProjectFiles, name: string, text: string])[] = [
    ...Object.values(KINDS).map((kind) => [kind, '.assetsignore', '# ours\nprivé/\n'] as const),
    [FILES, '_headers', '# all\n/*\n  X-Frame-Options: DENY\n'],
    [FILES, '_redirects', '# moved\n/privé/* / 302\n'],
    [{ ...FILES, 'functions/a.js': HANDLER }, '_routes.json', '{"version":1,\n"include":["/*"]}'],
    [FILES, 'functions/_middleware.js', HANDLER],
    [FILES, 'server.js', SERVER],
    [{ ...FILES, 'lib/odd.js': SERVER }, 'package.json', '{\n"main":"lib/odd.js"}'],
    [FILES, 'wrangler.toml', 'name = "a"\n[assets]\ndirectory = "privé"\n'],
  ]
  for (const [files, name, text] of cases) {
    const wanted = await outcomeOf({ ...files, [name]: text })
    assert.not.equal(wanted, await outcomeOf(files), `${name} has an effect`)
    for (const [encoding, encode] of Object.entries(ENCODINGS))
      assert.equal(
        await outcomeOf({ ...files, [name]: encode(text) }),
        wanted,
        `${name}, ${encoding}`,
      )
  }
})

test('a slip in .assetsignore stops the deploy, and the advised lines work', async () => {
  const slips = [
    ...[
      'privé\\notes.txt',
      '.\\privé',
      './privé/',
      '  privé',
      'privé\t',
      'privé # ours',
      '"privé"',
    ],
    ...['- privé', 'privé,', 'shop/privé', '\ufeffprivé', 'privé/notes.txt/', 'priv\u201a'],
    ...['[id].txt', 'privé, index.html', '*.{bak,txt}'],
  ]
  for (const [kind, files] of Object.entries(KINDS)) {
    for (const slip of kind === 'site' ? slips : slips.slice(0, 2)) {
      const refusal = await refusalOf({ ...files, '.assetsignore': `*.bak\n${slip}\n` })
      const [, name, meant = '', wanted] =
        /\.assetsignore:2: .* match (\S+),.*\n.*?: (.*)\n.*: (.*)/.exec(refusal) ?? []
      assert.ok(name, `${kind}, ${slip}: ${refusal}`)
      const isPublished = async (list: string) =>
        (await outcomeOf({ ...files, '.assetsignore': list })).names.includes(`/${name}`)
      assert.is(await isPublished(meant.replaceAll(' ', '\n')), false, slip)
      if (!slip.includes('*')) assert.is(await isPublished(`*.bak\n${slip}\n${wanted}`), true, slip)
    }
    const decomposed = await outcomeOf({ ...files, '.assetsignore': 'privé'.normalize('NFD') })
    assert.not.match(decomposed.names.join(), 'notes')
    const harmless = 'gone.txt\nold\\ notes\n\\#a\nmy index.html\n*.[ch]\n!index.html\n'
    assert.is(await refusalOf({ ...files, '.assetsignore': harmless }), 'accepted')
  }
})

test('a file that cannot be read, or is in the wrong place, never counts as absent', async () => {
  const pages = { ...FILES, 'functions/a.js': HANDLER }
  const cases: (readonly [ProjectFiles, string])[] = [
    ...Object.values(KINDS).map((kind) => [kind, '.assetsignore'] as const),
    ...['_headers', '_redirects', 'package.json', 'wrangler.toml'].map(
      (one) => [FILES, one] as const,
    ),
    [pages, '_routes.json'],
  ]
  for (const [files, name] of cases) {
    const mixed = Buffer.concat([Buffer.from('# a\n'), wide('privé\r\n')])
    assert.match(await refusalOf({ ...files, [name]: mixed }), `${name}:2 has a NUL`)
    const link = folderOf(files)
    const folder = folderOf(files)
    symlinkSync('gone', join(link, name))
    mkdirSync(join(folder, name))
    for (const path of [link, folder]) assert.match(await refusalIn(path), `${name}: E`)
    if (name === 'package.json') continue
    assert.match(await refusalOf({ ...files, [`${name}.txt`]: '' }), `its name must be ${name}`)
  }
  assert.match(await refusalOf({ ...FILES, '.assetignore': '' }), 'must be .assetsignore')
  assert.match(
    await refusalOf({ ...FILES, 'package.json': '{\n"main": a}' }),
    /package.json.*line 2/,
  )
  for (const files of Object.values(KINDS))
    assert.match(
      await refusalOf({ ...files, 'privé/.assetsignore': '\n*.txt' }),
      ':2 lists privé/notes',
    )
  const above = { 'wrangler.json': { name: 'a', assets: { directory: 'www' } }, 'www/a.txt': '' }
  assert.match(await refusalOf({ ...above, '.assetsignore': 'www/a.txt' }), ':1 lists a.txt')
  assert.is(await refusalOf({ ...above, '.assetsignore': 'www' }), 'accepted')
})

test('a guard that would have no effect stops the deploy, and its password is not shown', async () => {
  const guards = [
    ['_headers', '/*\n  Basic-Auth: ada:hunter2'],
    ['_headers', '/*\n  basic-auth ada:hunter2'],
    ['_headers', '\n/* Basic-Auth: ada:hunter2'],
    ['_headers', '\nBasic-Auth: ada:hunter2'],
    ['_redirects', '\n/privé/* 200! Role=admin'],
    ['_redirects', '\n/privé/* /login 401'],
    ['_redirects', '\n/privé/* /404.html 404!'],
    ['_redirects', '\n/privé/notes.txt /404.html 404'],
    ['_redirects', '\nprivé/* /login 302'],
    ['netlify.toml', '[headers.values]\nBasic-Auth = "ada:hunter2"'],
    ['functions/_middleware.js', '\nexport const onrequest = () => new Response()'],
    ['functions/_middleware.js', '\nconst onRequest = () => new Response()\nonRequest()'],
    ['functions/_middleware.js', '\nexport default () => new Response()'],
  ] as const
  for (const [name, text] of guards) {
    const refusal = await refusalOf({ ...FILES, [name]: text })
    assert.match(refusal, `${name}:2`, text)
    assert.not.match(refusal, 'hunter2')
  }
  const routes = { '_routes.json': { version: 1, include: ['/privé/* '] }, '_worker.js': '' }
  assert.match(await refusalOf({ ...FILES, ...routes }), '_routes.json: "include"')
  const harmless = {
    _headers: '/*\n  Access-Control-Allow-Headers: Authorization\n  # Basic-Auth: a:b',
    _redirects: '/privé/* /404.html 404\n/* /index.html 200\n/ /de 302 Language=de\n/a /b 301!',
    '.htaccess': '<FilesMatch "\\.bak$">\nRequire all denied\n</FilesMatch>',
    'functions/_middleware.js': '// export const onRequest = check',
  }
  assert.is((await outcomeOf({ ...FILES, ...harmless })).rules.redirects?.[0]?.status, 301)
})

test('a guard stops the deploy only if it is meant for a published file', async () => {
  const cases: (readonly [name: string, text: (folder: string) => string])[] = [
    ['_headers', (folder) => `/${folder}/*\n  Basic-Auth: ada:hunter2`],
    ['_headers', (folder) => `https://a.example/${folder.toUpperCase()}\n  Basic-Auth: a:hunter2`],
    ['_redirects', (folder) => `/${folder}/* 200! Role=admin`],
    ['_redirects', (folder) => `/members/* /${folder}/:splat 200! Role=admin`],
    ['netlify.toml', (one) => `[[headers]]\nfor = "/${one}/*"\nvalues = {Basic-Auth = "hunter2"}`],
    ['netlify.toml', (one) => `[[redirects]]\nfrom = "/${one}/*"\nconditions = {Role = ["a"]}`],
    ['staticwebapp.config.json', (one) => `{"routes":[{"route":"/${one}*","allowedRoles":["a"]}]}`],
  ]
  for (const [name, text] of cases) {
    assert.match(await refusalOf({ ...FILES, [name]: text('privé') }), 'restricts access', name)
    const { names, ...rest } = await outcomeOf({ ...FILES, [name]: text('admin') })
    assert.ok(names.includes('/privé/notes.txt'))
    assert.match(rest.warnings.join(), name)
    assert.not.match(JSON.stringify(rest), 'hunter2')
  }
  assert.match(
    await refusalOf({ ...FILES, 'netlify.toml': 'Basic-Auth = broken' }),
    'so the files would be public',
  )
})

test('a file that Apache denies is left out and listed, and a line brings it in', async () => {
  const deny = 'Require all denied'
  const section = (tag: string, argument: string, ...lines: string[]): string =>
    `<${tag} ${argument}>\n${lines.join('\n')}\n</${tag}>\n`
  const rule = (...lines: string[]) => ({ '.htaccess': lines.join('\n') })
  const images = section('FilesMatch', '"\\.(png|txt)$"', 'Allow from all')
  const password = 'AuthType Basic\n'
  const exposed: (readonly [ProjectFiles, string | null])[] = [
    [{ 'empty/.htaccess': deny }, null],
    [{ 'inc/.htaccess': deny, 'inc/a.bak': '', '.assetsignore': '*.bak' }, null],
    [{ '.htaccess': section('Files', '"config.ini"', deny) }, null],
    [{ '.htaccess': password + section('Files', 'login.html', 'Require valid-user') }, null],
    [
      { '.htaccess': section('LimitExcept', 'GET HEAD', deny) + section('Limit', 'PUT', deny) },
      null,
    ],
    [{ 'privé/.htaccess': `Deny from all\n${images}` }, null],
    [{ 'a/.htaccess': deny, 'a/b/.htaccess': 'Require all granted', 'a/b/c': '' }, null],
    [{ 'netlify.toml': '[build.environment]\nROLE = "web"' }, null],
    [{ 'staticwebapp.config.json': '{"routes":[{"allowedRoles":[\n"anonymous"]}]}' }, null],
    [{ 'a/.htaccess': deny, 'a/b/.htaccess': 'Options -Indexes', 'a/b/c': '' }, 'a/b/c'],
    [{ '.htaccess': section('Files', '"*.txt"', deny) }, '[id].txt'],
    [{ '.htaccess': section('Files', 'notes.tx?', deny) }, 'privé/notes.txt'],
    [{ 'privé/.htaccess': password }, 'privé/notes.txt'],
    [{ 'privé/.htaccess': `${password}Require ldap-group cn=staff` }, 'privé/notes.txt'],
    [
      { '.htaccess': password + section('FilesMatch', '^notes', 'Require valid-user') },
      'privé/notes.txt',
    ],
    [
      { '.htaccess': section('RequireAll', '', 'Require all granted', 'Require not ip 192.0.2.1') },
      null,
    ],
    [{ 'privé/.htaccess': section('Limit', 'GET', deny) }, 'privé/notes.txt'],
    [{ 'privé/.htaccess': section('IfModule', 'mod_authz_core.c', deny) }, 'privé/notes.txt'],
    [{ 'privé/.htaccess': `${deny}\n${images}` }, 'privé/notes.txt'],
    [{ 'privé/.htaccess': `Deny from all\n${section('If', 'x', images)}` }, 'privé/notes.txt'],
    [{ 'privé/.htaccess': `${deny}\n${section('FilesMatch', 'txt', deny)}` }, 'privé/notes.txt'],
    [rule(section('FilesMatch', '"^notes"', deny)), 'privé/notes.txt'],
    [rule('RewriteRule ^privé/ - [NC,F,L]'), 'privé/notes.txt'],
    [{ 'privé/.htaccess': 'RewriteRule "^notes\\.txt$" - [R=404]' }, 'privé/notes.txt'],
    [rule('RedirectMatch 403 ^/privé/.*$'), 'privé/notes.txt'],
    [rule('Redirect 404 /privé'), 'privé/notes.txt'],
    [
      rule(
        'RewriteCond %{REQUEST_URI} notes [OR]',
        'RewriteCond %{HTTP_HOST} a',
        'RewriteRule . - [F]',
      ),
      'privé/notes.txt',
    ],
    [rule('RewriteCond %{REMOTE_ADDR} !^10\\.', 'RewriteRule notes - [F]'), 'privé/notes.txt'],
    [rule('RewriteCond %{THE_REQUEST} ^GET\\ /priv', 'RewriteRule ^ - [F]'), 'privé/notes.txt'],
    [rule('RewriteCond %{THE_REQUEST} !\\ HTTP/1\\.1$', 'RewriteRule ^ - [F]'), null],
    [rule(`RewriteCond expr "! -R '10.0.0.0/8'"`, 'RewriteRule notes - [F]'), 'privé/notes.txt'],
    [{ 'privé/.htaccess': deny, '.assetsignore': '.*' }, 'privé/notes.txt'],
    [rule('RewriteCond %{THE_REQUEST} \\.html', 'RewriteRule .* - [R=404]'), null],
    [rule(`RewriteCond expr "%{HTTP_USER_AGENT} =~ /bot/"`, 'RewriteRule .* - [F]'), null],
    [rule('RewriteCond %{HTTP_USER_AGENT} robot', 'RewriteRule .* - [F]'), null],
    [rule('RewriteCond %{HTTP_REFERER} !^https://a', 'RewriteRule txt$ - [F]'), null],
    [rule('RewriteCond %{REQUEST_FILENAME} !-f', 'RewriteRule . - [F]'), null],
    [rule('RewriteRule notes /new [R=301,L]', 'Redirect 404 /pri'), null],
  ]
  for (const kind of [KINDS.site, KINDS.assets]) {
    for (const [files, name] of exposed) {
      const { names, warnings } = await outcomeOf({ ...kind, ...files })
      const what = JSON.stringify(files)
      assert.is(
        warnings.join().includes(name === null ? 'denied by' : `${name} (denied by`),
        name !== null,
        what,
      )
      if (name === null) continue
      assert.not.ok(names.includes(`/${name}`), what)
      assert.ok(
        (await outcomeOf({ ...kind, ...files, '.assetsignore': `!${name}` })).names.includes(
          `/${name}`,
        ),
        what,
      )
    }
  }
})

test("a Worker's assets lack its code and all that is hidden, until a line asks for it", async () => {
  const files = {
    'wrangler.json': { name: 'a', main: 'src/index.js', assets: { directory: '.' } },
    'src/index.js':
      'import "../auth.js"; import a from "../a.json"; import q from "../q.sql"; import b from "../b.bin"; export default { fetch: () => Response.json([a, q, b]) }',
    'auth.js': 'console.log(1)',
    'a.json': {},
    'q.sql': 'select 1',
    'b.bin': 'b',
    ...{
      'index.html': '',
      '.npmrc': '',
      '.aws/credentials': '',
      'talk.key': '',
      '.well-known/a': '',
    },
  }
  const { names, warnings } = await outcomeOf(files)
  assert.equal(names, ['/.well-known/a', '/index.html'])
  const asked = await outcomeOf({ ...files, '.assetsignore': '!a.json\n!auth.js' })
  assert.equal(asked.names, ['/.well-known/a', '/a.json', '/index.html'])
  const allowList = { '.assetsignore': '/*\n!/www\n!/www/**', 'www/a': '', 'www/.npmrc': '' }
  assert.equal((await outcomeOf({ ...files, ...allowList })).names, ['/www/a'])
  assert.match(
    warnings.join(),
    /src\/index.js \(server code\).*\.aws \(hidden\), \.npmrc \(hidden\), a\.json \(data that the server imports\), b\.bin .*q\.sql .*talk.key/,
  )
  assert.ok(
    (await outcomeOf({ ...files, '.assetsignore': '!talk.key' })).names.includes('/talk.key'),
  )
})

test('a folder or a page fragment is no misnamed project file', async () => {
  for (const name of ['_header/logo.svg', '_Headers/a', 'assetignore/a', '_header', '_header.txt'])
    assert.ok((await outcomeOf({ ...FILES, [name]: '<svg/>' })).names.includes(`/${name}`), name)
  assert.match(await refusalOf({ ...FILES, _header: '/*\n  X-A: 1' }), 'its name must be _headers')
})

test('a line of _headers that is probably a slip gets a warning', async () => {
  const around = (line: string) => ({
    ...FILES,
    _headers: `/*\n  Content-Security-Policy: script-src\n${line}\n  X-Frame-Options: DENY\n`,
  })
  for (const [line, isSentEverywhere] of [
    ['    https://cdn.example.com', true],
    ["  https://a.example.com/js/ 'self';", true],
    ['  data: blob:', true],
    ['  X-Title: Müller', true],
    ['  X-A: 1 # why', true],
    ['  https://example.com/*', false],
    ['/a X-A: 1', false],
    ['admin/*', false],
  ] as const) {
    const { rules, warnings } = await outcomeOf(around(line))
    const set = rules.headers?.[0]?.set ?? []
    assert.match(warnings.join(), '_headers:3 ', line)
    assert.is(set.join().includes('x-frame-options'), isSentEverywhere, line)
    assert.not.match(set.join(), 'ü')
  }
  const indented = '  /a\n    X-A: 1\n  https://example.com/*\n    X-A: 2\n/b\nX-A: 3'
  assert.equal((await outcomeOf({ ...FILES, _headers: indented })).warnings, [])
})

test('an archive that cannot be searched gets a warning, unless a line names it', async () => {
  const files = { ...FILES, 'saved.xz': 'packed' }
  assert.match((await outcomeOf(files)).warnings.join(), 'cannot be searched for secrets: saved.xz')
  assert.equal((await outcomeOf({ ...files, '.assetsignore': '!saved.xz' })).warnings, [])
})

test.run()
