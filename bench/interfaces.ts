/**
 * Times each feature through each interface that users call, with a small and a large input, on one
 * node beside one etcd and one MinIO. After `npm run build`, with etcd, etcdctl, minio, rclone,
 * restic and Chromium on the PATH:
 *
 *   unshare -rn sh -c 'ip link set lo up && npx tsx bench/interfaces.ts [PATTERN]'
 *
 * PATTERN chooses the rows. `TEST_RELEASE=0.7.0` measures the node and the command of that release.
 */
import { alignedLines } from '../base/text/columns.ts'
import { closeBrowser } from '../test/support/browser.ts'
import { cleanUp } from '../test/support/process/harness.ts'
import { median } from './figures.ts'
import { appCases } from './interfaces/apps.ts'
import { fileCases } from './interfaces/files.ts'
import { keyCases } from './interfaces/keys.ts'
import { type Call, SIZES, type Size, startServers } from './interfaces/servers.ts'

/** A call is repeated this often, unless the first one takes longer than this. */
const REPEATS = { count: 3, msMax: 1500 }

process.env.RAFT_P2P_DHT = 'private'
const pattern = new RegExp(process.argv[2] ?? '')

async function msOf(call: Call, size: Size): Promise<number> {
  const times: number[] = []
  while (times.length < REPEATS.count && (times[0] ?? 0) < REPEATS.msMax) {
    const startMs = performance.now()
    await call(size)
    times.push(performance.now() - startMs)
  }
  return median(times)
}

const shown = (ms: number): string => ms.toFixed(ms < 20 ? 1 : 0)

try {
  const servers = await startServers()
  const rows: string[][] = []
  for (const casesOf of [keyCases, fileCases, appCases])
    for (const [name, own, peer] of await casesOf(servers)) {
      if (!pattern.test(name)) continue
      const cells: string[] = []
      for (const size of SIZES) {
        const ownMs = await msOf(own, size)
        const peerMs = peer && (await msOf(peer, size))
        cells.push(
          shown(ownMs),
          peerMs ? shown(peerMs) : '',
          peerMs ? (ownMs / peerMs).toFixed(1) : '',
        )
      }
      rows.push([name, ...cells])
    }
  const heads = ['CASE', 'SMALL, MS', 'PEER', 'RATIO', 'LARGE, MS', 'PEER', 'RATIO']
  console.log(alignedLines(heads, rows).join('\n'))
} finally {
  await closeBrowser()
  await cleanUp()
}
process.exit()
