/**
 * The feature levels of catalog and user changes. test/fixtures/vN/schema.txt lists what level N
 * brings. `REWRITE=1` writes the list of the unreleased level, and never a released one.
 */

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { flag } from '../../../base/pure/shapes.ts'
import { FEATURE_LEVEL } from '../../../node/members/feature-level.ts'
import {
  type Change,
  decodeChange,
  decodeOutcomes,
  encodeChange,
} from '../../../node/state/catalog/changes.ts'
import { KvMachine } from '../../../node/state/kv/kv.ts'
import { OBJECTS_LEVEL } from '../../../protocol/levels.ts'
import {
  choice,
  fits,
  levelOf,
  list,
  NO_LEVEL,
  optional,
  record,
} from '../../../protocol/schema.ts'
import {
  BY_NAME,
  decodeUserChange,
  encodeUserChange,
  envelopeOf,
  type UserChange,
} from '../../../protocol/users.ts'
import { RELEASED_LEVEL } from '../../support/release.ts'
import { schemaLines } from './schema-lines.ts'

const listOf = (level: number) => new URL(`../../fixtures/v${level}/schema.txt`, import.meta.url)
const committed = (level: number) => readFileSync(listOf(level), 'utf8').split('\n').filter(Boolean)

test('released changes, fields, outcomes and row keys stay, and new ones have a new level', () => {
  const lines = schemaLines()
  const released = [] as string[]
  for (let level = OBJECTS_LEVEL; level <= RELEASED_LEVEL; level++)
    released.push(...committed(level))
  assert.equal(
    released.filter((line) => !lines.includes(line)),
    [],
    'what a release has must not change',
  )
  const added = lines.filter((line) => !released.includes(line))
  if (FEATURE_LEVEL === RELEASED_LEVEL)
    return assert.equal(added, [], 'what is new needs a higher FEATURE_LEVEL')
  assert.equal(
    added.filter(
      (line) => line.startsWith('level ') && !line.startsWith(`level ${FEATURE_LEVEL} `),
    ),
    [],
    `what is new must have level ${FEATURE_LEVEL}`,
  )
  if (process.env.REWRITE) {
    mkdirSync(new URL('.', listOf(FEATURE_LEVEL)), { recursive: true })
    writeFileSync(listOf(FEATURE_LEVEL), added.map((line) => `${line}\n`).join(''))
  }
  assert.equal(added, committed(FEATURE_LEVEL), 'REWRITE=1 updates the unreleased list')
})

test('a value has the level of its newest part, and an older level does not know that part', () => {
  const item = record({ kind: [3, choice({ old: 3, new: 5 })], more: [4, optional(flag)] })
  const schema = record({ items: [3, optional(list(item, 2))] })
  for (const [one, level, fitting] of [
    [{ kind: 'old' }, 3, [3, 4, 5]],
    [{ kind: 'old', more: false }, 4, [3, 4, 5]],
    [{ kind: 'new', more: true }, 5, [5]],
    [{ kind: 'old', more: 'wrong' }, NO_LEVEL, [3]],
    [{ other: 1, kind: 'old' }, NO_LEVEL, [3, 4, 5]],
    [{ kind: 'constructor' }, NO_LEVEL, []],
    [null, NO_LEVEL, []],
  ] as const) {
    const value = { items: [one, { kind: 'old' }] }
    assert.is(levelOf(schema, value), level, JSON.stringify(one))
    assert.equal(
      [3, 4, 5].filter((at) => fits(schema, value, at)),
      fitting,
    )
  }
})

const CONFIGURE = { type: 'configureBucket', bucket: 'abc', settings: {} }
const ADD = { action: 'add', of: 'user', name: 'u' }
const GRANT = { access: 'read', kind: 'prefix', key: '', end: '' }
const ofCatalog = (fields: object) => encodeChange({ ...CONFIGURE, ...fields } as Change)
const ofUsers = (fields: object) => encodeUserChange({ ...ADD, ...fields } as UserChange)

test('the machine admits a change from its level on, and an unknown type or field never', () => {
  const machine = new KvMachine()
  const envelope = envelopeOf({ key: 'u', generation: BY_NAME })
  for (const [operation, level] of [
    [ofCatalog({}), 3],
    [encodeChange({ type: 'resumeCollection' }), 3],
    [ofCatalog({ remove: ['cors'] }), 4],
    [ofCatalog({ remove: ['createdMs'] }), NO_LEVEL],
    [ofCatalog({ type: 'unknown' }), NO_LEVEL],
    [ofCatalog({ type: 'toString' }), NO_LEVEL],
    [ofCatalog({ unknown: 1 }), NO_LEVEL],
    [ofCatalog({ settings: { lifecycle: { rules: [], xml: '', unknown: 1 } } }), NO_LEVEL],
    [ofCatalog({}).subarray(0, 9), NO_LEVEL],
    [ofUsers({ grants: [GRANT] }), 3],
    [ofUsers({ action: 'unknown' }), NO_LEVEL],
    [ofUsers({ unknown: 1 }), NO_LEVEL],
    [ofUsers({ grants: [{ ...GRANT, kind: 'unknown' }] }), NO_LEVEL],
    [ofUsers({ grants: [{ ...GRANT, unknown: 1 }] }), NO_LEVEL],
    [ofUsers({}).subarray(0, 9), NO_LEVEL],
  ] as const) {
    for (const bytes of [Buffer.from(operation), Buffer.concat([envelope, operation])])
      assert.is(machine.levelOf(bytes), level, `${bytes}`)
  }
})

/** Returns the outcome of a change to a public bucket with tags, and its settings afterwards. */
function configured(level: number, fields: object): unknown[] {
  const machine = new KvMachine()
  machine.useLevel(level)
  const settings = { isPublic: true, tags: [] }
  machine.apply(ofCatalog({ type: 'createBucket', store: 'a'.repeat(24), createdMs: 0, settings }))
  const outcomes = decodeOutcomes(machine.apply(ofCatalog(fields)))
  const { createdMs: _, ...after } = machine.catalog?.bucket('abc') ?? {}
  return [...outcomes, after]
}

test('in an entry, an unknown field is dropped at the top and stored when it is nested', () => {
  for (const level of [3, FEATURE_LEVEL]) {
    assert.equal(decodeChange(ofCatalog({ key: 'granted' }), level)?.head, CONFIGURE)
    assert.equal(decodeUserChange(ofUsers({ unknown: 1 }), level), ADD)
    assert.equal(configured(level, { top: 1, settings: { nested: 2 } }), [
      'done',
      { isPublic: true, tags: [], nested: 2 },
    ])
  }
})

test('a bucket setting is removed from level 4 on, and level 3 ignores the request', () => {
  const unchanged = { isPublic: true, tags: [] }
  assert.equal(configured(4, { remove: ['isPublic', 'cors'] }), ['done', { tags: [] }])
  assert.equal(configured(4, { remove: ['isPublic', 'tags'], settings: { isPublic: false } }), [
    'done',
    { isPublic: false },
  ])
  assert.equal(configured(4, { remove: ['createdMs'] }), ['malformed', unchanged])
  for (const remove of [['isPublic'], 7])
    assert.equal(configured(3, { remove }), ['done', unchanged])
})

test.run()
