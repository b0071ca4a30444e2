// long
// timeout: 400 s
/**
 * What nodes and commands ask of a DHT of a thousand nodes (large-dht.ts). It counts requests and
 * bytes, which a busy machine does not change. bench/large-dht.ts measures the times.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { agreed, cleanUp } from '../../support/process/harness.ts'
import { type NatHost, natLabAllowed } from '../../support/process/nat-lab.ts'
import { story } from '../../support/story.ts'
import { createLargeDht, type LargeDht } from './large-dht.ts'

const step = story(natLabAllowed() ? test : test.skip)
const host = (index: number): NatHost => dht.lab.hosts[index] as NatHost
const HOMES = [0, 1, 2]
const VISITOR = 3
/**
 * What plain Hyperswarm averages in this DHT, by the benchmark. It is not measured here, because
 * one periodic query more or less nearly doubles its count of so short a time.
 */
const HYPERSWARM_BYTES_PER_SECOND = 18e6 / 86_400
const IDLE_SECONDS = 100
let dht: LargeDht

test.after(async () => {
  await dht?.lab.close()
  await cleanUp()
})

/** Returns how many requests the command's search has taken up to its first handshake. */
async function put(): Promise<number> {
  await dht.forget(host(VISITOR))
  const command = dht.command(host(VISITOR), ['put', 'a', '1'])
  assert.is((await command.ended()).code, 0, command.tail())
  const { firstHandshake } = await dht.traffic(host(VISITOR))
  assert.ok(firstHandshake)
  return firstHandshake.lookup + firstHandshake.findPeer
}

step('three homes that start together form a cluster', async () => {
  dht = await createLargeDht(['keep', 'keep', 'keep', 'keep'])
  const nodes = HOMES.map((at) => dht.start(host(at), 3))
  await agreed(nodes)
})

step('an idle node has at most twice the traffic of plain Hyperswarm', async () => {
  await sleep(30_000)
  for (const at of HOMES) await dht.forget(host(at))
  await sleep(1000 * IDLE_SECONDS)
  const bytesMax = 2 * HYPERSWARM_BYTES_PER_SECOND * IDLE_SECONDS
  for (const at of HOMES) {
    const { bytes } = await dht.traffic(host(at))
    assert.ok(bytes <= bytesMax, `${bytes} bytes, of at most ${Math.round(bytesMax)}`)
  }
})

step('a second command starts where the search of the first has ended', async () => {
  const first = await put()
  const later = Math.min(await put(), await put())
  assert.ok(later < first / 2, `${later} requests, after ${first} of the first command`)
})

step('a cache that is damaged, or names only dead nodes, fails no command', async () => {
  const folder = join(`${host(VISITOR).env.XDG_CACHE_HOME}`, 'raft-p2p/dht')
  const path = join(folder, `${readdirSync(folder)[0]}`)
  writeFileSync(path, readFileSync(path, 'utf8').replace(/"port":\d+/g, '"port":9'))
  await put()
  writeFileSync(path, '{"holders":[null')
  await put()
})

test.run()
