// timeout: 400 s
// long
// registry
/**
 * The installed library in the tools of other projects: `require`, Jest, TypeScript with each kind
 * of module resolution, and esbuild.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type BuildOptions, build } from 'esbuild'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomTopic } from '../../../protocol/secure/topic.ts'
import {
  cleanUp,
  NodeProcess,
  ROOT,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { install, registryAnswers, succeed } from '../../support/process/installed.ts'

const TOOLS = ['jest@30.5.2', 'typescript@5.9.3', '@types/node@26.6.13', 'keyv@6.3.0']
const ENTRIES = ['', '/client', '/cron', '/keyv', '/unstorage', '/chunks', '/testing']
const NO_REQUIRE_OF_ES_MODULES = '--no-experimental-require-module'

const folder = temporaryDirectory()
const env = { NODE_URL: '', NODE_TOPIC: randomTopic(), NODE_TOKEN: '' }

const importing = suite('importing')
importing.after(cleanUp)
const hasRegistry = await registryAnswers(folder)
const test = hasRegistry ? importing : importing.skip

importing.before(async () => {
  if (!hasRegistry) return
  await install(folder, TOOLS)
  // A CommonJS project, as `npm init` and NestJS make.
  write('package.json', '{}')
  const node = new NodeProcess({ topic: env.NODE_TOPIC, args: ['--expect', '1'] })
  env.NODE_URL = (await node.ready()).replace('http', 'ws')
  env.NODE_TOKEN = (await raft(['token', '--role', 'write'])).stdout.trim()
})

function write(name: string, text: string): string {
  writeFileSync(join(folder, name), text)
  return name
}

function node(...args: readonly string[]): Promise<string> {
  return succeed(folder, [process.execPath, ...args], env)
}

test('`require` and `import` give one copy on Node; of two copies, errors are instances of both', async () => {
  const program = write(
    'both.cjs',
    `(async () => {
      const { deepStrictEqual } = require('node:assert')
      for (const entry of ${JSON.stringify(ENTRIES)}) {
        const [one, other] = [require('raft-p2p' + entry), await import('raft-p2p' + entry)]
        const names = (module) => Object.keys(module).filter((name) => name !== '__esModule').sort()
        deepStrictEqual(names(one), names(other))
      }
      const copies = [require('raft-p2p/client'), await import('raft-p2p/client')]
      const servers = [require('raft-p2p'), await import('raft-p2p')]
      const seen = []
      for (const at of [0, 1]) {
        const { RaftError, PutManyError } = copies[1 - at]
        class Own extends RaftError {}
        const error = await copies[at].connect(process.env.NODE_URL, { token: 'wrong' }).catch((e) => e)
        const many = new copies[at].PutManyError([error])
        const usage = await servers[at].createNode({}).catch((e) => e)
        const start = new servers[at].StartError('io', '')
        const { UsageError, StartError } = servers[1 - at]
        seen.push(
          [error, many, new Own(error)].every((one) => one instanceof RaftError),
          many instanceof PutManyError && usage instanceof UsageError && start instanceof StartError,
          ![error instanceof PutManyError, error instanceof Own, usage instanceof RaftError, null instanceof RaftError].includes(true),
        )
      }
      console.log(copies[0].RaftError === copies[1].RaftError ? 'one' : 'two', ...new Set(seen))
    })()`,
  )
  assert.is(await node(program), 'one true')
  assert.is(await node(NO_REQUIRE_OF_ES_MODULES, program), 'two true')
})

test('every CommonJS file, and the agent for a proxy, loads without `require` of ES modules', async () => {
  const program = write(
    'every.cjs',
    `const root = __dirname + '/node_modules/raft-p2p/dist/cjs/'
    for (const file of require('node:fs').globSync('**/*.js', { cwd: root })) require(root + file)
    require(root + 'server/domains/proxy-agent.js')
      .proxyAgent('http://127.0.0.1:1', new AbortController().signal, 1000)
      .then((agent) => console.log(agent.proxy.host))`,
  )
  assert.is(await node(NO_REQUIRE_OF_ES_MODULES, program), '127.0.0.1:1')
})

test('Jest with its defaults runs a client, an adapter and an embedded node', async () => {
  write(
    'app.test.js',
    `const { connect, RaftError } = require('raft-p2p/client')
    const { keyvStore } = require('raft-p2p/keyv')
    const { Keyv } = require('keyv')
    const { NODE_URL, NODE_TOPIC, NODE_TOKEN, RAFT_P2P_DATA_ROOT } = process.env
    jest.setTimeout(120_000)

    test.each(${JSON.stringify(ENTRIES)})('loads %s', (entry) => void require('raft-p2p' + entry))

    test.each([{ topic: NODE_TOPIC }, { token: NODE_TOKEN }])('client %#', async (access) => {
      const db = await connect(NODE_URL, access)
      await db.put('jest', Buffer.from('old'))
      const change = { if: [['jest', 'value', '=', 'old']], do: [['put', 'jest', Buffer.from('new')]] }
      expect((await db.txn(change)).succeeded).toBe(true)
      expect(await db.lock('jest', () => db.get('jest'))).toBe('new')
      await expect(db.increment('jest')).rejects.toBeInstanceOf(RaftError)
      const stop = new AbortController()
      await db.schedule('jest', '* * * * * *', () => stop.abort(), { signal: stop.signal })
      const cache = new Keyv({ store: keyvStore(db) })
      await cache.set('key', { degrees: 21 })
      expect(await cache.get('key')).toEqual({ degrees: 21 })
      db.close()
    })

    test('node', async () => {
      const options = { topic: '${randomTopic()}', data: RAFT_P2P_DATA_ROOT + '/jest', expect: 1 }
      const node = await require('raft-p2p').createNode({ ...options, listen: '127.0.0.1:0' }, { log: false })
      await node.ready()
      const db = await node.client()
      await db.put('key', 'value')
      expect(await db.get('key')).toBe('value')
      expect((await fetch(node.url.replace('ws', 'http'))).status).toBe(200)
      db.close()
      await node.stop()
    })`,
  )
  const result = JSON.parse(await node('node_modules/jest/bin/jest.js', '--json'))
  assert.is(result.numPassedTests, ENTRIES.length + 3)
})

const CLIENT_PROGRAM = `import { type Client, connect } from 'raft-p2p/client'
import { runCoordinator } from 'raft-p2p/cron'
import { keyvStore } from 'raft-p2p/keyv'
import { unstorageDriver } from 'raft-p2p/unstorage'
export async function main(url: string, topic: string): Promise<string | null> {
  const db: Client = await connect(url, { topic, role: 'write', tls: {} })
  // @ts-expect-error: the types are not \`any\`.
  void (() => db.get())
  void [runCoordinator(db), unstorageDriver(db)]
  await keyvStore(db).set('typed', 'yes')
  return db.get('keyv/typed').finally(() => db.close())
}
`
const SERVER_PROGRAM = `${CLIENT_PROGRAM}export { createNode } from 'raft-p2p'
export * from 'raft-p2p/testing'`

const COMPILERS = {
  5: 'node_modules/typescript/bin/tsc',
  7: join(ROOT, 'node_modules/typescript/bin/tsc'),
}

async function compile(version: 5 | 7, files: readonly string[], options: object): Promise<void> {
  const compilerOptions = { strict: true, target: 'es2022', types: ['node'], ...options }
  write('tsconfig.json', JSON.stringify({ files, compilerOptions }))
  await node(COMPILERS[version])
}

test('TypeScript 5 with `module: commonjs` compiles a program that runs', async () => {
  await compile(5, [write('nest.ts', SERVER_PROGRAM)], { module: 'commonjs' })
  const call = `require('./nest.js').main(process.env.NODE_URL, process.env.NODE_TOPIC).then(console.log)`
  assert.is(await node(NO_REQUIRE_OF_ES_MODULES, '-e', call), 'yes')
})

test('with `module: node16`, ES modules and CommonJS have the same types', async () => {
  write('open.cts', `export { connect } from 'raft-p2p/client'\n${SERVER_PROGRAM}`)
  const other = './open.cjs'
  const program = `import type { Client } from 'raft-p2p/client'
import { connect } from '${other}'
export const db: Client = await connect('')`
  await compile(7, [write('use.mts', program)], { module: 'node16', noEmit: true })
})

test('with `moduleResolution: bundler`, `topic` is an option, and a page needs no types of Node', async () => {
  const options = { module: 'esnext', moduleResolution: 'bundler', noEmit: true }
  await compile(7, [write('next.ts', SERVER_PROGRAM)], options)
  await compile(7, [write('page.ts', CLIENT_PROGRAM)], {
    ...options,
    types: [],
    lib: ['esnext', 'dom'],
  })
})

const BUNDLED = `import { connect } from 'raft-p2p/client'
const { NODE_URL, NODE_TOPIC, NODE_TOKEN } = process.env
const attempt = (access) => connect(NODE_URL, access).then(
  (db) => db.put('bundled', '').then(() => 'works').finally(() => db.close()),
  ({ code, message }) => code + ': ' + message,
)
Promise.all([{ token: NODE_TOKEN }, { topic: NODE_TOPIC }].map(attempt)).then((all) => console.log(all.join('\\n')))`

/** What a token gave, and what the topic gave. */
async function bundled(options: BuildOptions, ...flags: readonly string[]): Promise<string[]> {
  const outfile = join(folder, options.format === 'esm' ? 'bundle.mjs' : 'bundle.cjs')
  const stdin = { contents: BUNDLED, resolveDir: folder }
  await build({ stdin, outfile, bundle: true, platform: 'node', ...options })
  return (await node(...flags, outfile)).split('\n')
}

test('in a bundle a token works, and a topic fails with a remedy that works', async () => {
  const js = `const require = (await import('node:module')).createRequire(import.meta.url);`
  for (const options of [{ format: 'cjs' }, { format: 'esm', banner: { js } }] as const) {
    const [token, topic] = await bundled(options)
    assert.is(token, 'works')
    assert.match(`${topic}`, /^native-code: .*--external:raft-p2p.*serverExternalPackages/)
    assert.equal(await bundled({ ...options, external: ['raft-p2p'] }), ['works', 'works'])
  }
})

test('a bundle for browsers does not ignore a topic', async () => {
  const [, topic] = await bundled({ platform: 'browser' }, '--experimental-websocket')
  assert.match(`${topic}`, /^unauthorised: .*cannot use a topic: pass a token/)
})

importing.run()
