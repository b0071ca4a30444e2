// long
/**
 * One DHT, three runtimes: a Node, a Bun and a Deno process find one another on loopback. Times are
 * printed only.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../support/free-port.ts'
import { Finder } from '../../support/network/discovery-orders.ts'
import { cleanUp, type RuntimeName } from '../../support/process/harness.ts'

const RUNTIMES: readonly RuntimeName[] = ['node', 'bun', 'deno']

const runtimes = suite('discovery on three runtimes')
runtimes.after(cleanUp)

function start(topic: string, bootstrap: string[], dhtPort: number): Finder[] {
  return RUNTIMES.map((runtime, i) => {
    const options = { mode: 'private', bootstrap, dhtPort: i === 0 ? dhtPort : null } as const
    const port = 7100 + i
    const urls = [`ws://127.0.0.1:${port}`]
    const what = { kind: 'dht', options } as const
    return new Finder({ what, topic, seed: i + 1, host: '127.0.0.1', port, urls }, runtime)
  })
}

async function meshed(finders: readonly Finder[]): Promise<void> {
  for (const finder of finders) {
    for (const other of finders) if (other !== finder) await finder.finds(other)
  }
}

runtimes('Node, Bun and Deno find one another', async () => {
  const dhtPort = await freePort()
  const finders = start('three runtimes', [`127.0.0.1:${dhtPort}`], dhtPort)
  for (const finder of finders) await finder.event('started')
  const startMs = Date.now()
  for (const finder of finders) finder.announce()
  await meshed(finders)
  console.log(`full mesh after ${Date.now() - startMs} ms`)
  for (const finder of finders) await finder.event('swept')
  for (const finder of finders) assert.equal(await finder.close(), { code: 0, signal: null })
})

runtimes('without the seed each other runtime still ends by itself', async () => {
  const nobody = await freePort()
  const [node, ...others] = start('nobody there', [`127.0.0.1:${nobody}`], await freePort())
  assert.ok(node)
  for (const finder of [node, ...others]) {
    await finder.event('started')
    finder.announce()
    await finder.event('swept')
    assert.equal(finder.hints, [])
    assert.equal(await finder.close(), { code: 0, signal: null })
  }
})

runtimes.run()
