/**
 * An abandoned request changes nothing later (rule 65). Each kind of write is held back, its caller
 * retries and goes on, the state is restarted from a snapshot, and the write is released.
 */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  CHANGE_TYPES,
  CHANGES,
  type Change,
  decodeChange,
} from '../../../node/state/catalog/changes.ts'
import { isFenced } from '../../../node/state/catalog/fences.ts'
import { INLINE_BYTES_MAX, KEYS } from '../../../node/state/catalog/records.ts'
import { versionOf } from '../../../objects/fence.ts'
import type { Caller } from '../../../objects/host.ts'
import { setLayout } from '../../../objects/native/layout-requests.ts'
import { importObject } from '../../../objects/points/importing.ts'
import { ObjectStore } from '../../../objects/store.ts'
import { FakeHost } from './fake-host.ts'

const ROOT: Caller = { rights: () => ({ read: [''], write: [''] }), isAdmin: () => true }
const bucket = 'bucket'
const key = 'a'
const upload = 'a'.repeat(24)
const attributes = { headers: [] }
const LARGE = INLINE_BYTES_MAX + 1

/** Writes the `round`th value. Round 1 is held back and retried, and round 2 follows. */
type Write = (store: ObjectStore, caller: Caller, round: number) => Promise<unknown>

const put =
  (size: number, to = key, condition = {}): Write =>
  (store, caller, round) =>
    store.put(
      caller,
      { bucket, key: to, attributes, condition },
      { size, bytes: [Buffer.alloc(size, round)], digest: () => ({ size, etag: `${round}` }) },
    )
const change =
  (of: (round: number, store: ObjectStore) => Change): Write =>
  (store, caller, round) =>
    store.change(caller, of(round, store))
const remove = change(() => ({ type: 'delete', bucket, objects: [{ key, condition: {} }] }))
const sourceIn = async ({ host }: ObjectStore) => {
  const object = await host.read((catalog) => catalog.object(bucket, 'source'))
  return object ?? (assert.unreachable() as never)
}
const other = { bucket: 'other', store: upload, createdMs: 0, settings: {} }
const create = change(() => ({ type: 'createBucket', ...other }))
const drop = change(() => ({ type: 'deleteBucket', bucket: other.bucket }))

interface Kind {
  readonly held: Write
  /** What the caller does after its retry. By default it writes the next value. */
  readonly next?: Write
  readonly before?: Write
  /** Whether the held write counts as replaced at once. Any other gets a 503. */
  readonly isReplaced?: true
}

const KINDS: Readonly<Record<string, Kind>> = {
  putInline: { held: put(1), isReplaced: true },
  'putInline, then a delete': { held: put(1), next: remove },
  'putInline if absent, then a delete': {
    before: remove,
    held: put(1, key, { noneMatch: ['*'] }),
    next: remove,
  },
  putBlob: { held: put(LARGE), isReplaced: true },
  'putBlob, then a delete': { held: put(LARGE), next: remove },
  delete: { held: remove, next: put(1), isReplaced: true },
  copy: {
    async held(store, caller) {
      const object = await sourceIn(store)
      const source = { bucket, key: 'source', version: object.version }
      return store.copy(caller, { bucket, key, attributes, condition: {}, source }, object)
    },
    next: put(1),
  },
  revive: {
    async held(store, caller) {
      const { extents, size, etag } = await sourceIn(store)
      const content = { size, etag, modifiedMs: 0 }
      return store.change(caller, {
        type: 'revive',
        bucket,
        key,
        attributes,
        condition: {},
        content,
        extents,
      })
    },
    next: remove,
  },
  completeUpload: {
    async held(store, caller) {
      const extents = [1, LARGE - 1].map((size) => ({ blob: '', size }))
      const parts = { old: { ...(await sourceIn(store)), extents }, bytes: [Buffer.alloc(LARGE)] }
      return importObject(store, caller, { bucket, key, attributes, condition: {} }, parts)
    },
    next: put(1),
  },
  putPart: {
    before: change(() => ({
      type: 'createUpload',
      bucket,
      key,
      upload,
      attributes,
      summary: { createdMs: 0, activeMs: 0 },
    })),
    held(store, caller, round) {
      const part = { bucket, key, upload, number: 1 }
      const content = { size: 1, etag: `${round}`, modifiedMs: 0 }
      return store.transfers.write(part, [Buffer.of(round)], (written) =>
        store.change(caller, { type: 'putPart', ...part, content, ...written }),
      )
    },
  },
  tag: { held: change((round) => ({ type: 'tag', bucket, key, tags: [['round', `${round}`]] })) },
  setAcl: { held: change((round) => ({ type: 'setAcl', bucket, key, isPublic: round === 1 })) },
  configureBucket: {
    held: change((round) => ({
      type: 'configureBucket',
      bucket,
      settings: { isPublic: round === 1 },
    })),
  },
  setPublicPrefix: {
    held: change((round) => ({
      type: 'setPublicPrefix',
      bucket,
      prefix: key,
      isPublic: round === 1,
    })),
  },
  createBucket: { held: create, next: drop },
  deleteBucket: { before: create, held: drop, next: create },
  describeMembers: {
    held: (store, caller, round) => setLayout(store, caller, [1], { zone: `z${round}` }),
  },
}

/** Lets the host's time pass until the work has ended. */
async function finish<T>(host: FakeHost, work: Promise<T>): Promise<T> {
  let isDone = false
  const ended = work.finally(() => (isDone = true))
  ended.catch(() => {})
  while (!isDone) await host.run(10)
  return ended
}

async function open(): Promise<[FakeHost, ObjectStore]> {
  const host = new FakeHost()
  const store = new ObjectStore(host)
  await store.createBucket(ROOT, bucket, {})
  for (const to of [key, 'source']) await finish(host, put(LARGE, to)(store, ROOT, 0))
  return [host, store]
}

function visibleIn({ catalog }: FakeHost): string[] {
  return [KEYS.bucket(''), KEYS.object(bucket, ''), KEYS.parts(''), KEYS.member(1)].flatMap(
    (prefix) =>
      Array.from(catalog.table.scan(prefix), (row) => `${row.key} ${Buffer.from(row.value)}`),
  )
}

for (const [name, { held, next = held, before, isReplaced }] of Object.entries(KINDS)) {
  const [type] = name.split(/\W/)

  for (const isNoticed of [true, false])
    test(`${name} is held on its way to the log, and the node ${isNoticed ? 'sees' : 'misses'} the caller go`, async () => {
      const [host, store] = await open()
      await before?.(store, ROOT, 0)
      let release = (): void => {}
      let hasGivenUp = false
      const write = host.write.bind(host)
      const isHeld = new Promise<void>((resolve) => {
        host.write = (operation) => {
          if (decodeChange(operation)?.head.type !== type) return write(operation)
          host.write = write
          resolve()
          return new Promise((answer) => (release = () => answer(write(operation))))
        }
      })
      const late = held(store, { ...ROOT, hasGivenUp: () => hasGivenUp }, 1).catch(
        ({ code }) => code,
      )
      await finish(host, isHeld)
      hasGivenUp = isNoticed
      await host.run(isNoticed ? 200 : 20_000)
      await finish(host, held(store, ROOT, 1))
      await finish(host, next(store, ROOT, 2))
      if (!isNoticed) await host.run(3000)
      const expected = visibleIn(host)
      host.restart()
      release()
      const code = await finish(host, late)
      assert.equal(visibleIn(host), expected)
      assert.is(
        typeof code === 'string' ? code : 'done',
        isReplaced ? 'done' : 'ServiceUnavailable',
      )
    })

  test(`${name} is of a caller that has sent its FIN, and still seems to wait`, async () => {
    const [host, store] = await open()
    await before?.(store, ROOT, 0)
    const begun = await host.read(versionOf)
    await finish(host, held(store, ROOT, 1))
    await finish(host, next(store, ROOT, 2))
    const expected = visibleIn(host)
    const ended = { ...ROOT, hasGivenUp: () => false, fenceIfEnded: () => begun }
    await finish(
      host,
      held(store, ended, 1).catch(() => {}),
    )
    assert.equal(visibleIn(host), expected)
  })

  test(`${name} is held before the node works on it`, async () => {
    const [host, store] = await open()
    await before?.(store, ROOT, 0)
    await finish(host, held(store, ROOT, 1))
    await finish(host, next(store, ROOT, 2))
    const expected = visibleIn(host)
    await finish(
      host,
      held(store, { ...ROOT, hasGivenUp: () => true }, 1).catch(() => {}),
    )
    assert.equal(visibleIn(host), expected)
  })
}

test('each change that has a fence is tried, and each change of an object or bucket has one', () => {
  const fenced = CHANGE_TYPES.filter((type) => isFenced({ type } as Change))
  assert.equal(
    fenced.filter((type) => !(type in KINDS)),
    [],
  )
  const fieldsOf = (type: Change['type']) => {
    const { form } = CHANGES[type][1]
    return form.kind === 'record' ? form.fields : new Map()
  }
  assert.equal(
    CHANGE_TYPES.filter((type) => fieldsOf(type).has('seen')),
    fenced,
  )
  // An upload has an id of its own, so these two cannot hit a later one.
  assert.equal(
    CHANGE_TYPES.filter((type) => fieldsOf(type).has('bucket') && !fenced.includes(type)),
    ['createUpload', 'abortUpload'],
  )
})

test.run()
