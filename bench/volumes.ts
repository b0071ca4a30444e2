/**
 * A SQLite program under `raft-p2p run` on three nodes, in turns with the same program on a local
 * disk. `npx tsx bench/volumes.ts [files] [cluster|local]` after `npm run build`. It needs
 * /dev/fuse. By default the last part writes 100,000 files, and needs 12 GB of disk. The second
 * argument is that of `--fsync`. `TEST_RELEASE=0.7.0` measures that release instead.
 */

import { randomBytes } from 'node:crypto'
import { get } from 'node:http'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { askFiles } from '../client/file-requests.ts'
import { type Machine, machinesOf, primaryOf } from '../test/process/volumes/lab.ts'
import { freePort } from '../test/support/free-port.ts'
import { BUILD } from '../test/support/process/disk-cluster.ts'
import {
  cleanUp,
  eventually,
  ROOT,
  Running,
  temporaryDirectory,
} from '../test/support/process/harness.ts'
import { asAdmin } from '../test/support/process/s3-cluster.ts'
import { median } from './figures.ts'
import { memoryMb } from './machine.ts'

process.env.RAFT_P2P_DHT = 'private'
const FILES = Number(process.argv[2] ?? 100_000)
const FSYNC = process.argv[3] === undefined ? [] : ['--fsync', process.argv[3]]
const PROGRAM = join(ROOT, 'bench/volume-program.mjs')
const LARGE_MB = 200
const ROWS = 100

type Address = Pick<Machine, 'host' | 'port'>

async function msOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await work()
  return performance.now() - startMs
}

function callMs({ host, port }: Address, path: string): Promise<number> {
  return msOf(
    () =>
      new Promise((resolve, reject) =>
        get({ host, port, path, timeout: 600_000 }, (answer) =>
          answer.resume().on('end', resolve),
        ).on('error', reject),
      ),
  )
}

function print(name: string, ...figures: number[]): void {
  console.log(name.padEnd(56), figures.map((one) => one.toFixed(2)).join(' against '))
}

/** Freezes the primary and its node, which to the others is a power cut. */
async function takeover(name: string): Promise<void> {
  const primary = await primaryOf(machines)
  const others = machines.filter((one) => one !== primary)
  const frozen = [primary.run, primary.node.running]
  for (const one of frozen) one.signal('SIGSTOP')
  print(`takeover with ${name}, s`, (await msOf(() => primaryOf(others))) / 1000)
  for (const one of frozen) one.signal('SIGCONT')
  await primary.says('no longer')
}

const machines = await machinesOf(3, 3, [], 'node', BUILD.cli)
try {
  for (const one of machines)
    Object.assign(one, { program: PROGRAM }).start(['--data', `${one.node.options.data}`, ...FSYNC])
  const plain = { host: '127.0.0.1', port: await freePort() }
  new Running({ command: [process.execPath, PROGRAM, temporaryDirectory(), `${plain.port}`] })
  await callMs(await primaryOf(machines), '/grow/10')
  await takeover('10 MB')
  const primary = await primaryOf(machines)
  await eventually('the plain program', () => callMs(plain, '/read').catch(() => false))
  await callMs(plain, '/grow/200')
  await callMs(primary, '/grow/190')
  await sleep(5000)

  await asAdmin(primary.node, async (admin) => {
    for (const path of ['/write', '/read']) {
      const times: [number[], number[]] = [[], []]
      for (let round = 0; round < 1000; round++) {
        times[0].push(await callMs(primary, path))
        times[1].push(await callMs(plain, path))
      }
      print(`${path.slice(1)} request, ms, against a local disk`, ...times.map(median))
    }
    const sizes: number[] = []
    let after = ''
    for (let row = 0; row < ROWS; row++) {
      await callMs(primary, '/write')
      // Each sync makes a batch of its own.
      let size = 0
      for await (const { key, value } of admin.listBytes('volumes/notes/log/')) {
        if (`${Buffer.from(key)}` <= after) continue
        after = `${Buffer.from(key)}`
        size += value.length
      }
      sizes.push(size)
    }
    print('bytes in the log for a row of 200 bytes', median(sizes))

    await askFiles(admin, 'createBucket', { bucket: 'plain', isPublic: false })
    const putMs = await msOf(() => admin.files.put('plain', 'large', randomBytes(LARGE_MB * 1e6)))
    const writeMs = await callMs(primary, `/large/${LARGE_MB}`)
    print(
      'a large file, MB/s, against files.put',
      ...[writeMs, putMs].map((ms) => (1000 * LARGE_MB) / ms),
    )

    await callMs(primary, `/files/${FILES}`)
    await sleep(15_000)
    const { commitIndex } = await admin.status()
    await sleep(10_000)
    print(
      'log entries of an idle program in 10 s',
      (await admin.status()).commitIndex - commitIndex,
    )
  })
  const replica = machines.find((one) => one !== primary) as Machine
  print(
    'resident MB of the primary, against a replica',
    ...[primary, replica].map(({ run }) => memoryMb(run.pid)),
  )
  await takeover(`${FILES} more files`)
} finally {
  await cleanUp()
}
process.exit()
