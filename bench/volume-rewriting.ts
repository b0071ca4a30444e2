/**
 * Rewrites one SQLite database under `raft-p2p run` on three nodes, and prints how the state and
 * the disks grow. `npx tsx bench/volume-rewriting.ts [minutes]` after `npm run build`, on Node
 * 22.13 or later. It needs /dev/fuse, and takes an hour by default. Restore points are off.
 */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { machinesOf, primaryOf } from '../test/process/volumes/lab.ts'
import { cleanUp, ROOT } from '../test/support/process/harness.ts'

process.env.RAFT_P2P_DHT = 'private'
const MINUTES = Number(process.argv[2] ?? 60)
const DATABASE_MB = 20
/** Each row has 1,000 random bytes. */
const ROWS_A_SECOND = 200

const megabytesIn = (folder: string): number =>
  Number.parseInt(`${execFileSync('sh', ['-c', 'du -sk "$0" 2>/dev/null || true', folder])}`, 10) /
  1000

const machines = await machinesOf(3)
try {
  for (const one of machines)
    Object.assign(one, { program: join(ROOT, 'bench/volume-program.mjs') }).start()
  const primary = await primaryOf(machines)
  await primary.ask(`/grow/${DATABASE_MB}`, 600_000)
  console.log('minute, MB written, and the most MB of: state, bucket, chunks on a disk, local copy')
  const startMs = performance.now()
  let rows = 0
  for (let minute = 1; minute <= MINUTES; minute++) {
    const most = [0, 0, 0, 0]
    while (performance.now() - startMs < minute * 60_000) {
      const pause = sleep(1000)
      await primary.ask(`/rewrite/${ROWS_A_SECOND}`).then(
        () => (rows += ROWS_A_SECOND),
        (error) => console.log(`a request has failed: ${error.message}`),
      )
      await pause
      if (rows % (10 * ROWS_A_SECOND) !== 0) continue
      const { state, objects } = await primary.node.status()
      const sizes = [
        (state?.bytes ?? 0) / 1e6,
        (objects?.bytes ?? 0) / 1e6,
        Math.max(...machines.map(({ node }) => megabytesIn(`${node.options.data}/objects.d`))),
        Math.max(...machines.map(({ folder }) => megabytesIn(folder))),
      ]
      for (const [at, size] of sizes.entries()) most[at] = Math.max(most[at] ?? 0, size)
    }
    console.log([minute, rows / 1000, ...most].map((one) => one.toFixed(1).padStart(8)).join(''))
  }
} finally {
  await cleanUp()
}
process.exit()
