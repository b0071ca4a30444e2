/**
 * The store for Keyv: Keyv's own test suite, and the cases that it does not cover. That suite is
 * written for Keyv 5, so Keyv 6 has cases of its own at the end.
 */
import { keyvIteratorTests, keyvNamespaceTest, default as keyvTestSuite } from '@keyv/test-suite'
import NewestKeyv from 'keyv'
import Keyv, { type KeyvOptions } from 'keyv-5'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type KeyvStore, keyvStore } from '../../../client/keyv.ts'
import { type Client, connect } from '../../../client/node.ts'
import { decodeUtf8 } from '../../../protocol/kv/transaction.ts'
import { isSharedLease } from '../../../protocol/protocol.ts'
import { closeLabs, openLab } from '../../support/gateway-lab.ts'
import { vitestWords } from '../../support/vitest-words.ts'

let db: Client

const official = suite('test suite of Keyv')
const own = suite('store for Keyv')
for (const test of [official, own]) {
  test.before(async () => {
    db = await connect(`ws://127.0.0.1:${(await openLab()).port}`)
  })
  test.after(async () => {
    db.close()
    await closeLabs()
  })
}

type Suite = (test: unknown, keyv: typeof Keyv, store: () => KeyvStore) => void
for (const tests of [keyvTestSuite, keyvIteratorTests] as unknown as Suite[]) {
  tests(vitestWords(official), Keyv, () => keyvStore(db))
}
const BareKeyv = class extends Keyv {
  constructor(options: KeyvOptions) {
    super({ ...options, useKeyPrefix: false })
  }
}
for (const tests of [keyvNamespaceTest, keyvIteratorTests] as unknown as Suite[]) {
  tests(vitestWords(official), BareKeyv as typeof Keyv, () => keyvStore(db))
}
official.run()

own('a value with a time to live is a key that expires, without a lease of its own', async () => {
  const keyv = new Keyv({ store: keyvStore(db, { prefix: 'cache/' }), namespace: 'a' })
  const times = { day: 86_400_000, part: 0.5, past: -5, zero: 0, ever: Number.POSITIVE_INFINITY }
  for (const [key, ttlMs] of Object.entries(times)) assert.ok(await keyv.set(key, 1, ttlMs))
  const { items } = await db.listBytes('cache/')
  assert.equal(
    items.filter(({ lease }) => isSharedLease(lease)).map(({ key }) => decodeUtf8(key)),
    ['cache/a:day', 'cache/a:part', 'cache/a:past'],
  )
  assert.equal((await db.leases()).leases, [])
})

function bareKeyv(prefix: string, namespace: string): Keyv {
  return new Keyv({ store: keyvStore(db, { prefix }), namespace, useKeyPrefix: false })
}

async function entriesOf(keyv: Keyv): Promise<unknown[]> {
  const entries: unknown[] = []
  for await (const entry of keyv.iterator?.(undefined) ?? []) entries.push(entry)
  return entries
}

own('without key prefixes each key is its own, whatever it looks like', async () => {
  const a = bareKeyv('bare/', 'a')
  const b = bareKeyv('bare/', 'b')
  const none = bareKeyv('bare/', '')
  const keys = ['x', 'a:x', 'b:x']
  await none.set('x', 'of none')
  for (const key of keys) await b.set(key, `b ${key}`)
  for (const key of keys) await a.set(key, `a ${key}`)
  assert.equal(await b.get(keys), ['b x', 'b a:x', 'b b:x'])
  assert.equal((await entriesOf(a)).sort(), keys.map((key) => [key, `a ${key}`]).sort())
  await a.clear()
  assert.equal(await a.get(keys), [undefined, undefined, undefined])
  assert.is((await db.list('bare/')).items.length, 4)
  assert.is(await none.get('x'), 'of none')
})

own(
  'what 0.1.0 stored without key prefixes is read until it is set, deleted or cleared',
  async () => {
    const keys = ['set', 'deleted', 'user:1']
    for (const key of keys) await db.put(`old/${key}`, '{"value":"old"}')
    const a = bareKeyv('old/', 'a')
    const b = bareKeyv('old/', 'b')
    assert.equal(await a.get(keys), ['old', 'old', 'old'])
    await a.set('set', 'new')
    assert.is(await a.delete('deleted'), true)
    assert.equal(await a.get(keys), ['new', undefined, 'old'])
    assert.is(await db.get('old/set'), null)
    await bareKeyv('old/', 'a').clear()
    assert.equal([await a.get('user:1'), await b.get('user:1')], [undefined, 'old'])
    assert.equal(await entriesOf(bareKeyv('old/', '')), [['user:1', 'old']])
  },
)

own('instances that share a store keep their keys where 0.1.0 has them', async () => {
  const store = keyvStore(db, { prefix: 'shared/' })
  for (const keyv of ['a', 'b'].map((namespace) => new Keyv({ store, namespace }))) {
    await keyv.set('x', 1)
  }
  const { items } = await db.list('shared/')
  assert.equal(
    items.map(({ key }) => key),
    ['shared/a:x', 'shared/b:x'],
  )
})

own('a store that several namespaces share refuses to clear', async () => {
  const store = keyvStore(db, { prefix: 'guess/' })
  const keyvOf = (namespace: string): Keyv => new Keyv({ store, namespace, throwOnErrors: true })
  const a = keyvOf('first')
  a.namespace = 'a'
  await a.set('x', 1)
  await keyvOf('a').clear()
  assert.is(await a.get('x'), undefined)
  const b = keyvOf('b')
  await a.set('x', 1)
  await b.set('x', 2)
  assert.match(await b.clear().then(() => '', String), 'the namespaces a, b share one')
  assert.equal([await a.get('x'), await b.get('x')], [1, 2])
})

// If a newer Keyv fails this, a shared store may be able to serve each namespace.
own('Keyv does not tell a shared store which instance clears or iterates', async () => {
  const seen: unknown[] = []
  const store = new Proxy(keyvStore(db, { prefix: 'told/' }), {
    get(target, name) {
      const value = Reflect.get(target, name)
      seen.push(name)
      if (name !== 'clear' && name !== 'iterator') return value?.bind?.(target) ?? value
      return function (this: unknown, ...args: unknown[]): [] {
        seen.push([name, this === store, args])
        return []
      }
    },
    set: (target, name, value) => seen.push([name, value]) > 0 && Reflect.set(target, name, value),
  })
  const traces: unknown[][] = []
  for (const keyv of ['a', 'b'].map((namespace) => new Keyv({ store, namespace }))) {
    seen.length = 0
    await keyv.clear()
    await entriesOf(keyv)
    traces.push([...seen])
  }
  const trace = ['clear', ['clear', true, []], 'namespace', ['iterator', true, ['b']]]
  assert.equal(traces, [trace, trace])
})

own('clear deletes the keys of its namespace only', async () => {
  const [a, b] = ['a', 'ab'].map((namespace) => new Keyv({ store: keyvStore(db), namespace }))
  for (const keyv of [a, b]) await keyv?.set('key', 'value')
  await db.put('key', 'of the app')
  await a?.clear()
  assert.is(await a?.get('key'), undefined)
  assert.is(await b?.get('key'), 'value')
  assert.is(await db.get('key'), 'of the app')
})

const newestKeyv = (prefix: string, namespace?: string) =>
  new NewestKeyv({ store: keyvStore(db, { prefix }), ...(namespace && { namespace }) })

own('Keyv 6 stores, lists, deletes and clears within its namespace', async () => {
  const a = newestKeyv('six/', 'a')
  const other = newestKeyv('six/', 'ab')
  await other.set('x', 'other')
  for (const key of ['x', 'y', 'a:z']) assert.ok(await a.set(key, { key }))
  assert.equal(await a.getMany(['x', 'none']), [{ key: 'x' }, undefined])
  assert.equal([await a.delete('y'), await a.delete('y'), await a.has('x')], [true, false, true])
  assert.equal(await Array.fromAsync(a.iterator()), [
    ['a:z', { key: 'a:z' }],
    ['x', { key: 'x' }],
  ])
  await a.clear()
  assert.equal([await a.get('x'), await other.get('x')], [undefined, 'other'])
  assert.is((await db.list('six/')).items.length, 1)
})

own('clear spares the namespaces whose keys begin like its own', async () => {
  const all = ['', 'c', 'c:d'].map(
    (namespace) => new Keyv({ store: keyvStore(db, { prefix: 'nested/' }), namespace }),
  )
  for (const [at, cleared] of all.entries()) {
    for (const [value, keyv] of all.entries()) await keyv.set(`d:${value}`, value)
    await cleared.clear()
    const left = await Promise.all(all.map((keyv, value) => keyv.get(`d:${value}`)))
    assert.equal(
      left,
      [0, 1, 2].map((value) => (value === at ? undefined : value)),
    )
  }
})

own('clear spares what 0.7.0 has stored for a longer namespace that is in use', async () => {
  const keyvOf = (namespace: string) =>
    new Keyv({ store: keyvStore(db, { prefix: 'older/' }), namespace })
  const outer = keyvOf('c')
  const inner = keyvOf('c:d')
  const mediaType = 'text/plain; charset=utf-8'
  for (const key of ['c:user:1', 'c:d:old'])
    await db.put(`older/${key}`, '{"value":1}', { mediaType })
  await inner.set('new', 2)
  await outer.clear()
  assert.equal([await outer.get('user:1'), await inner.get('old')], [undefined, 1])
  await inner.clear()
  assert.is(await inner.get('old'), undefined)
})

own('Keyv 6 without a namespace clears no other', async () => {
  const named = newestKeyv('none/', 'a')
  const plain = newestKeyv('none/')
  const errors: unknown[] = []
  plain.on('error', (error) => errors.push(error))
  await plain.set('user:1', 1)
  await plain.clear()
  assert.is(await plain.get('user:1'), undefined)
  await named.set('x', 2)
  await plain.clear().catch((error) => errors.push(error))
  assert.match(`${errors}`, 'cannot tell whether none/a::x has one')
  assert.is(await named.get('x'), 2)
})

own('a time to live of Keyv 6 makes a key that expires', async () => {
  const keyv = newestKeyv('six-ttl/')
  await keyv.set('day', 1, 86_400_000)
  await keyv.set('ever', 1)
  const { items } = await db.listBytes('six-ttl/')
  assert.equal(
    items.map(({ key, lease }) => [decodeUtf8(key), isSharedLease(lease)]),
    [
      ['six-ttl/day', true],
      ['six-ttl/ever', false],
    ],
  )
})

own.run()
