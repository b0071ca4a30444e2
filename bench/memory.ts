/**
 * The memory of three nodes while 256 clients write keys of 256 B, under full load with snapshots,
 * and in the three minutes after each. V8 gives back the room for young objects a minute or two
 * after a load.
 * `npx tsx bench/memory.ts [KEYS]` after `npm run build`. The DHT is private: nothing leaves this
 * machine.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { cleanUp } from '../test/support/process/harness.ts'
import { readCase } from './cases.ts'
import { start } from './contenders.ts'
import { codeMb, memoryMb } from './machine.ts'

process.env.RAFT_P2P_DHT = 'private'
const load = readCase(`put:256/32#${process.argv[2] ?? 100_000}`)

try {
  const cluster = await start('raft-p2p', { nodes: 3, profiles: null, base: null })
  if (typeof cluster === 'string') throw new Error(cluster)
  const show = (when: string): void => {
    const sizes = cluster.servers.map(
      (pid) => `${memoryMb(pid).toFixed(0)} MB (${codeMb(pid).toFixed(0)} code)`,
    )
    console.log(when.padEnd(24), sizes.join('  '))
  }
  const rest = async (): Promise<void> => {
    for (let minutes = 1; minutes <= 3; minutes++) {
      await sleep(60_000)
      show(`${minutes} min later`)
    }
  }
  show('empty, the leader first')
  await cluster.fill({ ...load, warmUpMs: 0, measureMs: 0 }, 0)
  show(`${load.keys} keys written`)
  await rest()
  await cluster.measure({ ...load, warmUpMs: 0, measureMs: 60_000 }, () => {})
  show('1 min of full load')
  await rest()
  const peaks = cluster.servers.map((pid) => `${memoryMb(pid, 'peak').toFixed(0)} MB`)
  console.log('at most'.padEnd(24), peaks.join('  '))
} finally {
  await cleanUp()
}
process.exit()
