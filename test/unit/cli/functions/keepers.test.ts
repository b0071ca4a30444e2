/** Which new binding shares the data of a deployed function. */
import { randomUUID } from 'node:crypto'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { configOf } from '../../../../functions/build/project/config.ts'
import { namingWarnings } from '../../../../functions/deploy/database-ids.ts'
import { withKeepers } from '../../../../functions/deploy/keepers.ts'
import type { Bindings } from '../../../../functions/store/record.ts'
import { sharedStores } from '../../../../functions/store/workerd-bindings.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { temporaryDirectory } from '../../../support/storage/storage.ts'

const A = randomUUID()
const B = randomUUID()
/** It stands for a cluster in which the new function has no bucket yet. */
const client = {
  admin: () => Promise.reject({ code: 'not-found' }),
}
const d1 = (database_id?: string, database_name = 'main', binding = 'DB') => ({
  d1_databases: [{ binding, database_name, database_id }],
})
const r2 = (bucket_name: string) => ({ r2_buckets: [{ binding: 'FILES', bucket_name }] })

function versionOf(file: object, environment: string | null = null) {
  const folder = writeFiles(temporaryDirectory(), {
    'wrangler.json': { main: 'index.js', ...file },
  })
  const config = configOf(`${folder}/wrangler.json`, environment)
  const name = `${config.name}`
  const env = Object.fromEntries(config.workerd.env)
  const bindings = { origin: name, workerd: { env } } as Bindings
  return { name, config, bindings, stored: { bindings } }
}

async function keeperFor(project: ReturnType<typeof versionOf>, ...others: object[]) {
  const situation = {
    access: { client },
    project,
    others,
    present: { name: project.name, bindings: {} },
  }
  return sharedStores((await withKeepers(situation as never, new Set())).workerd)[0]?.keeper
}

const CASES = {
  'the same id': [d1(A), d1(A.toUpperCase()), 'all'],
  'the same id with another name': [d1(A), d1(A, 'other'), 'all'],
  'two ids': [d1(A), d1(B), 'none'],
  'two placeholders': [d1('production'), d1('staging'), 'none'],
  'a placeholder beside an id': [d1(A), d1('<id>'), 'none'],
  'an id beside none': [d1(), d1(B), 'none'],
  'one placeholder with two names': [d1('<id>'), d1('<id>', 'other'), 'none'],
  'one placeholder': [d1('<id>'), d1('<id>'), 'projects'],
  'only a name': [d1(A), d1(), 'projects'],
  'empty ids': [d1(''), d1(''), 'projects'],
  'one bucket': [r2('files'), r2('files'), 'all'],
  'two buckets': [r2('files'), r2('other'), 'none'],
} as const

for (const [title, [first, second, sharers]] of Object.entries(CASES))
  test(`${title}: ${sharers} share`, async () => {
    const file = {
      name: 'shop',
      ...first,
      env: { staging: second, next: { name: 'beta', ...second } },
    }
    const shop = versionOf(file)
    const job = versionOf({ name: 'shop-job', ...second })
    assert.is(await keeperFor(job, shop), sharers === 'none' ? undefined : 'shop')
    const generated = versionOf({ name: 'shop-staging', topLevelName: 'shop', ...second })
    for (const one of [versionOf(file, 'staging'), versionOf(file, 'next'), generated])
      assert.is(await keeperFor(one, shop), sharers === 'all' ? 'shop' : undefined)
    assert.is(
      await keeperFor(shop, versionOf(file, 'next')),
      sharers === 'all' ? 'beta' : undefined,
    )
  })

test('an environment shares nothing by name with a version whose project is unknown', async () => {
  const file = { name: 'shop', ...d1(), env: { staging: d1() } }
  const { bindings } = versionOf(file)
  const renamed = { name: 'store', bindings: { ...bindings, origin: undefined } }
  assert.is(await keeperFor(versionOf(file, 'staging'), renamed), undefined)
  assert.is(await keeperFor(versionOf({ name: 'job', ...d1() }), renamed), 'store')
})

test('of two namesakes, the one with the same id is chosen', async () => {
  const others = [versionOf({ name: 'old', ...d1() }), versionOf({ name: 'new', ...d1(B) })]
  assert.is(await keeperFor(versionOf({ name: 'job', ...d1(B) }), ...others), 'new')
})

test('two ids under one name in one function get a warning', () => {
  const d1_databases = [d1(A), d1(B, 'main', 'OTHER')].flatMap((one) => one.d1_databases)
  const version = versionOf({ name: 'shop', d1_databases })
  assert.match(namingWarnings(version, version).join(), 'give each its own database_name')
})

test.run()
