/**
 * `npx tsx bench/backup.ts [speed] [points]` after `npm run build`. Needs Linux, restic, and 15 GB
 * of disk. Nothing leaves this machine.
 *
 *   speed   first backups of 2 GB from three nodes, in turns with restic over the same local files
 *   points  the memory of a node with 1M objects, before and after 30 restore points
 */
import { randomBytes } from 'node:crypto'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { askFiles } from '../client/file-requests.ts'
import { fileWith } from '../test/process/etcd/programs.ts'
import { DiskCluster } from '../test/support/process/disk-cluster.ts'
import {
  cleanUp,
  Running,
  runtimeCommand,
  temporaryDirectory,
} from '../test/support/process/harness.ts'
import { asAdmin } from '../test/support/process/s3-cluster.ts'
import { memoryMb } from './machine.ts'
import { fillCatalog } from './objects/stopped-node.ts'
import { inTurns } from './objects/turns.ts'

const FILES = { count: 500, bytes: 4e6 }
const OBJECTS = 1_000_000
const IDLE_MS = 40_000

process.env.RAFT_P2P_DHT = 'private'

async function measured(
  command: readonly string[],
): Promise<{ stdout: string; seconds: number; peakMb: number }> {
  const running = new Running({ command })
  const startMs = performance.now()
  let peakMb = 0
  for (; running.exit === null; await sleep(50)) {
    try {
      peakMb = memoryMb(running.pid, 'peak') || peakMb
    } catch {
      // The process has just ended.
    }
  }
  if (running.exit.code !== 0) throw new Error(running.tail())
  return { stdout: running.stdout, seconds: (performance.now() - startMs) / 1000, peakMb }
}

async function speed(): Promise<void> {
  const cluster = await DiskCluster.of([{}, {}, {}])
  const files = temporaryDirectory()
  const target = temporaryDirectory()
  const write = async (count: number): Promise<void> => {
    for (let at = 0; at < count; at++) {
      const body = randomBytes(FILES.bytes)
      writeFileSync(join(files, `${at}`), body)
      const headers = { 'x-amz-content-sha256': 'UNSIGNED-PAYLOAD' }
      const { status } = await cluster.send({ method: 'PUT', path: `/bucket/${at}`, body, headers })
      if (status !== 200) throw new Error(`an upload must get 200, but got ${status}`)
    }
    await cluster.settled()
  }
  await write(FILES.count)
  const key = fileWith(randomBytes(16).toString('hex'))
  const ours = (verb: string): string[] => [
    ...runtimeCommand('node'),
    ...`backup ${verb} ${target}/ours --key-file ${key} --json --data ${cluster.n(1).options.data}`.split(
      ' ',
    ),
  ]
  const restic = (words: string): string[] =>
    `restic --no-cache --repo ${target}/restic --password-file ${key} ${words}`.split(' ')
  const sides = [
    { name: 'ours', init: ours('init'), run: ours('run') },
    { name: 'restic', init: restic('init'), run: restic(`backup ${files}`) },
  ] as const
  await inTurns<(typeof sides)[number]>(sides, 3, async ({ name, init, run }) => {
    rmSync(join(target, name), { recursive: true, force: true })
    await measured(init)
    const { seconds, peakMb } = await measured(run)
    return { 'MB/s': (FILES.count * FILES.bytes) / 1e6 / seconds, 'peak memory, MB': peakMb }
  })
  console.log(
    `peak memory of the node that was read: ${memoryMb(cluster.n(1).pid, 'peak').toFixed(0)} MB`,
  )
  await write(FILES.count / 100)
  const { sentBytes, chunkBytes } = JSON.parse((await measured(ours('run'))).stdout)
  console.log(
    `after 1 % has changed, ${((100 * sentBytes) / chunkBytes).toFixed(2)} % is sent, with the state`,
  )
}

async function points(): Promise<void> {
  const cluster = await DiskCluster.of([{}])
  const node = cluster.n(1)
  await node.stop()
  await fillCatalog(`${node.options.data}`, (apply) => {
    const object = { bucket: 'bucket', condition: {}, attributes: { headers: [] }, shareBytes: 1 }
    const content = { size: 0, etag: 'd41d8cd98f00b204e9800998ecf8427e', modifiedMs: Date.now() }
    for (let at = 0; at < OBJECTS; at++)
      apply({ type: 'putInline', ...object, key: `photos/${at}`, content })
  })
  node.restart()
  await node.ready(120_000)
  await cluster.run('files resume-collection')
  await cluster.until(({ objects }) => objects === OBJECTS)
  /** Both halves of the run replace the same files, so that only the points differ. */
  const idleAfter = async (hasPoints: boolean): Promise<number> => {
    for (let round = 0; round < 30; round++) {
      await Promise.all(Array.from({ length: 100 }, (_, at) => cluster.put(`${at}`, 20_000)))
      if (hasPoints)
        await asAdmin(node, (admin) =>
          askFiles(admin, 'takePoint', { reason: 'bench' }, { timeoutMs: 120_000 }),
        )
    }
    await sleep(IDLE_MS)
    return memoryMb(node.pid)
  }
  const without = await idleAfter(false)
  const withPoints = await idleAfter(true)
  const { count, bytes = 0 } = (await node.status()).points ?? {}
  console.log(
    `idle memory with ${count} points of ${(bytes / 1e6).toFixed(0)} MB in all: ${withPoints.toFixed(0)} against ${without.toFixed(0)} MB, ratio ${(withPoints / without).toFixed(2)}; peak ${memoryMb(node.pid, 'peak').toFixed(0)} MB`,
  )
}

const PARTS = new Map(Object.entries({ speed, points }))
for (const name of process.argv.length > 2 ? process.argv.slice(2) : PARTS.keys()) {
  const part = PARTS.get(name)
  if (part === undefined) throw new Error(`"${name}" is not one of ${[...PARTS.keys()].join(', ')}`)
  await part().finally(cleanUp)
}
