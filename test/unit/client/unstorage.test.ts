/**
 * The driver for unstorage, through unstorage itself: what its own tests ask of each driver, and
 * watches.
 */

import { createStorage, prefixStorage, type Storage, type WatchEvent } from 'unstorage'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Client, connect, type WatchOptions } from '../../../client/node.ts'
import { unstorageDriver } from '../../../client/unstorage.ts'
import { deadlineOf } from '../../../protocol/protocol.ts'
import { closeLabs, openLab } from '../../support/gateway-lab.ts'
import { eventually } from '../../support/wait.ts'

let db: Client
let storage: Storage

const test = suite('driver for unstorage')
test.before(async () => {
  db = await connect(`ws://127.0.0.1:${(await openLab()).port}`)
})
test.before.each(() => {
  storage = createStorage({ driver: unstorageDriver(db) })
})
test.after.each(async () => {
  await storage.clear()
  await storage.dispose()
})
test.after(async () => {
  db.close()
  await closeLabs()
})

test('nothing is there at first', async () => {
  assert.is(await storage.hasItem('a:b'), false)
  assert.is(await storage.getItem('a:b'), null)
  assert.is(await storage.getItemRaw('a:b'), null)
  assert.equal(await storage.getKeys(), [])
  await storage.clear()
})

test('values come back as they were', async () => {
  for (const value of ['text', 0, false, null, { json: 'works' }, ['a', 1]]) {
    await storage.setItem('a:b?ignored', value)
    assert.equal(await storage.getItem('a:b'), value)
    assert.is(await storage.hasItem('a:b'), true)
  }
  const raw = Uint8Array.of(0, 255, 13, 10)
  await storage.setItemRaw('raw.bin', raw)
  assert.equal(await storage.getItemRaw('raw.bin'), raw)
  await storage.removeItem('a:b')
  assert.is(await storage.hasItem('a:b'), false)
})

test('many values, their keys by prefix and by depth', async () => {
  const keys = ['a', 'a:b', 'a:b:c', 'ab:c', 'd']
  await storage.setItems(keys.map((key) => ({ key, value: key })))
  assert.equal(
    await storage.getItems([...keys, 'e']),
    [...keys, 'e'].map((key) => ({ key, value: key === 'e' ? null : key })),
  )
  assert.equal((await storage.getKeys()).sort(), keys)
  assert.equal((await storage.getKeys('a')).sort(), ['a:b', 'a:b:c'])
  assert.equal((await storage.getKeys(undefined, { maxDepth: 0 })).sort(), ['a', 'd'])
  assert.equal(await prefixStorage(storage, 'ab').getKeys(), ['c'])
  await db.put('key', 'of the app')
  await unstorageDriver(db).clear('a:')
  assert.equal((await storage.getKeys()).sort(), ['a', 'ab:c', 'd'])
  await storage.clear()
  assert.equal(await storage.getKeys(), [])
  assert.is(await db.get('key'), 'of the app')
})

test('more keys than a page has', async () => {
  const keys = Array.from({ length: 2500 }, (_, i) => `k${String(i).padStart(4, '0')}`)
  await db.putMany(keys.map((key) => ({ key: `unstorage/${key}`, value: '' })))
  assert.equal(await storage.getKeys(), keys)
})

test('a watch tells each change, until it is ended', async () => {
  const seen: [WatchEvent, string][] = []
  const unwatch = await storage.watch((event, key) => {
    seen.push([event, key])
  })
  await storage.setItem('a:b', 1)
  await storage.setItem('a:b', 2)
  await storage.removeItem('a:b')
  await eventually('three changes', () => seen.length === 3)
  assert.equal(seen, [
    ['update', 'a:b'],
    ['update', 'a:b'],
    ['remove', 'a:b'],
  ])
  await unwatch()
})

test('a watch that cannot begin fails, and one that ends too early says why', async () => {
  const closed = await connect(`ws://127.0.0.1:${(await openLab()).port}`)
  closed.close()
  const { code } = await unstorageDriver(closed)
    .watch(() => {})
    .catch((error) => error)
  assert.is(code, 'aborted')
  const expired = new Error('the token has expired')
  const failing = {
    async *watch(_: string, { onStart }: WatchOptions) {
      onStart?.()
      yield { type: 'put', key: new Uint8Array() }
      throw expired
    },
  } as unknown as Client
  const told = await new Promise((resolve) => {
    void unstorageDriver(failing, { onWatchError: resolve }).watch(() => {})
  })
  assert.is(told, expired)
})

/**
 * Returns the TTL in seconds, or Infinity when the item does not expire. Log time does not advance
 * in this service.
 */
async function endOf(key: string): Promise<number> {
  const { lease = 0 } = (await db.getItem(`unstorage/${key}`)) ?? {}
  return lease === 0 ? Number.POSITIVE_INFINITY : Math.floor(deadlineOf(lease) / 1000)
}

test('an item expires after its ttl, or that of the driver, and not with 0', async () => {
  const timed = createStorage({ driver: unstorageDriver(db, { ttl: 5 }) })
  for (const ttl of [60, 86_400, 31_536_000, 0.0001, 0, undefined]) {
    await timed.setItem('a', 1, { ttl })
    assert.is(await endOf('a'), ttl === 0 ? Number.POSITIVE_INFINITY : Math.floor(ttl ?? 5))
  }
  await storage.setItems([
    { key: 'b', value: 1, options: { ttl: 7 } },
    { key: 'c', value: 1 },
  ])
  await storage.setItemRaw('d', Uint8Array.of(1), { ttl: 9 })
  assert.equal(await Promise.all(['b', 'c', 'd'].map(endOf)), [7, Number.POSITIVE_INFINITY, 9])
  assert.equal((await db.leases()).leases, [])
})

test.run()
