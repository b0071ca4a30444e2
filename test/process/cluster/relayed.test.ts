// long
/** Two nodes that cannot dial each other, in a cluster with one relay. */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  agreed,
  cleanUp,
  eventually,
  leaderOf,
  NodeProcess,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { clientOf, outputOf } from '../data/versions.ts'

test.after(cleanUp)

/** The election timeout is long, so that the writes keep using the link that moves. */
const FLAGS = '--expect 5 --dht off --no-lan --no-local --election 10s'.split(' ')

function start(...args: string[]) {
  return new NodeProcess({ data: temporaryDirectory(), args: [...FLAGS, ...args] })
}

/** It advertises its router, and the test goes to the port on which it listens. */
class Home extends NodeProcess {
  constructor(peers: readonly string[], routerUrl: string) {
    const args = [...FLAGS, '--peer', peers.join(), '--advertise', routerUrl]
    super({ data: temporaryDirectory(), args })
  }

  override async url(): Promise<string> {
    await super.url()
    const endpoint = readFileSync(join(this.options.data as string, 'endpoint.json'), 'utf8')
    return (JSON.parse(endpoint) as { url: string }).url.replace('ws', 'http')
  }
}

/** A router's port: it drops connections until it is told where to forward them. */
async function router() {
  const state = { forwardTo: 0 }
  const server = createServer((outside) => {
    if (state.forwardTo === 0) outside.destroy()
    else pipeline(outside, connect(state.forwardTo, '127.0.0.1'), outside, () => {})
  })
  await once(server.listen(0, '127.0.0.1').unref(), 'listening')
  return Object.assign(state, { url: `ws://127.0.0.1:${(server.address() as AddressInfo).port}` })
}

test('they found it through the relay, and move to a direct link under writes', async () => {
  const peers: string[] = []
  const open = []
  for (const args of [['--no-relay'], ['--no-relay'], []]) {
    const node = start(...args, ...(peers.length > 0 ? ['--peer', peers.join()] : []))
    peers.push((await node.url()).replace('http', 'ws'))
    open.push(node)
  }
  const routers = [await router(), await router()] as const
  const home = new Home(peers, routers[0].url)
  const other = new Home(peers, routers[1].url)
  const nodes = [...open, home, other]
  const statuses = await agreed(nodes)
  const [, , relayKey, , otherKey] = statuses.map(({ nodeId }) => nodeId.slice(0, 8))
  const ofLink = (event: string) =>
    home.running.events.filter((one) => one.event === event && one.peer === otherKey)
  assert.equal([...new Set(ofLink('link.up').map(({ relay }) => relay))], [relayKey])

  const { memberId } = await other.status()
  const data = (await leaderOf(nodes)).options.data as string
  if (data !== other.options.data) {
    await outputOf('present', ['leader', 'transfer', `${memberId}`, '--data', data])
  }
  await eventually('the other home leads', async () => (await leaderOf(nodes)) === other)
  const db = await clientOf('present', [home], { followLeader: false })
  let count = 0
  try {
    const write = async () => {
      await Promise.all([db.append('log', '.'), db.put('large', 'x'.repeat(100_000))])
      count++
    }
    await write()
    routers[1].forwardTo = Number(new URL(await other.url()).port)
    await eventually('a direct link', async () => {
      await write()
      return ofLink('link.up').at(-1)?.carrier === 'direct'
    })
    await write()
    assert.is((await db.get('log'))?.length, count)
  } finally {
    await db.close()
  }
  assert.equal([...new Set(ofLink('link.down').map(({ reason }) => reason))], ['moved'])
  // The simulator checks that a move starts no election (test/sim/carriers).
  await agreed(nodes)
  const refusals = nodes.flatMap(({ running }) =>
    running.events.filter(({ event }) => event === 'link.refused'),
  )
  assert.equal(refusals, [])
})

test.run()
