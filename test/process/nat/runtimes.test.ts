// timeout: 400 s
// long
/** Homes behind routers link by hole punching on every runtime, also with the last release. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  agreed,
  cleanUp,
  get,
  type NodeProcess,
  put,
  type RuntimeName,
} from '../../support/process/harness.ts'
import { createNatLab, type NatLab, natLabAllowed } from '../../support/process/nat-lab.ts'
import { haveRelease, LAST_RELEASE, releaseCli } from '../../support/release.ts'
import { formCluster, hasCarriers, Writer } from './homes.ts'

const inLab = natLabAllowed() ? test : test.skip
let lab: NatLab | undefined
test.after.each(async () => {
  await cleanUp()
  await lab?.close()
})

async function passLargeValues(nodes: readonly NodeProcess[]): Promise<void> {
  for (const [at, node] of nodes.entries()) {
    await hasCarriers(node, 'punched punched')
    const value = `${at}`.repeat(200_000)
    assert.is((await put(await node.url(), 'large', value)).status, 200)
    for (const reader of nodes) assert.ok((await get(await reader.url(), 'large')) === value)
  }
}

for (const runtimes of [
  ['node', 'bun', 'deno'],
  ['bun', 'bun', 'bun'],
  ['deno', 'deno', 'deno'],
] as RuntimeName[][])
  inLab(
    `homes on ${runtimes.join(', ')} form a cluster, and survive the leader's kill`,
    async () => {
      lab = await createNatLab(['keep', 'keep', 'keep'])
      const { nodes } = await formCluster(lab.hosts, runtimes)
      await passLargeValues(nodes)
      const roles = await Promise.all(nodes.map(async (one) => (await one.status()).role))
      const leader = nodes[roles.indexOf('leader')] as NodeProcess
      const writer = new Writer(nodes.find((one) => one !== leader) as NodeProcess)
      await leader.kill()
      await writer.goesOn()
      leader.restart()
      await hasCarriers(leader, 'punched punched')
      await agreed(nodes)
      await writer.finish(nodes)
    },
  )

const withRelease = haveRelease(LAST_RELEASE) ? inLab : test.skip
withRelease('Bun behind random ports and Deno link with a node of the last release', async () => {
  lab = await createNatLab(['keep', 'random', 'keep'])
  const options = [{ cli: releaseCli(LAST_RELEASE) }, {}, {}]
  const { nodes } = await formCluster(
    lab.hosts,
    ['node', 'bun', 'deno'],
    () => options.shift() ?? {},
  )
  await passLargeValues(nodes)
})

test.run()
