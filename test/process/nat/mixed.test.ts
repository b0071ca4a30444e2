// timeout: 200 s
// long
/**
 * Homes with other runtimes, with the last release, and with a DHT that is too small to tell the
 * kind of a router.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { agreed, cleanUp, get, type NodeProcess } from '../../support/process/harness.ts'
import {
  createNatLab,
  type NatHost,
  type NatLab,
  natLabAllowed,
} from '../../support/process/nat-lab.ts'
import { haveRelease, LAST_RELEASE, releaseCli } from '../../support/release.ts'
import { formCluster, hasCarriers } from './homes.ts'

const isAllowed = natLabAllowed()
const inLab = isAllowed ? test : test.skip
const withRelease = isAllowed && haveRelease(LAST_RELEASE) ? test : test.skip
let lab: NatLab | undefined

test.after.each(async () => {
  await lab?.close()
  await cleanUp()
})

inLab('an open server on Node relays between a home on Bun and a home on Deno', async () => {
  lab = await createNatLab(['open', 'keep', 'random'])
  const relayed = () => ({ args: ['--no-punch'] })
  const { nodes } = await formCluster(lab.hosts, ['node', 'bun', 'deno'], relayed)
  const [, bun] = nodes as [NodeProcess, NodeProcess]
  await hasCarriers(bun, 'direct relayed')
  assert.is(await get(await bun.url(), 'first'), 'write')
})

withRelease(
  'with one DHT node two homes punch, and link directly to a server of the last release that does not',
  async () => {
    lab = await createNatLab(['open', 'keep', 'keep'], 1)
    const [server, ...homes] = lab.hosts as [NatHost, ...NatHost[]]
    const old = server.start({ cli: releaseCli(LAST_RELEASE), args: ['--no-punch'] })
    const nodes = homes.map((home) => home.start())
    await agreed([old, ...nodes])
    for (const node of nodes) await hasCarriers(node, 'direct punched')
  },
)

test.run()
