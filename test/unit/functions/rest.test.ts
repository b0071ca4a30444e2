/** Work that races with the sleep of a function's instances, on a real registry. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Registry, STAGES } from '../../../functions/workerd/cluster/registry.ts'
import { Rest } from '../../../functions/workerd/cluster/rest.ts'
import { TOKENS } from '../../support/gateway-lab.ts'
import { closeShellLabs, openShellLab } from '../../support/shell-lab.ts'

test.after.each(closeShellLabs)

/** The work arrives just before this call of the host that puts all to sleep, or after the last. */
for (const moment of ['getItem', 'txn', 'end'] as const) {
  test(`all instances stop or none does, with work before ${moment}`, async () => {
    const { client } = await openShellLab(undefined, TOKENS.admin)
    const { lease } = await client.grantLease(60_000)
    const registry = new Registry(() => client, 'key')
    const stopped = [] as number[]
    const rests = [1, 2, 3].map((member) => {
      const instance = {
        name: 'app',
        version: 1,
        member,
        address: `a:${member}`,
        stage: STAGES.ready,
        machine: '',
      }
      let revision = 0
      return new Rest({
        async announce(rest) {
          const next = await registry.put({ ...instance, rest }, lease, revision)
          revision = next ?? revision
          return next !== null
        },
        putAllToSleep: async () => {},
        isBusy: async () => false,
        stop: () => stopped.push(member),
      })
    })
    for (const rest of rests) await rest.examine(() => true)
    const delayed = new Proxy(client, {
      get: (_, method: 'txn') => (argument: never, options: never) =>
        method === moment
          ? rests[2]?.rouse().then(() => client[method](argument))
          : client[method](argument, options),
    })
    await new Registry(() => delayed, 'key').putToSleep('app')
    for (const rest of [...rests, ...rests]) await rest.rouse()
    assert.is(stopped.length, moment === 'end' ? 3 : 0)
  })
}

test.run()
