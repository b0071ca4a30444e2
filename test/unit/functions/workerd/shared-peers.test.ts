/** The lease that the stateful instances of a host share, while instances come and go. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SharedPeers } from '../../../../functions/workerd/cluster/shared-peers.ts'

function host({ failingGrants = 0 } = {}) {
  const live = new Set<number>()
  let grants = 0
  const admin = {
    status: async () => ({ memberId: 1 }),
    async grantLease() {
      if (++grants <= failingGrants) throw new Error('no majority')
      live.add(grants)
      return { lease: grants }
    },
    keepLease: async () => ({}),
    revokeLease: async (id: number) => void live.delete(id),
    list: () => [],
    watch: () => ({ [Symbol.asyncIterator]: () => ({ next: () => new Promise(() => {}) }) }),
  }
  const shared = new SharedPeers({
    admin: () => admin,
    ports: async () => ({ sharedKey: 'key', electionMs: 1000 }),
  } as never)
  const start = (name: string) =>
    shared.use((peers) => {
      peers.enter(name)
      return peers
    })
  return { shared, start, live }
}

async function afterMicrotasks<T>(count: number, act: () => T) {
  for (let left = count; left > 0; left--) await null
  return act()
}

test('an instance that starts just as the last one leaves gets a live lease', async () => {
  const leases = new Set()
  for (let delay = 0; delay < 8; delay++) {
    const { start, live } = host()
    const old = await start('shop')
    const [peers] = await Promise.all([
      afterMicrotasks(3, () => start('shop')),
      afterMicrotasks(delay, () => old.leave('shop')),
    ])
    assert.equal([peers.lease.isOpen, [...live]], [true, [peers.lease.id]], `delay ${delay}`)
    leases.add(peers.lease.id)
    peers.leave('shop')
    assert.equal([...live], [])
  }
  // The old instance has left both before and after the start.
  assert.equal([...leases], [2, 1])
})

test('instances that start together share one lease, which `close` releases', async () => {
  const { shared, start, live } = host()
  const [shop, blog] = await Promise.all([start('shop'), start('blog')])
  assert.is(shop, blog)
  assert.equal([...live], [1])
  await shared.close()
  assert.equal([...live], [])
})

test('a start fails if no lease is granted, and the next one asks again', async () => {
  const { shared, start, live } = host({ failingGrants: 1 })
  assert.is(await start('shop').catch(({ message }) => message), 'no majority')
  await start('shop')
  assert.equal([...live], [2])
  await shared.close()
})

test.run()
