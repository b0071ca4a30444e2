// timeout: 500 s
// long
/**
 * The same modules run on workerd alone and on both engines, and must give the same answers.
 * `SHOW=1` prints them.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../../support/free-port.ts'
import { patience } from '../../../support/patience.ts'
import {
  cleanUp,
  DEADLINE_MS,
  ROOT,
  type RuntimeName,
  raft,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import { COMPATIBILITY_DATE, startWorkerd } from '../../../support/workerd.ts'
import { FunctionNode } from '../function-node.ts'
import { Caller } from './caller.ts'
import { type Case, FORMS, HONO, WIRE } from './cases.ts'
import { startOrigin } from './origin.ts'
import { assetsFolder, miniflareAnswers, STORE } from './store-cases.ts'

/** Where these runtimes differ; docs/reference/apps.md says how. */
const EXCEPTIONS = {
  node: [],
  deno: ['a request is passed on', 'a copy is passed on', 'proxy'],
  bun: ['FormData there and back', 'forms', 'a status text beyond Latin-1'],
} satisfies Record<string, string[]>
/**
 * These cases call an origin server on loopback, which is allowed only on the built-in engine.
 */
const CALLS_ORIGIN =
  /passed on$|^fetch |^WebSocket: opened|^a response with (one more header|another body)$|accepts gzip|followed otherwise|^cloudflare:sockets$|^proxy$/

const origin = await startOrigin()
const vars = { GREETING: 'hello', ORIGIN: origin.url }
const API: Record<string, Case> = {}
const MODULES = {
  api: API,
  wire: WIRE,
  hono: HONO,
  'entrypoint-class': FORMS,
  instance: FORMS,
  router: FORMS,
  'service-worker': FORMS,
  store: STORE,
}

const mainOf = (name: string): string => join(ROOT, `test/fixtures/workers/${name}.js`)
const workerd = await startWorkerd(
  Object.fromEntries(
    Object.keys(MODULES).map((name) => {
      const external = ['node:*', 'cloudflare:*']
      const options = { bundle: true, write: false, format: 'esm', external } as const
      const code = buildSync({ entryPoints: [mainOf(name)], ...options }).outputFiles[0]?.text ?? ''
      return [name, { code, vars, isServiceWorker: name === 'service-worker' }]
    }),
  ),
)
for (const name of await (await fetch(`http://127.0.0.1:${workerd.ports.api}`)).json()) {
  const query = `case=${encodeURIComponent(name)}`
  API[name] = async (caller) => JSON.parse((await caller.ask('', { query })).body)
}
const recorded = await miniflareAnswers('2026-04-01')
const references = new Map<string, unknown>()
/** Of the module `wire`. All are also called by their host name on the shared port. */
let ownPort: number
const data = temporaryDirectory()
/** The node that runs now. Each runtime takes over the data directory with its functions. */
let current: { engine: string; runtime: RuntimeName; host: FunctionNode } | undefined

async function outcome(run: Case, module: string, port: number): Promise<unknown> {
  const caller = new Caller(port, `${module}.localhost`)
  let timer: NodeJS.Timeout | undefined
  const late = new Promise((_, reject) => {
    timer = setTimeout(reject, DEADLINE_MS * patience(), new Error(`no answer at port ${port}`))
  })
  return Promise.race([run(caller), late]).finally(() => {
    clearTimeout(timer)
    caller.close()
  })
}

async function referenceOf(module: string, name: string, run: Case): Promise<unknown> {
  if (module === 'store') return recorded[name]
  const key = `${module}: ${name}`
  if (references.has(key)) return references.get(key)
  const answer = await outcome(run, module, workerd.ports[module] as number)
  if (process.env.SHOW) console.log(key, JSON.stringify(answer))
  // A mistake in a module would fail alike on both sides.
  assert.not.match(JSON.stringify(answer), '500 Internal')
  references.set(key, answer)
  return answer
}

async function deploy(name: string, engine: string): Promise<void> {
  const folder = temporaryDirectory()
  const bindings = name === 'store' && {
    kv_namespaces: [{ binding: 'KV', id: 'cases' }],
    assets: { directory: assetsFolder(), binding: 'ASSETS' },
  }
  const config = {
    name,
    main: mainOf(name),
    compatibility_date: COMPATIBILITY_DATE,
    compatibility_flags: ['enable_request_signal'],
    vars,
  }
  writeFileSync(join(folder, 'wrangler.jsonc'), JSON.stringify({ ...config, ...bindings }))
  if (name === 'wire') ownPort = await freePort()
  const address = name === 'wire' ? ['--port', `${ownPort}`] : ['--public']
  const { code, stderr } = await raft([
    'deploy',
    folder,
    ...address,
    '--engine',
    engine,
    '--data',
    data,
  ])
  assert.is(code, 0, stderr)
  if (engine === 'built-in' && name !== 'service-worker')
    await raft(['functions', 'allow', name, new URL(origin.url).host, '--data', data])
}

const RUNS = ['built-in', 'workerd'].flatMap((engine) =>
  (['node', 'deno', 'bun'] as const).map((runtime) => ({ engine, runtime })),
)

async function hostFor(engine: string, runtime: RuntimeName): Promise<FunctionNode> {
  if (current?.engine === engine && current.runtime === runtime) return current.host
  const isDeployed = current?.engine === engine
  await current?.host.stop()
  const args = ['--functions-unconfined', '--functions-idle', '0']
  const host = new FunctionNode({ runtime, data, args })
  current = { engine, runtime, host }
  await host.ready()
  for (const name of Object.keys(MODULES)) {
    if (!isDeployed) await deploy(name, engine)
    const wanted = name === 'wire' ? `:${ownPort}/` : `${name}.localhost`
    await host.statusOf(name, ({ urls }) => urls.some((url) => url.includes(wanted)))
  }
  return host
}

const same = suite('as on workerd')
same.after(async () => {
  await current?.host.stop()
  origin.close()
  await workerd.stop()
  await cleanUp()
})

for (const { engine, runtime } of RUNS) {
  same(`${engine} on ${runtime}, the modules are deployed`, async () => {
    const host = await hostFor(engine, runtime)
    for (const name of Object.keys(MODULES))
      assert.is((await host.statusOf(name, () => true)).failed, null, name)
  })
  for (const [module, cases] of Object.entries(MODULES)) {
    for (const [name, run] of Object.entries(cases)) {
      if ((EXCEPTIONS[runtime] as string[]).includes(name)) continue
      if (engine === 'workerd' && (module === 'api' || CALLS_ORIGIN.test(name))) continue
      same(`${engine} on ${runtime}, ${module}: ${name}`, async () => {
        const host = await hostFor(engine, runtime)
        const reference = await referenceOf(module, name, run)
        const sharedPort = Number(new URL(host.url).port)
        assert.equal(await outcome(run, module, sharedPort), reference, 'shared port')
        if (module === 'wire') assert.equal(await outcome(run, module, ownPort), reference)
      })
    }
  }
}

same.run()
