/**
 * The bytes that a volume sends and fetches, and the memory of an idle `run`, for this checkout and
 * for the last release. `npx tsx bench/volume-costs.ts [MiB]` after `npm run build`. It needs
 * /dev/fuse and Python 3, and by default 8 GB of disk.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Machine, machinesOf, tokenForRun } from '../test/process/volumes/lab.ts'
import { type Meter, meterOf, rewriting } from '../test/process/volumes/meter.ts'
import { cleanUp } from '../test/support/process/harness.ts'
import { haveRelease, LAST_RELEASE, releaseCli } from '../test/support/release.ts'
import { memoryMb } from './machine.ts'

process.env.RAFT_P2P_DHT = 'private'
const LARGE_MIB = Number(process.argv[2] ?? 1000)
const WORK_MS_MAX = 600_000

async function withVolume(
  cli: string | undefined,
  work: (machine: Machine, meter: Meter) => Promise<void>,
): Promise<void> {
  try {
    const [machine] = (await machinesOf(1, 1, [], 'node', cli)) as [Machine]
    const meter = await meterOf(machine, await tokenForRun(machine))
    await meter.join()
    await work(machine, meter)
  } finally {
    await cleanUp()
  }
}

async function measure(cli?: string): Promise<Record<string, number>> {
  const figures: Record<string, number> = {}
  await withVolume(cli, async (machine, meter) => {
    await sleep(10_000)
    figures['resident MB of an idle run'] = memoryMb(machine.run.pid)
    const write = `head -c ${LARGE_MIB}M /dev/urandom > large`
    const written = await meter.during(() => machine.sh(write, WORK_MS_MAX))
    figures[`MiB sent for ${LARGE_MIB} new MiB`] = written.sent
    await machine.run.stop()
    figures['MiB fetched after a clean stop'] = (await meter.during(meter.join, 1000)).fetched
    const rewritten = await meter.during(() => machine.python(rewriting('large', 10)))
    figures['MiB sent for 10 MiB at random'] = rewritten.sent
  })
  for (const count of [4000, 40_000])
    await withVolume(cli, async (machine, meter) => {
      const files = `python3 -c "import os\nfor at in range(${count}): open(f'f{at}', 'wb').write(os.urandom(500))"`
      await meter.during(() => machine.sh(files, WORK_MS_MAX))
      const { sent } = await meter.during(async () => {
        for (let round = 0; round < 30; round++) {
          await machine.sh('head -c 1M /dev/urandom > hot')
          await sleep(200)
        }
      })
      figures[`MiB sent for 30 MiB beside ${count} files`] = sent
    })
  return figures
}

const before = haveRelease(LAST_RELEASE) ? await measure(releaseCli(LAST_RELEASE)) : {}
for (const [name, figure] of Object.entries(await measure()))
  console.log(name.padEnd(44), figure.toFixed(1), `against ${before[name]?.toFixed(1)}`)
process.exit()
