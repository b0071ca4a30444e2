// long
/**
 * Keys that expire, in real time and beside the real 0.1.0: before an upgrade, after it, and across
 * a restart and a backup.
 */
import { join } from 'node:path'
import Keyv from 'keyv'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { keyvStore } from '../../../client/keyv.ts'
import type { KvItem } from '../../../client/node.ts'
import { unstorageDriver } from '../../../client/unstorage.ts'
import { agreed, cleanUp, eventually, temporaryDirectory } from '../../support/process/harness.ts'
import { haveRelease, importRelease } from '../../support/release.ts'
import { clientOf, commandOf, nodeOf, outputOf } from '../data/versions.ts'

const DAY_MS = 86_400_000

const expiry = suite('keys that expire')
expiry.after.each(cleanUp)
const test = haveRelease('0.1.0') ? expiry : expiry.skip

test('a cluster with 0.1.0 refuses them by code, and the adapters work all the same', async () => {
  const common = {
    env: { RAFT_P2P_DATA_ROOT: temporaryDirectory() },
    args: ['--expect', '2', '--no-lan'],
  }
  const nodes = (['0.1.0', 'present'] as const).map((version) =>
    nodeOf(version, { ...common, data: temporaryDirectory() }),
  )
  await agreed(nodes)
  const old = await clientOf('0.1.0', nodes)
  const released = await importRelease<{ keyvStore: typeof keyvStore }>('0.1.0', 'client/keyv.js')
  for (const [at, node] of nodes.entries()) {
    const db = await clientOf('present', [node], { followLeader: false })
    const refusals = await Promise.all([
      db.put('a', '', { ttlMs: 5 }).catch((error) => error),
      db.txn({ do: [['put', 'a', '', { ttlMs: 5 }]] }).catch((error) => error),
    ])
    for (const { code, maybeApplied } of refusals)
      assert.equal([code, maybeApplied], ['unsupported', false])
    if (at === 0) assert.is(await db.ttl('a').catch(({ code }) => code), 'unsupported')
    if (at === 0) assert.is(await db.list('', { to: 'b' }).catch(({ code }) => code), 'unsupported')
    await unstorageDriver(db).setItem('day', 'v', { ttl: 86_400 })
    assert.ok((await db.getItem('unstorage/day'))?.lease)
    for (const useKeyPrefix of [true, false]) {
      const options = { namespace: `n${at}`, useKeyPrefix }
      await new Keyv({ store: released.keyvStore(old), ...options }).set('k', at)
      assert.is(await new Keyv({ store: keyvStore(db), ...options }).get('k'), at)
    }
    db.close()
  }
  old.close()
})

test('they end on time, are leased keys to 0.1.0, and keep their time in a backup', async () => {
  const data = temporaryDirectory()
  const restored = temporaryDirectory()
  const args = ['--expect', '1', '--no-lan']
  const node = nodeOf('present', { data, args })
  await agreed([node])
  const db = await clientOf('present', [node])
  const old = await clientOf('0.1.0', [node])
  await outputOf('present', ['put', 'year', 'v', '--ttl', '365d', '--data', data])
  const { lease } = (await old.getItem('year')) as KvItem
  assert.is((await old.leases({ after: lease - 1 })).leases[0]?.lease, lease)
  assert.is(await old.revokeLease(lease).catch(({ code }) => code), 'bad-request')
  assert.is((await commandOf('0.1.0', ['lease', 'list', '--data', data])).code, 0)

  const askedMs = performance.now()
  const { revision } = await db.put('short', 'v', { ttlMs: 1500 })
  for await (const { type } of old.watch({ key: 'short' }, { from: revision + 1 })) {
    assert.is(type, 'delete')
    break
  }
  assert.ok(performance.now() - askedMs >= 1500)
  for (const client of [db, old]) client.close()

  const backup = join(temporaryDirectory(), 'backup')
  await outputOf('present', ['snapshot', 'save', backup, '--data', data])
  await outputOf('present', ['stop', '--data', data])
  await outputOf('present', ['snapshot', 'restore', backup, '--data', restored])
  const next = nodeOf('present', { data: restored, args })
  await eventually('the restored node', async () => (await next.status()).role === 'leader')
  const leftMs = Number(await outputOf('present', ['ttl', 'year', '--data', restored]))
  assert.ok(leftMs > 364 * DAY_MS && leftMs < 365 * DAY_MS, `${leftMs}`)
})

expiry.run()
