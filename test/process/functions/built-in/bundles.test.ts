// long
/**
 * The modules that `deploy` makes for workerd load and run on the bare workerd, without a cluster.
 */
import { spawnSync } from 'node:child_process'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { findWorkerd } from '../../../../functions/workerd/binary.ts'
import { cleanUp, temporaryDirectory } from '../../../support/process/harness.ts'
import { type ProjectFiles, writeFiles } from '../../../support/project-files.ts'
import { APP, build } from '../../../unit/cli/functions/build.ts'

const bundles = suite('bundles for workerd')
bundles.after(cleanUp)

const WASM = Buffer.from('0061736d01000000', 'hex')
const CALLER = `export default {
  async test(_, env) { console.log('answer', await (await env.APP.fetch('http://app/')).text()) },
}`
const answering = (value: string): string =>
  `export default { fetch: async () => Response.json(${value}) }`

async function answerOf(keys: object, files: ProjectFiles): Promise<unknown> {
  const project = await build(
    { 'wrangler.jsonc': { ...APP, ...keys }, ...files },
    { engine: 'workerd' },
  )
  const { date, flags } = project.stored.bindings.compatibility ?? {}
  const modules = project.source.workerd?.modules ?? []
  const cwd = temporaryDirectory()
  const listed = modules.map(({ name, type, content }, at) => {
    writeFiles(cwd, { [at]: Buffer.from(content, /data|wasm/.test(type) ? 'base64' : 'utf8') })
    return `(name = "${name}", ${type} = embed "${at}")`
  })
  const code =
    modules[0]?.type === 'esModule' ? `modules = [${listed}]` : 'serviceWorkerScript = embed "0"'
  writeFiles(cwd, {
    caller: CALLER,
    config: `using Workerd = import "/workerd/workerd.capnp";
      const config :Workerd.Config = (services = [
        (name = "app", worker = (${code}, compatibilityDate = "${date}", compatibilityFlags = ${JSON.stringify(flags)})),
        (name = "caller", worker = (modules = [(name = "caller", esModule = embed "caller")],
          compatibilityDate = "${date}", bindings = [(name = "APP", service = "app")])),
        (name = "internet", network = (allow = []))]);`,
  })
  const { output } = spawnSync(`${findWorkerd()}`, ['test', 'config', 'caller'], {
    cwd,
    timeout: 20_000,
  })
  const answer = /^answer (.*)/m.exec(output.join('\n'))?.[1]
  assert.ok(answer, output.join('\n'))
  return JSON.parse(answer)
}

bundles('text, data and WebAssembly are modules, however they are imported', async () => {
  const rules = [{ type: 'Data', globs: ['lib/*.dat'] }]
  const answer = await answerOf(
    { rules, compatibility_date: '2023-01-01' },
    {
      'é 1.txt': 'é',
      'a.bin': Uint8Array.of(255),
      'lib/a.dat': 'abc',
      'a.wasm': WASM,
      'node_modules/p/a.wasm': WASM,
      'index.ts': `import text from './é 1.txt'; import bin from './a.bin'; import dat from './lib/a.dat'; import wasm from './a.wasm?module'
      ${answering(`[text, require('./é 1.txt'), new Uint8Array(bin)[0], dat.byteLength,
        ...[wasm, (await import('p/a.wasm')).default].map((one) => one instanceof WebAssembly.Module)]`)}`,
    },
  )
  assert.equal(answer, ['é', 'é', 255, 3, true, true])
})

bundles(
  "Node's modules can be imported and required at old dates, and without a date",
  async () => {
    const files = {
      'node_modules/p/index.js': `require('isomorphic-fetch')
      module.exports = [typeof require('events'), require('node:os').EOL, typeof require('node-fetch').Headers]`,
      'index.ts': `import p from 'p'; import { existsSync } from 'fs'; import { spawn } from 'node:child_process'
      ${answering("[...p, existsSync('/no'), typeof spawn, typeof process.cwd(), Buffer.from('a').length]")}`,
    }
    const flagged = ['2024-09-23', '2025-10-08', '2999-01-01', undefined].map((date) => ({
      compatibility_date: date,
      compatibility_flags: ['nodejs_compat'],
    }))
    for (const keys of [{}, ...flagged]) {
      assert.equal(await answerOf(keys, files), [
        'function',
        '\n',
        'function',
        false,
        'function',
        'string',
        1,
      ])
    }
  },
)

bundles('additional modules keep their paths and are evaluated once', async () => {
  const files = {
    'out/index.js': `import { seen } from './lib/seen.js'; export * from './lib/seen.js'
      const load = (name) => import(name)
      ${answering("[(await load('./lib/late.js')).default, seen]")}`,
    'out/lib/seen.js': 'export const seen = []',
    'out/lib/late.js':
      "import { seen } from './seen.js'; seen.push(1); export { default } from '../a.txt'",
    'out/a.txt': 'text',
  }
  const common = { main: 'out/index.js', rules: [{ type: 'ESModule', globs: ['**/*.js'] }] }
  for (const keys of [
    { no_bundle: true },
    { no_bundle: true, base_dir: '.' },
    { find_additional_modules: true },
  ]) {
    assert.equal(await answerOf({ ...common, ...keys }, files), ['text', [1]])
  }
})

bundles('a service worker is one script, with what it imports', async () => {
  const script = (value: string): string =>
    `addEventListener('fetch', (event) => event.respondWith(Response.json(${value})))`
  const old = await answerOf(
    { compatibility_date: '2022-01-01' },
    {
      'a.html': '<p>',
      'a.bin': 'ab',
      'index.ts': `import html from './a.html'; import bin from './a.bin'; export const unused = 1; ${script('[html, bin.byteLength]')}`,
    },
  )
  assert.equal(old, ['<p>', 2])
  const current = await answerOf(
    {},
    {
      'a.wasm': WASM,
      'index.ts': `import { sep } from 'path'; import wasm from './a.wasm'; ${script('[sep, typeof wasm]')}`,
    },
  )
  assert.equal(current, ['/', 'object'])
})

bundles.run()
