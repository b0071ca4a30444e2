// timeout: 400 s
// long
/** A write at a distant follower takes one round trip, and the cluster stays linearizable. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { FEATURE_LEVEL } from '../../../node/members/feature-level.ts'
import type { Operation } from '../../sim/history.ts'
import { checkLinearizable } from '../../sim/linear/linearizable.ts'
import {
  agreed,
  eventually,
  http,
  leaderOf,
  type NodeProcess,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { type NatHost, natLabAllowed } from '../../support/process/nat-lab.ts'
import { haveRelease, LAST_RELEASE, RELEASED_LEVEL, releaseCli } from '../../support/release.ts'
import { followerCalls } from './follower-calls.ts'
import { buildTown, HOMES, removeTowns } from './three-homes.ts'

const inLab = natLabAllowed() ? test : test.skip
test.after.each(removeTowns)

inLab('each kind of write at a follower takes one round trip', async () => {
  const town = await buildTown()
  const calls = await followerCalls(town)
  const rttMs = 300
  await town.lines.set(HOMES, { rttMs })
  const trips: Record<string, number> = {}
  for (const [name, call] of Object.entries(calls)) {
    const counts: number[] = []
    while (counts.length < 4) {
      const startMs = performance.now()
      await call()
      counts.push(Math.floor((performance.now() - startMs) / rttMs))
    }
    trips[name] = Math.min(...counts)
  }
  // Two calls make a second request. The app follows its write with a query, and the node renews
  // the lock's lease before it answers, because on this line the lease is older than 100 ms by
  // then.
  assert.equal(trips, {
    put: 1,
    'PUT of 4 KiB': 1,
    'files.put of 4 KiB': 1,
    'a free lock': 2,
    'a D1 write': 2,
  })
})

/** Writes at each node in turn, and reads at all nodes right after each write. */
function startCallers(urls: readonly string[]): () => Promise<Operation[]> {
  const history: Operation[] = []
  const nowUs = (): number => Math.round(performance.now() * 1000)
  let isRunning = true
  const call = async (client: number, url: string, key: string, value: string | null) => {
    const callUs = nowUs()
    const init = value === null ? {} : { method: 'PUT', body: value }
    const signal = AbortSignal.timeout(1000)
    const { status, text } = await http(url, `/v1/kv/${key}`, { ...init, signal })
    const isOk = status === 200 || (value === null && status === 404)
    history.push({
      ...{ client, op: value === null ? 'get' : 'put', key, value, expected: null, callUs },
      ...(isOk ? { status: 'ok', returnUs: nowUs() } : { status: 'unknown', returnUs: null }),
      output: value === null && status === 200 ? text : null,
    })
    if (!isOk) await sleep(100)
  }
  const callers = urls.map(async (own, client) => {
    for (let count = 0; isRunning; count++) {
      const key = `k${count % 4}`
      await call(client, own, key, `${client}.${count}`)
      await Promise.all(urls.map((url) => call(client, url, key, null)))
    }
  })
  return async () => {
    isRunning = false
    await Promise.all(callers)
    return history
  }
}

const withRelease = haveRelease(LAST_RELEASE) ? inLab : test.skip
withRelease(
  'it is linearizable under kills and partitions, beside the last release and after the upgrade',
  async () => {
    const town = await buildTown()
    const directories = town.hosts.map(() => temporaryDirectory())
    const startAt = (at: number, build = {}): NodeProcess => {
      const args = ['--expect', '3', '--no-lan']
      return (town.hosts[at] as NatHost).start({ ...build, data: directories[at] as string, args })
    }
    const nodes = [startAt(0, { cli: releaseCli(LAST_RELEASE) }), startAt(1), startAt(2)]
    await agreed(nodes)
    const stop = startCallers(await Promise.all(nodes.map((node) => node.url())))
    const suffer = async (level: number): Promise<void> => {
      await eventually(`level ${level}`, async () =>
        (await agreed(nodes)).every(({ featureLevel }) => featureLevel === level),
      )
      for (const offset of [0, 1, 0]) {
        await sleep(1500)
        const at = (nodes.indexOf(await leaderOf(nodes)) + offset) % 3
        await town.lines.set([at], { loss: 1 })
        await sleep(2500)
        await town.lines.set([at], { loss: 0 })
        await sleep(1500)
        const victim = nodes[(nodes.indexOf(await leaderOf(nodes)) + offset) % 3] as NodeProcess
        await victim.kill()
        await sleep(1000)
        victim.restart()
        await agreed(nodes)
      }
    }
    await suffer(RELEASED_LEVEL)
    await nodes[0]?.kill()
    nodes[0] = startAt(0)
    await suffer(FEATURE_LEVEL)
    const history = await stop()
    const done = history.filter(({ op, status }) => op === 'put' && status === 'ok')
    assert.ok(done.length > 200, `only ${done.length} writes were acknowledged`)
    const result = checkLinearizable(history)
    assert.is(result.ok, true, JSON.stringify(result))
  },
)

test.run()
