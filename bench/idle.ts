/**
 * What three idle nodes cost, without apps and with five stateful ones, beside release 0.3.0 at the
 * same time. `npx tsx bench/idle.ts [rounds]` after `npm run build`. Nothing leaves this machine.
 *
 * CPU time and memory are the sums of all nodes, hosts and instances. The apps sleep after 30 s
 * instead of five minutes.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import {
  type AppNode,
  projectOf,
  startApps,
} from '../test/process/functions/workerd/app-cluster.ts'
import { cleanUp } from '../test/support/process/harness.ts'
import { haveRelease, releaseCli } from '../test/support/release.ts'
import { median } from './figures.ts'
import { cpuMs, memoryMb } from './machine.ts'

process.env.RAFT_P2P_DHT = 'private'
const ROUNDS = Number(process.argv[2] ?? 3)
const ROUND_SECONDS = 20
const NAMES = ['one', 'two', 'three', 'four', 'five']
const APP = `export default {
  fetch: async (_, env) => Response.json(await env.DB.exec('CREATE TABLE IF NOT EXISTS t (a); INSERT INTO t VALUES (1)')),
}`

function print(name: string, sides: readonly (readonly number[])[]): void {
  const texts = sides.map(
    (all) =>
      `${median(all).toFixed(1)} (${Math.min(...all).toFixed(1)} to ${Math.max(...all).toFixed(1)})`,
  )
  console.log(`  ${name}: ${texts.join(' against ')}`)
}

async function roundsOf(apps: readonly AppNode[]): Promise<Record<string, number>[]> {
  const sum = (read: (pid: number) => number): number =>
    apps.flatMap(({ pids }) => pids).reduce((all, pid) => all + read(pid), 0)
  const index = async (): Promise<number> => (await apps[0]?.node.status())?.commitIndex ?? 0
  const rounds = []
  while (rounds.length < ROUNDS) {
    const [entries, usedMs] = [await index(), sum(cpuMs)]
    await sleep(ROUND_SECONDS * 1000)
    rounds.push({
      '% of one core': (sum(cpuMs) - usedMs) / ROUND_SECONDS / 10,
      'log entries a second': ((await index()) - entries) / ROUND_SECONDS,
      'resident MB': sum(memoryMb),
    })
  }
  return rounds
}

if (!haveRelease('0.3.0')) process.exit(1)
const sides: AppNode[][] = []
async function measure(title: string, settleMs: number): Promise<void> {
  await sleep(settleMs)
  const results = await Promise.all(sides.map(roundsOf))
  console.log(title)
  for (const name of Object.keys(results[0]?.[0] ?? {}))
    print(
      name,
      results.map((rounds) => rounds.map((one) => one[name] as number)),
    )
}

try {
  for (const release of [{}, { cli: releaseCli('0.3.0') }])
    sides.push(await startApps(Array(3).fill({ ...release, args: ['--functions-idle', '3s'] })))
  await measure('no apps', 40_000)
  for (const [first] of sides) {
    for (const name of NAMES) {
      await first?.raft(
        'deploy',
        projectOf(name, APP, { d1_databases: [{ binding: 'DB', database_name: name }] }),
      )
      await first?.ask('', name)
    }
  }
  await measure('five apps', 75_000)
  const times: number[][] = [[], []]
  for (const name of NAMES) {
    for (const [at, [first]] of sides.entries()) {
      const startMs = performance.now()
      await first?.ask('', name)
      times[at]?.push(performance.now() - startMs)
      await sleep(1500)
    }
  }
  print('first request, ms', times)
} finally {
  await cleanUp()
}
