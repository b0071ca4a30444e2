/** The view of an export: all keys as of one revision, whatever is written between its pages. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { connect, type KvItem } from '../../../client/node.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { decodeUtf8 } from '../../../protocol/kv/transaction.ts'
import { bytes, closeLabs, openLab } from '../../support/gateway-lab.ts'

const KEYS = 2200

function shown({ key, value, revision }: KvItem): string {
  return `${decodeUtf8(key)}=${decodeUtf8(value)}@${revision}`
}

const consistent = suite('a consistent list')
consistent.after.each(closeLabs)

consistent('has each key once, as it was at the start', async () => {
  const db = await connect(`ws://127.0.0.1:${(await openLab()).port}`)
  const dice = new Dice(25)
  const keyAt = (at: number): string => `k/${10_000 + at}`
  await db.putMany(Array.from({ length: KEYS }, (_, at) => ({ key: keyAt(at), value: 'old' })))
  await db.put('other', '')
  const expected: string[] = []
  for await (const item of db.listBytes('k/')) expected.push(shown(item))
  function change(): Promise<unknown> {
    const at = dice.below(KEYS)
    const changes = [
      () => db.put(keyAt(at), 'new'),
      () => db.put(`${keyAt(at)}+`, 'new'),
      () => db.delete(keyAt(at)),
      () => db.deleteRange({ from: keyAt(at), to: keyAt(at + 5) }),
    ]
    return changes[dice.below(changes.length)]?.() ?? Promise.resolve()
  }
  const { revision, pages } = await db.consistentList(bytes('k/'))
  let isDone = false
  const writing = (async () => {
    while (!isDone) await Promise.all(Array.from({ length: 30 }, change))
  })()
  const seen: string[] = []
  for await (const page of pages) {
    seen.push(...page.map(shown))
    await Promise.all(Array.from({ length: 30 }, change))
  }
  isDone = true
  await writing
  db.close()
  assert.is(revision, KEYS + 1)
  assert.not.equal(seen, expected, 'some keys came from the history')
  assert.equal(seen.sort(), expected.sort())
})

consistent.run()
