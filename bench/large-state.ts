/**
 * What a million keys of 256 B cost: put throughput as a ratio to 100,000 keys, snapshots included;
 * resident memory under that load; and the restart of restart.ts. `npx tsx bench/large-state.ts`
 * after `npm run build`. The DHT is private: nothing leaves this machine.
 *
 *   --seconds 120   of load for each of the two clusters. A million keys have a snapshot about every two million puts
 *   --keys 1000000
 *   --no-restart
 */
import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { cleanUp, eventually, statusOf } from '../test/support/process/harness.ts'
import { readCase } from './cases.ts'
import { start } from './contenders.ts'
import { median } from './figures.ts'
import type { LoadCase } from './load.ts'
import { cpuMs, memoryMb } from './machine.ts'

const FEW_KEYS = 100_000
const ROUND = { warmUpMs: 0, measureMs: 2000 }
const WARM_UP_MS = 6000
const SNAPSHOT_MS_MAX = 120_000

process.env.RAFT_P2P_DHT = 'private'

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '120' },
    keys: { type: 'string', default: '1000000' },
    'no-restart': { type: 'boolean', default: false },
  },
})

/** Three nodes that hold so many keys. */
async function filled(keys: number) {
  const cluster = await start('raft-p2p', { nodes: 3, profiles: null, base: null })
  if (typeof cluster === 'string') throw new Error(cluster)
  const load: LoadCase = { ...readCase(`put:1000/100#${keys}`), ...ROUND }
  const { servers, urls } = cluster
  const rates: number[] = []
  const rssMb: number[] = []
  const snapshots = new Set<string>()
  const hasSnapshot = async (): Promise<boolean> => {
    const all = await Promise.all(urls.map((url) => statusOf(url.replace(/^ws/, 'http'))))
    const busy = all.filter(({ snapshot }) => (snapshot?.state ?? 'idle') !== 'idle')
    for (const { nodeId, snapshot } of busy) snapshots.add(`${nodeId} ${snapshot?.index}`)
    return busy.length > 0
  }
  const largestMb = (which: 'now' | 'peak') =>
    Math.max(...servers.map((pid) => memoryMb(pid, which)))
  const serversCpuMs = () => servers.reduce((sum, pid) => sum + cpuMs(pid), 0)

  await cluster.fill(load, 0)
  await cluster.measure({ ...load, measureMs: WARM_UP_MS }, () => {})
  await eventually('the end of a snapshot', async () => !(await hasSnapshot()), SNAPSHOT_MS_MAX)
  snapshots.clear()
  let usedCpuMs = 0
  return {
    close: () => cluster.close(),
    seconds: () => (rates.length * ROUND.measureMs) / 1000,
    /**
     * Goes on while a snapshot is under way, which would otherwise be finished at the other
     * cluster's expense.
     */
    async takeTurn(): Promise<void> {
      usedCpuMs -= serversCpuMs()
      do {
        const result = await cluster.measure(load, () => {})
        if (result === null || result.errors.length > 0) throw new Error(`${result?.errors}`)
        rates.push(result.perSecond)
        rssMb.push(largestMb('now'))
        console.error(
          `${keys} keys: ${Math.round(result.perSecond)}/s, ${Math.round(largestMb('now'))} MB`,
        )
      } while (await hasSnapshot())
      usedCpuMs += serversCpuMs()
    },
    figures() {
      const sum = rates.reduce((all, rate) => all + rate, 0)
      return {
        'puts/s': Math.round(sum / rates.length),
        'server us': Math.round((usedCpuMs * 1e6) / (sum * ROUND.measureMs)),
        'snapshots seen': snapshots.size,
        'RSS MB': Math.round(median(rssMb)),
        'peak RSS MB': Math.round(largestMb('peak')),
      }
    },
  }
}

try {
  const few = await filled(FEW_KEYS)
  const many = await filled(Number(values.keys))
  while (Math.min(few.seconds(), many.seconds()) < Number(values.seconds)) {
    await (few.seconds() <= many.seconds() ? few : many).takeTurn()
  }
  const small = few.figures()
  const large = many.figures()
  console.table({ [`${FEW_KEYS} keys`]: small, [`${values.keys} keys`]: large })
  console.log(`put throughput, as a ratio: ${(large['puts/s'] / small['puts/s']).toFixed(2)}`)
  console.log(`RSS under load: ${large['RSS MB']} MB, at most ${large['peak RSS MB']} MB`)
  few.close()
  many.close()
} finally {
  await cleanUp()
}
if (!values['no-restart']) {
  const program = fileURLToPath(new URL('restart.ts', import.meta.url))
  const args = [...process.execArgv, program, '--json', '--keys', values.keys]
  const { readyMs, ratioToReading } = JSON.parse(execFileSync(process.execPath, args).toString())
  console.log(`restart: ${readyMs} ms, ${ratioToReading} times the time to read the files`)
}
process.exit()
