/** The store for Keyv: its own test suite, and what that does not ask. */
import { keyvIteratorTests, default as keyvTestSuite } from '@keyv/test-suite'
import Keyv from 'keyv'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type KeyvStore, keyvStore } from '../../../client/keyv.ts'
import { type Client, connect } from '../../../client/node.ts'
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
official.run()

own('values of about the same age share a lease, which makes room for others', async () => {
  const keyv = new Keyv({ store: keyvStore(db, { prefix: 'cache/' }), namespace: 'a' })
  for (let i = 0; i < 100; i++) await keyv.set(`${i}`, i, 60_000 + i)
  await keyv.set('kept', 'without an end')
  const { leases } = await db.leases()
  assert.equal(
    leases.map(({ ttlMs, keys }) => [ttlMs, keys]),
    [[131_072, 100]],
  )
  // As if the process had stood still until the lease had ended.
  await db.revokeLease(leases[0]?.lease ?? 0)
  assert.is(await keyv.get('7'), undefined)
  assert.is(await keyv.set('7', 'again', 60_000), true)
  assert.is(await keyv.get('7'), 'again')
  assert.is(await keyv.get('kept'), 'without an end')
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

own.run()
