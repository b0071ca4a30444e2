/** What `deploy` makes of a folder, without a cluster. */
import { Cron } from 'croner'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { cloudflareCron } from '../../../../functions/build/project/cron.ts'
import { APP, build, refusalOf } from './build.ts'

const projects = suite('projects')

projects('packages, CommonJS, JSON, text, data, wasm, paths and JSX are bundled', async () => {
  const { source } = await build({
    'wrangler.jsonc': {
      ...APP,
      main: 'index.tsx',
      define: { BUILD: '7' },
      alias: { absent: './lib/word.ts' },
      rules: [{ type: 'Text', globs: ['**/*.md'], fallthrough: true }],
    },
    'tsconfig.json': { compilerOptions: { jsxFactory: 'h', paths: { '~/*': ['./lib/*'] } } },
    'lib/word.ts': "export const word: string = 'word'",
    'node_modules/two/package.json': { exports: { node: './node.js', workerd: './edge.js' } },
    'node_modules/two/edge.js': 'module.exports = process.env.NODE_ENV',
    'a.json': { a: 1 },
    'a.html': '<p>é',
    'a.md': '# a',
    'a.bin': Uint8Array.of(1, 255),
    'a.wasm': Buffer.from('0061736d01000000', 'hex'),
    'index.tsx': `import { sep } from 'path'; import two from 'two'
      import { word } from '~/word'; import { word as aliased } from 'absent'; import json from './a.json'; import html from './a.html'; import md from './a.md'; import bin from './a.bin'; import wasm from './a.wasm?module'
      const h = (tag) => tag
      export default [sep, two, word, aliased, json.a, html, md, [...new Uint8Array(bin)],
        wasm instanceof WebAssembly.Module, <b />, BUILD]`,
  })
  const loaded = await import(`data:text/javascript,${encodeURIComponent(source.code)}`)
  const wanted = ['/', 'production', 'word', 'word', 1, '<p>é', '# a', [1, 255], true, 'b', 7]
  assert.equal(loaded.default, wanted)
  assert.ok(JSON.parse(source.sourceMap ?? '').sources.includes('lib/word.ts'))
})

projects('a build error has its file, line and column', async () => {
  const files = { 'index.ts': "import './lib/a'", 'lib/a.ts': "\nconst é = 1; import 'nowhere'" }
  assert.match(await refusalOf(files), /lib\/a\.ts:2:21: Could not resolve "nowhere"/)
})

projects('only a module that needs no bundling is stored as it is', async () => {
  const code = "import 'node:os'\nexport default {} // as written"
  const stored = async (text: string) => (await build({ 'a.js': text }, { file: 'a.js' })).stored
  assert.is((await stored(code)).code, code)
  for (const more of ["import './index.ts'", 'const a = <b />', `// ${'"'.repeat(500_000)}`]) {
    assert.ok((await stored(`${code}\n${more}`)).bundle, more.slice(0, 20))
  }
  const large = { 'index.ts': "export { default } from './a.bin'", 'a.bin': Buffer.alloc(13 << 20) }
  assert.match(await refusalOf(large), 'a function has at most 16777216 bytes of code')
})

projects('every key of the configuration is used, harmless, or refused by name', async () => {
  const cases: [object, string][] = [
    [{ workers_dev: true, observability: { enabled: true }, upload_source_maps: true }, 'accepted'],
    [{ durable_objects: { bindings: [] }, r2_buckets: [] }, 'accepted'],
    [{ ai: {}, queues: [], exports: {}, unsafe: false }, 'accepted'],
    [{ site: { bucket: '.' } }, '"site" (Workers Sites; use "assets")'],
    [{ kv_namespace: [{ binding: 'A' }] }, '"kv_namespace" (did you mean "kv_namespaces"?)'],
    [{ assets: { directory: '.', base_path: '/a' } }, 'does not support "assets.base_path"'],
    [{ assets: { directory: '.', html_handling: 'auto' } }, '"assets.html_handling" takes one of'],
    [{ assets: { directory: 'dist' } }, 'there is no folder'],
    [{ kv_namespaces: [{ id: 'a' }] }, '"kv_namespaces[0].binding" is missing'],
    [{ vars: { A: 1 }, kv_namespaces: [{ binding: 'A' }] }, 'two bindings have the name A'],
    [{ routes: ['example.com/api/*'] }, 'takes whole hosts'],
    [{ triggers: { crons: ['0 0 * * 0'] } }, 'on Cloudflare 1 is Sunday'],
    [{ triggers: { crons: ['0 0 31 2 *'] } }, 'matches no date'],
    [{ build: { command: 'exit 3' } }, 'it ended with code 3'],
  ]
  for (const [keys, wanted] of cases) {
    assert.match(await refusalOf({ 'wrangler.jsonc': { ...APP, ...keys } }), wanted)
  }
  const { warnings } = await build({ 'wrangler.jsonc': { ...APP, compatibility_flags: ['odd'] } })
  assert.match(warnings.join(), '"odd" has no effect')
})

projects("a build command finds the project's programs, also from a subfolder", async () => {
  const command = 'chmod +x ../node_modules/.bin/make-index && make-index > ../index.ts'
  const { source } = await build({
    'wrangler.jsonc': { ...APP, build: { command, cwd: 'tools' } },
    'tools/empty': '',
    'node_modules/.bin/make-index': `#!/bin/sh\necho 'export default { made: "by the tool" }'`,
  })
  assert.match(JSON.stringify(source), 'by the tool')
})

projects("a build command finds the system's programs when no PATH is set", async () => {
  const { PATH } = process.env
  delete process.env.PATH
  const refusal = await refusalOf({
    'wrangler.jsonc': { ...APP, build: { command: 'ls index.ts' } },
  })
  process.env.PATH = PATH
  assert.is(refusal, 'accepted')
})

projects('an environment has its own name and bindings, in TOML with a BOM too', async () => {
  const toml = `\ufeffname = "app"\r\nmain = "index.ts"\r\nvars = { A = 1, B = 2 }
    [env.test]\nvars = { A = [true] }\nkv_namespaces = [{ binding = "KV", id = "7" }]`
  const options = { file: 'wrangler.toml', environment: 'test' }
  const { config, stored } = await build({ 'wrangler.toml': toml }, options)
  const { vars, kv } = stored.bindings
  assert.equal([config?.name, vars, kv], ['app-test', { A: [true] }, { KV: '7' }])
  const broken = await build({ 'wrangler.toml': '\nname = app' }, options).catch(String)
  assert.match(`${broken}`, 'is not TOML: line 2, column 8')
})

projects("Cloudflare's cron expressions are due when its documentation says", () => {
  // 1 March 2026 is a Sunday.
  const cases = {
    '0 17 * * 1': '1 17:00, 8 17:00',
    '0 17 * * sun': '1 17:00, 8 17:00',
    '10 7 * * 2-6': '2 07:10, 3 07:10',
    '0 0 * * 7': '7 00:00, 14 00:00',
    '0 1 * * 7-1': '1 01:00, 7 01:00',
    '0 1 * * */3': '1 01:00, 4 01:00',
    '0 18 * * 6L': '27 18:00, 24 18:00',
    '0 18 * * friL': '27 18:00, 24 18:00',
    '0 9 * * 2#1': '2 09:00, 6 09:00',
    '59 23 LW * *': '31 23:59, 30 23:59',
    '0 9 15W mar-apr *': '16 09:00, 15 09:00',
    '5/30 23-0 * * *': '1 00:05, 1 00:35',
  }
  for (const [text, wanted] of Object.entries(cases)) {
    const cron = new Cron(cloudflareCron(text).expression, { timezone: 'UTC' })
    const ticks = cron.nextRuns(2, new Date('2026-03-01T00:00:00Z'))
    const shown = ticks.map((at) => `${at.getUTCDate()} ${at.toISOString().slice(11, 16)}`)
    assert.is(shown.join(', '), wanted, text)
  }
})

projects.run()
