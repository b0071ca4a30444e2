// timeout: 400 s
// long
// registry
/** Servers on the common frameworks answer as on their own runtimes. */

import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, http, temporaryDirectory } from '../../../support/process/harness.ts'
import { NPM_QUIETLY, npm } from '../../../support/process/installed.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { type AppNode, startApps } from '../workerd/app-cluster.ts'
import { type Ask, answers, control, deployed, RUNTIMES } from './control.ts'
import { OWN_URL } from './programs.ts'

const PACKAGES = [
  'express@5.3.0',
  'express4@npm:express@4.22.3',
  'ejs@7.0.2',
  'pug@3.0.4',
  'jade@1.11.0',
  'morgan@1.12.1',
  'koa@3.3.1',
  'fastify@5.12.10',
  'elysia@1.4.32',
]
const EXPRESS = `const app = express().set('view engine', 'ejs')
app.use(require('morgan')('combined'), express.json(), express.static('public'))
app.get('/', (req, res) => res.cookie('a', 'b').render('home', { ip: req.ip }))
app.get('/pug', (req, res) => res.render('home.pug', { ip: req.ip }))
app.post('/echo/:id', (req, res) => res.json([req.params, req.body, req.ip]))
app.get('/fail', () => { throw new Error('failed') })
app.listen(process.env.PORT, '127.0.0.1')`
const PROGRAMS = {
  'jade.cjs': `const express = require('express4')\n${EXPRESS.replace('ejs', 'jade')}`,
  'express.cjs': `const express = require('express4')\n${EXPRESS}\nmodule.exports = app`,
  'express.mjs': `import express from 'express'
    import { createRequire } from 'node:module'
    const require = createRequire(${OWN_URL})
    ${EXPRESS}\nexport default app`,
  'koa.mjs': `import Koa from 'koa'
    import { createReadStream } from 'node:fs'
    new Koa().use((ctx) => {
      if (ctx.path === '/fail') ctx.throw(418)
      ctx.body = ctx.path === '/a.txt' ? createReadStream('public/a.txt') : [ctx.method, ctx.url, ctx.ip]
    }).listen(process.env.PORT, '127.0.0.1')`,
  'fastify.mjs': `import Fastify from 'fastify'
    const app = Fastify({ logger: true })
    app.post('/echo/:id', { schema: { body: { type: 'object' } } }, async (req) => [req.params, req.body, req.ip])
    await app.listen({ port: process.env.PORT })`,
  'elysia.ts': `import { Elysia } from 'elysia'
    new Elysia().get('/', 'home').post('/echo/:id', ({ params, body }) => [params, body])
      .listen({ port: process.env.PORT, hostname: '127.0.0.1' })`,
}
const ASKS: readonly Ask[] = [
  ...['/', '/pug', '/a.txt', '/fail', '/none'],
  ['/a.txt', { headers: { range: 'bytes=1-2' } }],
  ['/a.txt', { method: 'HEAD' }],
  [
    '/echo/7',
    { method: 'POST', body: '{"a":"ü"}', headers: { 'content-type': 'application/json' } },
  ],
]

const folder = writeFiles(temporaryDirectory(), {
  ...PROGRAMS,
  'views/home.ejs': '<p><%= ip %></p>',
  'views/home.pug': 'p= ip',
  'views/home.jade': 'p= ip',
  'public/a.txt': 'static',
  'public/large.txt': 'abc'.repeat(1e6),
})
const flags = ['--prefix', folder, '--ignore-scripts', '--prefer-offline', ...NPM_QUIETLY]
const failure = await npm(folder, 'install', ...PACKAGES, ...flags).then(() => null, String)
if (failure !== null) console.log(`${failure}\nSKIP the frameworks cannot be installed here`)
let app: AppNode
test.before(async () => {
  ;[app] = (await startApps([{}])) as [AppNode]
})
test.after(cleanUp)

for (const file of Object.keys(PROGRAMS)) {
  ;(failure === null ? test : test.skip)(file, async () => {
    const { url, stderr } = await deployed(app, 'app', join(folder, file))
    assert.is(
      stderr.match(/warning: (?!a server runs on one node|.*holds requests).*/g),
      null,
      stderr,
    )
    const isBun = file.endsWith('.ts')
    const real = await control(folder, [...RUNTIMES[isBun ? 'bun' : 'node'], file])
    const names = isBun ? [] : ['content-type', 'content-length']
    assert.equal(await answers(url, ASKS, names), await answers(real, ASKS, names), app.log)
    assert.ok((await http(url, '/large.txt')).text === (await http(real, '/large.txt')).text)
  })
}

test.run()
