// timeout: 600 s
// long
// registry
/**
 * Apps for React Router, Next.js and Astro, built by their own tools and deployed on workerd. Each
 * serves the same page: a greeting, a style sheet, and a form that stores a note through a binding.
 * They are workspaces of one project, so that they share one install.
 */
import { spawnSync } from 'node:child_process'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../../support/free-port.ts'
import {
  cleanUp,
  http,
  ROOT,
  runtimeCommand,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import { NPM_QUIETLY, npm, REGISTRY_TRUST, succeed } from '../../../support/process/installed.ts'
import { FunctionNode } from '../function-node.ts'

/** pnpm installs these apps several times faster than npm. */
const PNPM = 'pnpm@12.31.0'
const NO_TELEMETRY = {
  ASTRO_DISABLE_UPDATE_CHECK: 'true',
  ASTRO_TELEMETRY_DISABLED: '1',
  CLOUDFLARE_CF_FETCH_ENABLED: 'false',
  NEXT_TELEMETRY_DISABLED: '1',
  WRANGLER_SEND_ERROR_REPORTS: 'false',
  WRANGLER_SEND_METRICS: 'false',
  npm_config_update_notifier: 'false',
  pnpm_config_update_notifier: 'false',
}
const NOTE = 'Grüße aus 東京'

const project = temporaryDirectory()
let host: FunctionNode

/** Where the apps cannot be installed, this prints the reason to skip. */
async function installApps(): Promise<boolean> {
  cpSync(join(ROOT, 'test/fixtures/frameworks'), project, { recursive: true })
  try {
    const tools = temporaryDirectory()
    await npm(tools, 'install', PNPM, '--prefix', tools, '--fetch-retries=0', ...NPM_QUIETLY)
    const registry = await npm(tools, 'config', 'get', 'registry')
    const pnpm = [process.execPath, join(tools, 'node_modules/pnpm/bin/pnpm.mjs')]
    const flags = ['--ignore-scripts', '--prefer-offline', '--registry', registry]
    await succeed(project, [...pnpm, 'install', ...flags], { ...REGISTRY_TRUST, ...NO_TELEMETRY })
    return true
  } catch (error) {
    console.log(`${error}\nSKIP the frameworks cannot be installed here`)
    return false
  }
}

/** Puts the command into a network namespace that has only loopback, where that is permitted. */
function withoutRoute(command: readonly string[]): readonly string[] {
  const args = ['-n', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh']
  const isPermitted = spawnSync('unshare', [...args, 'true']).status === 0
  return isPermitted ? ['unshare', ...args, ...command] : command
}

/** Returns the app's URL. */
async function buildAndDeploy(app: string): Promise<string> {
  const folder = join(project, app)
  const env = { ...NO_TELEMETRY, XDG_CONFIG_HOME: temporaryDirectory() }
  await succeed(folder, withoutRoute(['npm', 'run', 'build']), env)
  const port = await freePort()
  const flags = ['--engine', 'workerd', '--port', `${port}`, '--data', host.data]
  await succeed(folder, [...runtimeCommand('node'), 'deploy', '.', ...flags])
  return `http://127.0.0.1:${port}`
}

async function read(url: string, path: string, type: string): Promise<string> {
  const { status, headers, text } = await http(url, path)
  assert.is(status, 200, `GET ${path}: ${status} ${text}\n${host.node.running.tail()}`)
  assert.match(`${headers.get('content-type')}`, type)
  return text
}

/**
 * Posts the page's form as a browser without scripts would. Next.js names its server action in a
 * hidden field.
 */
async function submitNote(url: string, page: string): Promise<void> {
  const body = new FormData()
  body.set('note', NOTE)
  for (const [, name = ''] of page.matchAll(/type="hidden" name="([^"]+)"/g)) body.set(name, '')
  const request = { method: 'POST', body, headers: { origin: url }, redirect: 'manual' } as const
  const { status, text } = await http(url, '/', request)
  assert.is(status, 303, `POST /: ${status} ${text}\n${host.node.running.tail()}`)
}

async function check(app: string): Promise<void> {
  const url = await buildAndDeploy(app)
  const page = await read(url, '/?name=Ada', 'text/html')
  assert.match(page, '<h1>Hello, Ada</h1>')
  assert.match(page, '<p>no note</p>')

  const sheet = /href="(\/[^"]+\.css)"/.exec(page)?.[1]
  assert.ok(sheet, `the page links no style sheet: ${page}`)
  assert.match(await read(url, sheet, 'text/css'), 'color:teal')

  await submitNote(url, page)
  assert.match(await read(url, '/', 'text/html'), `<p>${NOTE}</p>`)
}

const frameworks = suite('frameworks on workerd')
const isInstalled = await installApps()
const test = isInstalled ? frameworks : frameworks.skip

frameworks.before(async () => {
  if (isInstalled) host = await new FunctionNode().ready()
})

frameworks.after(async () => {
  await host?.stop()
  await cleanUp()
})

test("React Router with Cloudflare's Vite plugin and a Durable Object", () => check('react-router'))
test('Next.js with OpenNext, a server action and R2', () => check('next'))
test('Astro with KV', () => check('astro'))

frameworks.run()
