// long
// timeout: 4200 s
/**
 * Three homes, one on each runtime, run without faults in a DHT of a thousand nodes for
 * `SOAK_MINUTES`, 10 by default and at most 60. The test counts dropped links and the bytes to and
 * from the DHT. It appends the figures to the file that `SOAK_REPORT` names. With
 * `SOAK_DHT=public` the nodes use the settings for the public DHT, and all run on Node.
 */
import { appendFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { agreed, cleanUp, get, type NodeProcess, put } from '../../support/process/harness.ts'
import { type NatHost, natLabAllowed } from '../../support/process/nat-lab.ts'
import { hasCarriers } from './homes.ts'
import { createLargeDht, type LargeDht } from './large-dht.ts'
import { plainSwarm } from './plain-swarm.ts'

const MINUTES = Number(process.env.SOAK_MINUTES ?? 10)
const MINUTES_PER_DAY = 24 * 60
const MODE = process.env.SOAK_DHT === 'public' ? 'public' : 'private'
const RUNTIMES = MODE === 'public' ? [] : (['node', 'bun', 'deno'] as const)

const inLab = natLabAllowed() ? test : test.skip
let dht: LargeDht
test.after(async () => {
  await dht?.lab.close()
  await cleanUp()
})

const dropsOf = ({ running }: NodeProcess) =>
  running.events.filter(({ event }) => event === 'link.down')

async function mbPerDay(host: NatHost): Promise<number> {
  return ((await dht.traffic(host)).bytes * MINUTES_PER_DAY) / MINUTES / 1e6
}

inLab(
  'no punched link drops, and a public DHT costs at most twice what Hyperswarm does',
  async () => {
    dht = await createLargeDht(['keep', 'keep', 'keep', 'keep'], {}, MODE)
    const [plain, ...homes] = dht.lab.hosts as [NatHost, ...NatHost[]]
    const nodes = homes.map((home, at) => dht.start(home, 3, undefined, RUNTIMES[at]))
    await agreed(nodes)
    await plainSwarm(dht, plain, 'server').ready()
    await sleep(60_000)
    for (const node of nodes) await hasCarriers(node, 'punched punched')
    for (const host of dht.lab.hosts) await dht.forget(host)
    const dropsBefore = nodes.map((node) => dropsOf(node).length)

    for (let minute = 0; minute < MINUTES; minute++) {
      const end = sleep(60_000)
      const value = `${minute % 10}`.repeat(200_000)
      const writer = nodes[minute % nodes.length] as NodeProcess
      assert.is((await put(await writer.url(), 'large', value)).status, 200)
      for (const reader of nodes) assert.ok((await get(await reader.url(), 'large')) === value)
      await end
    }

    const drops = nodes.flatMap((node, at) => dropsOf(node).slice(dropsBefore[at]))
    const hyperswarm = await mbPerDay(plain)
    const ours: number[] = []
    for (const home of homes) ours.push(await mbPerDay(home))
    const figures = JSON.stringify({
      mode: MODE,
      minutes: MINUTES,
      drops,
      mbPerDay: { hyperswarm, ours },
    })
    if (process.env.SOAK_REPORT) appendFileSync(process.env.SOAK_REPORT, `${figures}\n`)
    assert.equal(drops, [])
    // With a private DHT each process runs three DHT nodes instead of one, so the target is not for
    // it.
    if (MODE === 'public') assert.ok(Math.max(...ours) <= 2 * hyperswarm, figures)
  },
)

test.run()
