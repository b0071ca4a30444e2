// timeout: 300 s
// long
/** A deployed app stays a site or a server. */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../../support/free-port.ts'
import { cleanUp, http, temporaryDirectory } from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { type AppNode, startApps } from '../workerd/app-cluster.ts'

const SERVER = 'require("node:http").createServer((_, out) => out.end("served")).listen(3000)'
const EITHER = { 'index.html': 'home', Procfile: 'web: node lib/web.js', 'lib/web.js': SERVER }

let app: AppNode
test.before(async () => {
  app = (await startApps([{}]))[0] as AppNode
})
test.after(cleanUp)

/** Returns the warnings and the home page. Neither kind may publish the server's code. */
async function deploy(port: number, ...args: string[]): Promise<{ said: string; text: string }> {
  const { code, stderr } = await app.attempt(['deploy', ...args, '--port', `${port}`])
  assert.is(code, 0, stderr)
  const url = `http://127.0.0.1:${port}`
  const { status, text } = await http(url, '/lib/web.js')
  assert.ok(status === 404 || text === 'served', `${status} ${text}`)
  return { said: stderr, text: (await http(url, '/')).text }
}

test('a first deploy says which kind it took, and the advised flag changes that', async () => {
  const folder = writeFiles(temporaryDirectory(), EITHER)
  const port = await freePort()
  const first = await deploy(port, folder)
  assert.match(first.said, 'is taken for a site. For a server, pass --kind server')
  assert.is(first.text, 'home')
  assert.is((await deploy(port, folder, '--kind', 'server')).text, 'served')
  assert.is((await deploy(port, folder)).text, 'served')
  assert.is((await deploy(port, folder, '--kind', 'site')).text, 'home')
  writeFiles(folder, { 'server.js': SERVER })
  const kept = await deploy(port, folder)
  assert.match(kept.said, 'stays a site. For a server, pass --kind server')
  assert.is(kept.text, 'home')
  rmSync(join(folder, 'index.html'))
  const { stderr } = await app.attempt(['deploy', folder])
  assert.match(stderr, /is deployed as a site, but .* holds only a server.*pass --kind server/s)
  assert.is((await deploy(port, folder, '--kind', 'server')).text, 'served')
})

test('a name that is given replaces a server with a folder that is only a site', async () => {
  const port = await freePort()
  await deploy(port, 'shop', writeFiles(temporaryDirectory(), { 'server.js': SERVER }))
  const site = writeFiles(temporaryDirectory(), { 'index.html': 'home' })
  const { said, text } = await deploy(port, 'shop', site)
  assert.match(said, 'shop was a server, and becomes a site')
  assert.is(text, 'home')
})

test.run()
