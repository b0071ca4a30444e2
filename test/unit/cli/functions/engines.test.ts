/** The choice of an engine, and the bindings that a version for workerd gets. */
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Config } from '../../../../functions/build/project/config.ts'
import type { Project } from '../../../../functions/build/project/project.ts'
import { chooseEngine, type Destination } from '../../../../functions/deploy/engine.ts'
import type { Engine } from '../../../../functions/store/workerd-bindings.ts'
import { WORKERD_DATE } from '../../../../functions/workerd/binary.ts'
import { APP, build } from './build.ts'

const engines = suite('engines')

function built(keys: object, options: Parameters<typeof build>[1] = {}): Promise<Project> {
  const files = {
    'wrangler.jsonc': { ...APP, ...keys },
    'index.ts': 'export class A {}; export default {}',
  }
  return build(files, { engine: 'workerd', ...options })
}

engines('the flag decides, then the deployed version, then the project and the hosts', () => {
  const module = { name: 'app', config: null, workerdProducts: [] }
  const project = { ...module, config: {} as Config }
  const stateful = { ...project, workerdProducts: ['D1'] }
  const cases: [
    Parameters<typeof chooseEngine>[0],
    Engine | null,
    Partial<Destination>,
    Engine | RegExp,
  ][] = [
    [module, null, {}, 'built-in'],
    [module, null, { deployed: 'workerd' }, 'workerd'],
    [project, null, {}, 'workerd'],
    [project, null, { hasWorkerd: false }, 'built-in'],
    [project, null, { deployed: 'built-in' }, 'built-in'],
    [project, 'built-in', { deployed: 'workerd' }, 'built-in'],
    [stateful, null, { hasWorkerd: false }, 'workerd'],
    [stateful, 'workerd', { deployed: 'built-in' }, 'workerd'],
    [stateful, null, { deployed: 'built-in' }, /for D1, .* pass --engine workerd/],
    [stateful, 'built-in', {}, /but --engine is built-in/],
  ]
  for (const [plan, flag, more, wanted] of cases) {
    const choose = () => chooseEngine(plan, flag, { deployed: null, hasWorkerd: true, ...more })
    if (wanted instanceof RegExp) assert.throws(choose, wanted)
    else assert.is(choose(), wanted)
  }
})

engines('each kind of binding reaches the record', async () => {
  const { stored, config, warnings, source } = await built({
    durable_objects: { bindings: [{ name: 'OBJECT', class_name: 'A', script_name: 'app' }] },
    migrations: [{ tag: 'v1', new_classes: ['A'] }],
    d1_databases: [
      { binding: 'NAMED', database_name: 'db', database_id: '1', migrations_dir: 'sql' },
      { binding: 'BY_ID', database_id: '2' },
      { binding: 'BARE' },
    ],
    r2_buckets: [{ binding: 'MY_FILES' }],
    queues: {
      producers: [{ binding: 'JOBS', queue: 'jobs' }],
      consumers: [{ queue: 'jobs', max_retries: 0, dead_letter_queue: 'dead' }, { queue: 'dead' }],
    },
    workflows: [{ binding: 'FLOW', name: 'flow', class_name: 'A' }],
    exports: { A: { type: 'workflow', name: 'flow', limits: { steps: 5 } } },
    services: [
      { binding: 'SELF', service: 'app', entrypoint: 'A' },
      { binding: 'API', service: 'api' },
    ],
    ratelimits: [{ name: 'LIMIT', namespace_id: '1', simple: { limit: 2, period: 10 } }],
    version_metadata: { binding: 'VERSION' },
  })
  assert.equal(stored.bindings.workerd, {
    env: {
      OBJECT: { type: 'durable-object', className: 'A' },
      NAMED: { type: 'd1', database: 'db', placeholder: '1' },
      BY_ID: { type: 'd1', database: '2', isUnnamed: true },
      BARE: { type: 'd1', database: 'BARE', isUnnamed: true },
      MY_FILES: { type: 'r2', bucket: 'app-my-files' },
      JOBS: { type: 'queue', queue: 'jobs' },
      FLOW: { type: 'workflow', workflow: 'flow' },
      SELF: { type: 'service', service: null, entrypoint: 'A' },
      API: { type: 'service', service: 'api', entrypoint: null },
      LIMIT: { type: 'rate-limit', namespace: '1', limit: 2, period: 10 },
      VERSION: { type: 'version' },
    },
    classes: [{ className: 'A', storageKey: 'A', hasSql: false }],
    migrationTag: 'v1',
    consumers: [{ queue: 'jobs', maxRetries: 0, deadLetterQueue: 'dead' }, { queue: 'dead' }],
    workflows: [{ name: 'flow', className: 'A', steps: 5 }],
  })
  assert.equal([warnings, source.workerd?.exports], [[], ['A']])
  assert.equal(config?.databases[0], {
    binding: 'NAMED',
    database: 'db',
    identity: { placeholder: '1' },
    migrationsDirectory: join(`${config?.file}`, '../sql'),
    migrationsTable: 'd1_migrations',
  })
})

engines("Cloudflare's own services warn on both engines, and are not inherited", async () => {
  const keys = {
    ai: { binding: 'AI' },
    send_email: [{ name: 'MAIL', destination_address: 'a@example.com' }],
    durable_objects: { bindings: [{ name: 'FAR', class_name: 'B', script_name: 'other' }] },
    env: { test: {} },
  }
  for (const engine of ['workerd', 'built-in'] as const) {
    const { stored, warnings } = await built(keys, { engine })
    const wanted = { AI: 'Workers AI', MAIL: 'Email', FAR: 'a Durable Object of the Worker other' }
    assert.equal([stored.bindings.unavailable, warnings.length], [wanted, 3])
  }
  assert.equal((await built(keys, { environment: 'test' })).warnings, [])
})

engines('what cannot be honoured gets a warning or an error', async () => {
  const consumer = (keys: object) => ({ queues: { consumers: [{ queue: 'a', ...keys }] } })
  const cases: [object, RegExp][] = [
    [consumer({ dead_letter_queue: 'b' }), /^warning.*does not consume/],
    [consumer({ type: 'http_pull' }), /^error.*but is "http_pull"/],
    [consumer({ max_batch_size: 101 }), /^error.*from 1 to 100, but is 101/],
    [consumer({ max_retrys: 1 }), /^error.*did you mean/],
    [{ queues: { producers: [{ binding: 'A', delivery_delay: 5 }] } }, /^warning.*no effect/],
    [{ tail_consumers: [{ service: 'a' }] }, /^warning.*no effect/],
    [{ r2_buckets: [{ binding: 'A', bucket_name: '../a' }] }, /^error.*bucket_name/],
    [{ ai: { binding: 'A' }, d1_databases: [{ binding: 'A' }] }, /^error.*two bindings/],
    [{ workflows: [{ binding: 'A', name: 'a', class_name: 'B' }] }, /^error.*Workflow class B/],
    [{ compatibility_date: '2999-01-01' }, /^warning.*later than this workerd/],
    [{ compatibility_date: 'today' }, /^error.*must be a date/],
  ]
  for (const [keys, wanted] of cases) {
    const said = built(keys).then(({ warnings }) => `warning ${warnings}`)
    assert.match(await said.catch((error) => `error ${error}`), wanted)
  }
})

engines('a site without code gets a module and a date', async () => {
  const { source, stored } = await built({ main: null, assets: { directory: '.' } })
  assert.match(`${source.workerd?.modules[0]?.content}`, `env.${stored.bindings.assets?.binding}.`)
  assert.is(stored.bindings.compatibility?.date, WORKERD_DATE)
})

engines.run()
