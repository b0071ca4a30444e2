/** Durable Object classes keep their data through migrations and `exports`. */
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Migration } from '../../../../functions/build/project/class-config.ts'
import {
  type Classes,
  NO_CLASSES,
  nextClasses,
} from '../../../../functions/build/project/classes.ts'
import type { Project } from '../../../../functions/build/project/project.ts'
import { APP, build, refusalOf } from './build.ts'

const classes = suite('classes')

const V1 = { tag: 'v1', new_sqlite_classes: ['A'] }
const V2 = { tag: 'v2', renamed_classes: [{ from: 'A', to: 'B' }] }
const LIVE = { type: 'durable-object', storage: 'sqlite' }
const BOUND = { durable_objects: { bindings: [{ name: 'OBJECT', class_name: 'A' }] } }
const renamedTo = (name: string) => ({ type: 'durable-object', state: 'renamed', renamed_to: name })

/** Each letter of `exported` is a class of the main module. */
function deploy(keys: object, exported: string, deployed?: Project): Promise<Project> {
  const code = [...exported].map((name) => `export class ${name} {}`).join('\n')
  const files = { 'wrangler.jsonc': { ...APP, ...keys }, 'index.ts': `${code}\nexport default {}` }
  return build(files, { engine: 'workerd', deployed })
}

function keysOf({ stored }: Project): string {
  return `${stored.bindings.workerd?.classes.map((one) => `${one.className}:${one.storageKey}`)}`
}

classes('a key survives a rename, and a reused name gets one that never changes', async () => {
  const migrations = [V1, V2, { tag: 'v3', new_classes: ['A'] }]
  assert.equal((await deploy({ migrations }, 'AB')).stored.bindings.workerd?.classes, [
    { className: 'B', storageKey: 'A', hasSql: true },
    { className: 'A', storageKey: 'A-44e8a4f4', hasSql: false },
  ])
})

classes('step by step, pruned or replayed in full, migrations give the same keys', async () => {
  const name = fc.constantFrom('A', 'B', 'C')
  const next = (from: Classes, migrations: Migration[]): Classes =>
    nextClasses(from, { migrations, classExports: [] }, [], [])
  const property = fc.property(
    fc.array(fc.tuple(name, name, fc.nat()), { minLength: 8 }),
    (steps) => {
      const all: Migration[] = []
      const given = new Set<string | undefined>()
      let deployed = NO_CLASSES
      const keyOf = (wanted: string) =>
        deployed.classes.find((one) => one.className === wanted)?.storageKey
      for (const [from, to, pruned] of steps) {
        const fromKey = keyOf(from)
        const toKey = keyOf(to)
        all.push({
          tag: `v${all.length}`,
          created: fromKey ? [] : [{ className: from, hasSql: true }],
          renamed: fromKey && !toKey ? [{ from, to }] : [],
          deleted: fromKey && toKey ? [from] : [],
        })
        deployed = next(deployed, all.slice(pruned % all.length))
        assert.equal(deployed, next(NO_CLASSES, all))
        assert.equal(deployed, next(deployed, all))
        if (fromKey && !toKey) assert.is(keyOf(to), fromKey)
        if (!fromKey) assert.not(given.has(keyOf(from)))
        given.add(keyOf(from))
      }
    },
  )
  await fc.assert(property, { seed: 1 })
})

classes('a deploy that would cut a class off from its data is refused', async () => {
  const deployed = await deploy({ migrations: [V1] }, 'A')
  const cases: [object, string, string][] = [
    [{}, '', 'must export the Durable Object class A'],
    [{ migrations: [{ ...V1, new_sqlite_classes: ['B'] }] }, 'B', 'class A, but exports only B'],
    [{ migrations: [{ ...V1, tag: 'other' }] }, 'A', 'creates the class A, but it already exists'],
    [{ migrations: [V1, { tag: 'v2', deleted_classes: ['B'] }] }, 'A', 'no earlier migration'],
    [{ migrations: [V1, V2], ...BOUND }, 'AB', 'needs the class A'],
    [{ migrations: [V1, V1] }, 'A', 'repeats the tag'],
    [{ migrations: [{ tag: 'v2', transferred_classes: [{ to: 'B' }] }] }, 'AB', 'cannot move'],
    [{ migrations: [V1], exports: { A: LIVE } }, 'A', 'use one of them'],
    [{ exports: { B: LIVE } }, 'AB', 'the deployed class A may have data'],
    [{ exports: { A: renamedTo('B'), B: renamedTo('A') } }, 'AB', 'class A may have data'],
    [{ exports: { A: { ...LIVE, storage: 'legacy-kv' } } }, 'A', 'must stay sqlite'],
  ]
  for (const [keys, exported, wanted] of cases) {
    assert.match(await deploy(keys, exported, deployed).then(keysOf, String), wanted)
  }
  assert.match(await refusalOf({}, { deployed }), 'which the built-in engine cannot reach')
})

classes('exports continues from migrations, and its old entries may stay or go', async () => {
  const first = await deploy({ migrations: [V1] }, 'A')
  const exports = { A: renamedTo('B'), B: renamedTo('C'), C: LIVE }
  const renamed = await deploy({ exports }, 'C', first)
  for (const deployed of [undefined, first, renamed]) {
    assert.is(keysOf(await deploy({ exports }, 'C', deployed)), 'C:A')
  }
  assert.is(keysOf(await deploy({ exports: { C: LIVE } }, 'C', renamed)), 'C:A')
  const deleted = await deploy(
    { exports: { C: { type: LIVE.type, state: 'deleted' } } },
    '',
    renamed,
  )
  assert.match(keysOf(await deploy({ exports: { A: LIVE } }, 'A', deleted)), /^A:A-\w{8}$/)
})

classes('a bound class without a migration is created, and may get one later', async () => {
  const deployed = await deploy(BOUND, 'A')
  assert.match(deployed.warnings.join(), 'no migration creates the class A')
  assert.is(keysOf(await deploy({ ...BOUND, migrations: [V1] }, 'A', deployed)), 'A:A')
})

classes.run()
