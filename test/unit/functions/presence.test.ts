/** After a rotation of the secret, a command must not take the hosts for absent. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { announce, hostsOf } from '../../../functions/host/presence.ts'

test('a host that has yet to notice a new secret is waited for', async () => {
  const items: object[] = []
  const put = async (key: string, value: string) => ({ revision: items.push({ key, value }) })
  for (const adminToken of ['old', 'new'])
    await announce({ client: { put }, adminToken } as never, { node: 'n1' } as never, 1)
  // Its key is missing while it reconnects.
  const pages = [items.slice(0, 1), [], items.slice(1)]
  const client = { list: async () => ({ items: pages.shift() }) }
  const hosts = await hostsOf({ client, adminToken: 'new' } as never)
  assert.equal(
    hosts.map(({ node }) => node),
    ['n1'],
  )
})

test.run()
