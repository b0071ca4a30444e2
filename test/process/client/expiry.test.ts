// long
/** Keys that expire, in real time and across a backup. */
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { KvItem } from '../../../client/node.ts'
import { agreed, cleanUp, eventually, temporaryDirectory } from '../../support/process/harness.ts'
import { clientOf, nodeOf, outputOf } from '../data/versions.ts'

const DAY_MS = 86_400_000

const test = suite('keys that expire')
test.after.each(cleanUp)

test('they end on time, have a lease that cannot be revoked, and keep their time in a backup', async () => {
  const data = temporaryDirectory()
  const restored = temporaryDirectory()
  const args = ['--expect', '1', '--no-lan']
  const node = nodeOf('present', { data, args })
  await agreed([node])
  const db = await clientOf('present', [node])
  await outputOf('present', ['put', 'year', 'v', '--ttl', '365d', '--data', data])
  const { lease } = (await db.getItem('year')) as KvItem
  assert.is((await db.leases({ after: lease - 1 })).leases[0]?.lease, lease)
  assert.is(await db.revokeLease(lease).catch(({ code }) => code), 'bad-request')

  const askedMs = performance.now()
  const { revision } = await db.put('short', 'v', { ttlMs: 1500 })
  for await (const { type } of db.watch({ key: 'short' }, { from: revision + 1 })) {
    assert.is(type, 'delete')
    break
  }
  assert.ok(performance.now() - askedMs >= 1500)
  db.close()

  const backup = join(temporaryDirectory(), 'backup')
  await outputOf('present', ['snapshot', 'save', backup, '--data', data])
  await outputOf('present', ['stop', '--data', data])
  await outputOf('present', ['snapshot', 'restore', backup, '--data', restored])
  const next = nodeOf('present', { data: restored, args })
  await eventually('the restored node', async () => (await next.status()).role === 'leader')
  const leftMs = Number(await outputOf('present', ['ttl', 'year', '--data', restored]))
  assert.ok(leftMs > 364 * DAY_MS && leftMs < 365 * DAY_MS, `${leftMs}`)
})

test.run()
