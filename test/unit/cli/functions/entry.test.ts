/** Which module, wrangler file and rules belong together. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { APP, build, refusalOf } from './build.ts'

const entries = suite('main modules and rules')

const SITE = { name: 'app', assets: { directory: 'public' } }
const CONFIG = { ...SITE, vars: { A: 1 }, kv_namespaces: [{ binding: 'KV' }] }
const FILES = {
  'wrangler.jsonc': CONFIG,
  'index.ts': '',
  'public/a': 'a',
  'src/index.ts': "export default 'the code'",
}
const file = 'src/index.ts'

entries('a module gets the bindings of a wrangler file that has no other main', async () => {
  for (const main of [undefined, file]) {
    const project = await build({ ...FILES, 'wrangler.jsonc': { ...CONFIG, main } }, { file })
    const { vars, kv, assets } = project.stored.bindings
    assert.equal(
      [vars, kv, assets?.binding, project.warnings],
      [{ A: 1 }, { KV: 'app-KV' }, null, []],
    )
    assert.match(project.source.code, 'the code')
  }
})

entries("a module in another project's folder stays alone, with a warning", async () => {
  for (const keys of [{ main: 'index.ts' }, { pages_build_output_dir: 'public' }]) {
    const { config, warnings } = await build({ ...FILES, 'wrangler.jsonc': keys }, { file })
    assert.is(config, null)
    assert.match(warnings.join(), 'gets no bindings or settings from')
  }
  const inOwnPackage = await build({ ...FILES, 'src/package.json': {} }, { file })
  assert.equal([inOwnPackage.config, inOwnPackage.warnings], [null, []])
})

entries('a mistake in the file does not take the bindings from a deployed module', async () => {
  const deployed = await build(FILES, { file })
  const files = { ...FILES, 'wrangler.jsonc': { ...CONFIG, varz: 1 } }
  assert.match(await refusalOf(files, { file, deployed }), 'does not support "varz"')
  assert.match(await refusalOf({ ...FILES, 'wrangler.jsonc': '{' }, { file, deployed }), 'JSON')
})

entries('a folder without main takes the module of its deploy script, or warns', async () => {
  const scripts = { deploy: 'tsc && wrangler deploy --minify src/index.ts' }
  assert.match((await build({ ...FILES, 'package.json': { scripts } })).source.code, 'the code')
  const warned = async (more: object) => (await build({ ...FILES, ...more })).warnings.join()
  assert.match(await warned({ 'wrangler.jsonc': SITE }), 'deployed without src/index.ts')
  assert.match(await warned({ [file]: '' }), 'deployed without any code')
  assert.is(await warned({ [file]: '', 'wrangler.jsonc': SITE }), '')
  assert.match(await refusalOf({ 'wrangler.jsonc': { name: 'app' } }), '"main" is missing')
})

entries("a rule matches the import's text, or the file's path", async () => {
  for (const glob of ['*/texts/**', '../texts/*', 'texts/**', './texts/a*', 'texts/']) {
    const { source } = await build({
      'wrangler.jsonc': { ...APP, main: file, rules: [{ type: 'Text', globs: [glob] }] },
      'texts/a.md': '# a',
      'texts/a.js': 'throw 1',
      [file]: `import md from '../texts/a.md'; import js from '../texts/a.js'; export default [md, js]`,
    })
    const loaded = await import(`data:text/javascript,${encodeURIComponent(source.code)}`)
    assert.equal(loaded.default, ['# a', 'throw 1'], glob)
  }
})

const WRANGLER_TEXTS = {
  toml: '# a comment\nname = "app"\nmain = "index.ts"\n[vars]\nA = 1\n',
  jsonc: '// a comment\n{ "name": "app", "main": "index.ts",\n"vars": { "A": 1 } }\n',
}
for (const [extension, text] of Object.entries(WRANGLER_TEXTS)) {
  entries(`a wrangler file may end in .${extension.toUpperCase()}`, async () => {
    const file = `wrangler.${extension.toUpperCase()}`
    assert.equal((await build({ [file]: text }, { file })).stored.bindings.vars, { A: 1 })
  })

  entries(`wrangler.${extension} may have CR line ends`, async () => {
    const file = `wrangler.${extension}`
    const { stored } = await build({ [file]: text.replaceAll('\n', '\r') }, { file })
    assert.equal(stored.bindings.vars, { A: 1 })
  })
}

entries('a main module that ends in .TS is TypeScript', async () => {
  const files = {
    'wrangler.jsonc': { ...APP, main: 'app.TS' },
    'app.TS': "export default { text: 'the code' as string }",
  }
  assert.match((await build(files)).source.code, 'the code')
  assert.is(await refusalOf(files, { engine: 'workerd' }), 'accepted')
})

entries('a main module that ends in .PY is refused as Python', async () => {
  const files = { 'wrangler.jsonc': { ...APP, main: 'app.PY' }, 'app.PY': 'import os' }
  assert.match(await refusalOf(files), 'is Python')
})

entries.run()
