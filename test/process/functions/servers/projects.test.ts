// timeout: 400 s
// long
/** A project starts as its own scripts would start it, or `deploy` says what will differ. */

import { execFileSync } from 'node:child_process'
import { symlinkSync, utimesSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BUILD } from '../../../support/process/disk-cluster.ts'
import { cleanUp, http, ROOT, temporaryDirectory } from '../../../support/process/harness.ts'
import { type ProjectFiles, writeFiles } from '../../../support/project-files.ts'
import { type AppNode, startApps } from '../workerd/app-cluster.ts'
import { control, deployed } from './control.ts'
import { OWN_URL } from './programs.ts'

const NEST = {
  'package.json': {
    scripts: { build: 'nest build', start: 'nest start', 'start:prod': 'node dist/main' },
  },
  'tsconfig.json': {
    compilerOptions: {
      module: 'nodenext',
      rootDir: 'src',
      outDir: 'dist',
      noCheck: true,
      experimentalDecorators: true,
      emitDecoratorMetadata: true,
    },
  },
  'src/main.ts': `import { Controller, Injectable, Module } from '@nestjs/common'
    import { NestFactory } from '@nestjs/core'
    @Injectable()
    class Words { first = 'injected' }
    @Controller()
    class Home { constructor(readonly words: Words) {} }
    @Module({ controllers: [Home], providers: [Words] })
    class App {}
    NestFactory.createApplicationContext(App).then((app) => ${serving('app.get(Home).words?.first')})`,
}

let app: AppNode
test.before(async () => {
  ;[app] = (await startApps([{ ...BUILD }])) as [AppNode]
})
test.after(cleanUp)

function serving(value: string): string {
  return `process.getBuiltinModule('http').createServer(async (_, out) => out.end(JSON.stringify(${value}))).listen(process.env.PORT, '127.0.0.1')`
}

/** Returns the warnings of the deploy. */
async function compare(
  name: string,
  start: string,
  files: ProjectFiles,
  more = {},
): Promise<string> {
  const folder = writeFiles(temporaryDirectory(), {
    'package.json': { scripts: { start }, ...more },
    ...files,
  })
  const { url, stderr } = await deployed(app, name, folder)
  const real = await control(folder, ['sh', '-c', `exec env ${start}`])
  assert.is((await http(url, '/')).text, (await http(real, '/')).text, app.log)
  return stderr
}

test("NestJS's build runs, and one that is old is named", async () => {
  const folder = writeFiles(temporaryDirectory(), NEST)
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'))
  const unbuilt = await app.attempt(['deploy', 'nest', folder])
  execFileSync(join(ROOT, 'node_modules/.bin/tsc'), { cwd: folder })
  const { url, stderr } = await deployed(app, 'nest', folder)
  assert.is((await http(url, '/')).text, '"injected"')
  assert.is(stderr.match(/warning/g)?.length, 1, stderr)
  assert.match(unbuilt.stderr, /is not built\n.*npm run build/)
  utimesSync(join(folder, 'dist/main.js'), 1, 1)
  const named = await deployed(app, 'named', join(folder, 'src/main.ts'))
  assert.match(named.stderr, 'dist/main.js was built before the last change of src/main.ts')
  assert.is((await http(named.url, '/')).text, '"injected"')
})

test("the script's variables and arguments apply, below the settings", async () => {
  const start = `A="a b;c" B='$A' C=\${NONE:-c} node --no-warnings web.js --x=1 "y z" $NONE '' a\\ b 2>&1`
  await compare('script', start, {
    'web.js': serving('[process.env.A, process.env.B, process.env.C, process.argv.slice(2)]'),
  })
  await app.raft('functions', 'set', 'script', 'A', 'set')
  await app.until('', ([first]) => first === 'set', 'script')
})

test("a package's command loads the project's modules and a driver by computed names", async () => {
  await compare(
    'command',
    'node node_modules/tool/cli.js app.js',
    {
      'node_modules/tool/package.json': {},
      'node_modules/tool/cli.js': `const app = require(require('path').resolve(process.argv[2]))
        const load = (name) => require(name)
        ${serving("[await app(), load('driver')]")}`,
      'node_modules/driver/index.js': "module.exports = 'driver'",
      'app.js': `const folder = require('path').join(__dirname, 'routes'); let name = 'a'
        module.exports = async () => [require(folder + '/a'), (await import(folder + '/b.mjs')).default, require('./parts/' + name)]`,
      'routes/a.js': "module.exports = 'a'",
      'routes/b.mjs': "export default await 'b'",
      'parts/a.js': "module.exports = 'part'",
    },
    { dependencies: { driver: '1' } },
  )
})

test('older packages run in sloppy mode, and find their own files', async () => {
  const isStrict = '(function () { return this === undefined })()'
  await compare('old', 'node web.js', {
    'web.js': serving(
      "[require('old'), require('./strict'), require('module').createRequire(__filename)('./a.json')]",
    ),
    'a.json': { a: 1 },
    'strict.js': `'use strict'; module.exports = __dirname && ${isStrict}`,
    'node_modules/old/index.js': `Object.freeze({}).a = undeclared = 1
      module.exports = ['./part.txt'].map((name) => require('fs').readFileSync(require.resolve(name), 'utf8'))`,
    'node_modules/old/part.txt': 'part',
  })
  await compare('output', 'node .output/web.mjs', {
    '.output/web.mjs': `import fs from 'fs'; ${serving(`[${isStrict}, fs.readFileSync(new URL('a.txt', ${OWN_URL}), 'utf8')]`)}`,
    '.output/a.txt': 'public',
  })
})

test('a CommonJS module sees its replacement of a global', async () => {
  await compare('globals', 'node web.js', {
    'web.js': `global.JSON = { __proto__: JSON, own: 1 }
      Object.defineProperty(globalThis, 'Math', { value: { __proto__: Math, own: 2 } })
      Object.assign(global, { Set: class extends Set { static own = 3 } })
      WeakMap = class extends WeakMap { static own = 4 }
      ${serving('[JSON.own, Math.own, Set.own, global.WeakMap.own]')}`,
  })
})

test('a package that writes files is named', async () => {
  const warnings = await compare('writes', 'node web.js', {
    'web.js': serving("typeof require('store').save"),
    'node_modules/store/index.js':
      "exports.save = () => require('fs').writeFileSync('db.json', '')",
  })
  assert.match(warnings, 'the package store writes files')
})

test('a value beyond ASCII in _headers is named, and its pages are served', async () => {
  const folder = writeFiles(temporaryDirectory(), {
    'index.html': 'page',
    _headers: '/*\n  X-Title: Müller\n',
  })
  const { url, stderr } = await deployed(app, 'site', folder)
  assert.is((await http(url, '/')).text, 'page')
  assert.match(stderr, /_headers:2\b.*ASCII/)
})

test('a package gets the files beside its code, or is named', async () => {
  const stderr = await compare('beside', 'node index.js', {
    'index.js': `require('huge'); const { readFileSync } = require('fs')
      ${serving("[readFileSync(require('ui') + '/ui.css', 'utf8'), require('fonts')()]")}`,
    'node_modules/ui/index.js': "module.exports = require('path').resolve(__dirname)",
    'node_modules/ui/ui.css': 'style',
    'node_modules/huge/index.js': 'exports.folder = __dirname',
    'node_modules/huge/data.txt': 'a '.repeat(9e6),
    'node_modules/fonts/index.js': `const load$1 = require('module').createRequire(__filename ?? '/')
      const files = [new URL('./a.txt', require('url').pathToFileURL(__filename)), \`\${__dirname}/b.txt\`]
      module.exports = () => [load$1('./font.cjs'), files.map((one) => require('fs').readFileSync(one, 'utf8'))]`,
    'node_modules/fonts/font.cjs': "module.exports = 'font'",
    'node_modules/fonts/a.txt': 'a',
    'node_modules/fonts/b.txt': 'b',
  })
  assert.equal(stderr.match(/the package \w+/g), ['the package huge'])
})

test("the calls behind prom-client's default metrics answer, and deploy warns of them", async () => {
  const stderr = await compare('metrics', 'node index.js', {
    'index.js': `const collectDefaultMetrics = () => [Object.keys(process.cpuUsage()), Array.isArray(process.getActiveResourcesInfo())]
      ${serving('collectDefaultMetrics()')}`,
  })
  assert.match(stderr, 'collectDefaultMetrics reports')
})

test.run()
