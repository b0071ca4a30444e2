// timeout: 600 s
// long
// registry
/**
 * The package as npm, pnpm, Yarn and Bun install it, each in a project outside the checkout. From
 * each install a cluster of three runs, with a client and a deployed function.
 */
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomTopic } from '../../../protocol/secure/topic.ts'
import {
  cleanUp,
  eventually,
  http,
  type LogEvent,
  QUICK_ELECTIONS,
  ROOT,
  Running,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import {
  NPM_QUIETLY,
  npm,
  PACKAGE,
  pack,
  REGISTRY_TRUST,
  registryAnswers,
  succeed,
} from '../../support/process/installed.ts'

const TOOLS = ['pnpm@12.30.1', 'yarn@1.22.22', '@yarnpkg/cli-dist@4.19.0']
/** Stands for a later release of dht-rpc, which Yarn would give to hyperdht. */
const OTHER_DHT_RPC = { resolutions: { '**/hyperdht/dht-rpc': '6.26.4' } }

const PROGRAM = `
import { createRequire } from 'node:module'
import { connect } from 'raft-p2p/client'
const [url, topic] = process.argv.slice(2)
const db = await connect(url, { topic })
await db.put('apps/greet/greeting', 'hello')
db.close()

const manifest = createRequire(import.meta.url).resolve('raft-p2p/package.json')
const { loadHyperDht } = await import(manifest.replace('package.json', 'dist/discovery/dht-nodes.js'))
const require = createRequire(manifest)
const isPinned = Object.getPrototypeOf(await loadHyperDht()) === require('dht-rpc')
console.log(isPinned && require('dht-rpc/package.json').version === require(manifest).dependencies['dht-rpc'])`

const FUNCTION = `export default {
  fetch: async (_, env) => new Response(await env.kv.get('apps/greet/greeting')),
}`

/** At this date the bundle needs polyfills from the package's own dependencies. */
const PROJECT = {
  name: 'old',
  main: 'function.ts',
  compatibility_date: '2025-01-01',
  compatibility_flags: ['nodejs_compat'],
}

interface Manager {
  /** The whole command that adds the package. */
  readonly add: readonly string[]
  readonly manifest?: object
  readonly env?: NodeJS.ProcessEnv
  /** Where node_modules/.bin/raft-p2p and node do not do. */
  readonly cli?: readonly string[]
  readonly node?: readonly string[]
}

const tools = temporaryDirectory()
const tool = (path: string): string[] => [process.execPath, join(tools, 'node_modules', path)]
let file = ''
let registry = ''

const managers = suite('package managers')
managers.after(cleanUp)
const hasRegistry = await registryAnswers(tools)
const test = hasRegistry ? managers : managers.skip

managers.before(async () => {
  if (!hasRegistry) return
  writeFileSync(join(tools, 'package.json'), '{}')
  await npm(tools, 'install', ...TOOLS, '--no-bin-links', ...NPM_QUIETLY)
  registry = await npm(tools, 'config', 'get', 'registry')
  file = await pack(tools)
})

async function check({
  add,
  manifest = {},
  env: own = {},
  cli = ['node_modules/.bin/raft-p2p'],
  node = [process.execPath],
}: Manager): Promise<void> {
  const cwd = temporaryDirectory()
  writeFileSync(join(cwd, 'package.json'), JSON.stringify(manifest))
  writeFileSync(join(cwd, 'program.mjs'), PROGRAM)
  writeFileSync(join(cwd, 'function.ts'), FUNCTION)
  await succeed(cwd, add, { ...REGISTRY_TRUST, ...own })

  const topic = randomTopic()
  const env = { ...own, RAFT_P2P_DHT: 'private', RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  writeFileSync(join(cwd, 'wrangler.json'), JSON.stringify(PROJECT))
  const command = [...cli, 'deploy', '--engine', 'workerd', '--data', 'absent']
  const build = new Running({ command, cwd, env })
  await build.exited
  assert.match(build.stderr, 'there is no data directory', `the build fails\n${build.tail()}`)

  const start = (...more: string[]): Running => {
    const flags = ['--log', 'json', '--listen', '127.0.0.1:0', ...QUICK_ELECTIONS, ...more]
    return new Running({ command: [...cli, 'join', topic, ...flags], cwd, env })
  }
  const first = start('--functions', '127.0.0.1:0')
  const nodes = [first, start(), start()]
  try {
    const { url } = await first.waitForEvent('node.listening')
    const served = ({ text }: LogEvent) => /served at (http:\S+)\/fn\//.exec(`${text}`)?.[1]
    const host = served(await first.waitForEvent('functions', (one) => served(one) !== undefined))
    const isPinned = await succeed(cwd, [...node, 'program.mjs', `${url}`, topic], env)
    assert.is(isPinned, 'true', 'hyperdht has the pinned dht-rpc')
    await succeed(cwd, [...cli, 'deploy', 'greet', 'function.ts'], env)
    const answers = async () => (await http(`${host}`, '/fn/greet/')).text === 'hello'
    await eventually(() => `the function answers\n${first.tail()}`, answers)
    assert.not.match(first.stderr, 'dht-failed', first.stderr)
  } finally {
    // Not SIGKILL: it would end only Yarn, and leave the node.
    await Promise.all(nodes.map((one) => one.stop()))
  }
  assert.equal(first.exit, { code: 0, signal: null }, first.tail())
}

test('pnpm', () => {
  const pnpm = tool('pnpm/bin/pnpm.mjs')
  const add = [...pnpm, 'add', file, '--registry', registry]
  return check({ add, env: { pnpm_config_update_notifier: 'false' } })
})

test('Yarn 1, which enforces `engines`', () => {
  const flags = ['--registry', registry, '--non-interactive']
  return check({
    add: [...tool('yarn/bin/yarn.js'), 'add', `file:${file}`, ...flags],
    manifest: OTHER_DHT_RPC,
    env: { YARN_DISABLE_SELF_UPDATE_CHECK: 'true' },
  })
})

test("Yarn 4, with Plug'n'Play", () => {
  const yarn = tool('@yarnpkg/cli-dist/bin/yarn.js')
  return check({
    add: [...yarn, 'add', `raft-p2p@file:${file}`],
    manifest: { resolutions: { 'hyperdht/dht-rpc': '6.26.4' } },
    env: {
      YARN_NPM_REGISTRY_SERVER: registry,
      YARN_ENABLE_TELEMETRY: 'false',
    },
    cli: [...yarn, 'raft-p2p'],
    node: [...yarn, 'node'],
  })
})

test('Bun', () => {
  const add = [join(ROOT, 'node_modules/.bin/bun'), 'add', file, '--registry', registry]
  return check({ add, env: { DO_NOT_TRACK: '1' } })
})

const isCheckout = existsSync(join(PACKAGE, '.git'))
if (!isCheckout) console.log('SKIP this is no git checkout')
const gitTest = isCheckout ? test : managers.skip

gitTest('npm, from a git URL: it builds the last commit', () =>
  check({ add: ['npm', 'install', `git+file://${PACKAGE}`, ...NPM_QUIETLY] }),
)

managers.run()
