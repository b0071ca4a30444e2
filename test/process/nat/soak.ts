/**
 * Forms a cluster behind NAT many times, and prints the median time to the first write. Needs root.
 *
 *   npm run soak:nat -- [RUNS] [KIND,KIND,KIND]...
 */
import { cleanUp } from '../../support/process/harness.ts'
import { createNatLab, type NatKind, natLabAllowed } from '../../support/process/nat-lab.ts'
import { formCluster } from './homes.ts'

const MEDIAN_MS_MAX = 10_000

const [count = '20', ...given] = process.argv.slice(2)
const runs = Number(count)
const rows = given.length > 0 ? given : ['keep,keep,keep', 'open,random,random']
if (!(runs >= 1) || !rows.every((row) => /^((keep|random|open)(,|$)){3}$/.test(row))) {
  throw new Error('usage: soak.ts [RUNS] [KIND,KIND,KIND]..., with the kinds keep, random and open')
}
if (!natLabAllowed()) process.exit(1)
process.env.RAFT_P2P_DHT = 'private'

async function firstWriteMs(kinds: readonly NatKind[]): Promise<number | null> {
  const lab = await createNatLab(kinds)
  try {
    return (await formCluster(lab.hosts)).firstWriteMs
  } catch (error) {
    console.error(error)
    return null
  } finally {
    await lab.close()
    await cleanUp()
  }
}

for (const row of rows) {
  const times: number[] = []
  for (let run = 0; run < runs; run++) {
    const ms = await firstWriteMs(row.split(',') as NatKind[])
    if (ms !== null) times.push(ms)
  }
  times.sort((a, b) => a - b)
  const medianMs = times[times.length >> 1] ?? Number.NaN
  const [median, slowest] = [medianMs, times.at(-1)].map((ms) => (Number(ms) / 1000).toFixed(1))
  console.log(
    `${row}: a cluster in ${times.length} of ${runs} runs; first write after ${median} s (median), ${slowest} s (slowest)`,
  )
  if (times.length < runs || medianMs > MEDIAN_MS_MAX) process.exitCode = 1
}
