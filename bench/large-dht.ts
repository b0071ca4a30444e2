/**
 * Times and idle traffic in a simulated DHT of a thousand nodes, beside plain Hyperswarm.
 * `npx tsx bench/large-dht.ts [--rounds 3] [--idle 1h] [--private]` after `npm run build`. It needs
 * root and nftables. Nothing leaves this machine.
 *
 * Each round starts three homes together and runs two commands in a fourth. Times are medians, and
 * include the start of the process. The idle traffic is counted in the last round, from a minute
 * after the commands. `--private` names the DHT with `--bootstrap`, instead of using the public
 * DHT's settings. `TEST_RELEASE=0.7.0` measures that release instead.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { parseDurationMs } from '../base/duration.ts'
import { createLargeDht, type LargeDht } from '../test/process/nat/large-dht.ts'
import { plainSwarm } from '../test/process/nat/plain-swarm.ts'
import { cleanUp, type Running } from '../test/support/process/harness.ts'
import type { NatHost } from '../test/support/process/nat-lab.ts'
import { median } from './figures.ts'

const DAY_MS = 24 * 3_600_000
const SETTLE_MS = 60_000

process.env.RAFT_P2P_DHT = 'private'
const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '3' },
    idle: { type: 'string', default: '3m' },
    private: { type: 'boolean' },
  },
})
const rounds = Number(values.rounds)
const idleMs = parseDurationMs(values.idle)
if (!Number.isInteger(rounds) || rounds < 1)
  throw new Error(`--rounds must be an integer of at least 1, but is "${values.rounds}"`)
if (idleMs === null)
  throw new Error(`--idle must be a duration such as 1h, but is "${values.idle}"`)

const figures = new Map<string, number[]>()

function note(name: string, value: number): void {
  figures.set(name, [...(figures.get(name) ?? []), value])
}

async function timed(name: string, work: () => Promise<unknown>): Promise<void> {
  const startMs = performance.now()
  await work()
  note(`${name}, s`, (performance.now() - startMs) / 1000)
}

async function visit(dht: LargeDht, home: NatHost, name: string, run: () => Running) {
  await dht.forget(home)
  await timed(name, async () => {
    const running = run()
    if ((await running.ended()).code !== 0) throw new Error(`${name} failed\n${running.tail()}`)
  })
  note(`${name}: DHT packets`, (await dht.traffic(home)).packets)
}

async function round(idleMs: number): Promise<void> {
  const dht = await createLargeDht(
    ['keep', 'keep', 'keep', 'keep', 'keep'],
    {},
    values.private ? 'private' : 'public',
  )
  const [visitor, plain, ...homes] = dht.lab.hosts as [NatHost, NatHost, ...NatHost[]]
  try {
    await timed('three homes start together', () =>
      Promise.all(homes.map((home) => dht.start(home, 3).ready())),
    )
    await plainSwarm(dht, plain, 'server').ready()
    await visit(
      dht,
      visitor,
      'Hyperswarm connects',
      () => plainSwarm(dht, visitor, 'client').running,
    )
    for (const name of ['first put', 'second put'])
      await visit(dht, visitor, name, () => dht.command(visitor, ['put', 'a', '1']))
    if (idleMs === 0) return
    await sleep(SETTLE_MS)
    for (const host of dht.lab.hosts) await dht.forget(host)
    await sleep(idleMs)
    for (const host of [...homes, plain]) {
      const { bytes } = await dht.traffic(host)
      note(
        `idle ${host === plain ? 'Hyperswarm' : 'node'}, MB a day`,
        (bytes * DAY_MS) / idleMs / 1e6,
      )
    }
  } finally {
    await dht.lab.close()
    await cleanUp()
  }
}

for (let left = rounds; left > 0; left--) await round(left === 1 ? idleMs : 0)
for (const [name, all] of figures) console.log(name.padEnd(40), median(all).toFixed(1).padStart(8))
process.exit()
