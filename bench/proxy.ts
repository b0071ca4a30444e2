/**
 * Transfers from a laptop on a home line to a node in another home, in turns directly and through
 * `raft-p2p proxy`, whose link is punched. `npx tsx bench/proxy.ts` after `npm run build`. It needs
 * what homes.ts needs.
 */
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import aws4 from 'aws4'
import { S3_PORT } from '../options/config.ts'
import { buildTown, FAST, HOMES, removeTowns } from '../test/process/homes/three-homes.ts'
import { TOPIC, temporaryDirectory } from '../test/support/process/harness.ts'
import type { NatHost } from '../test/support/process/nat-lab.ts'
import { startProxy } from '../test/support/process/proxy.ts'
import { addUser, asAdmin } from '../test/support/process/s3-cluster.ts'
import { median } from './figures.ts'

const ROUNDS = 3
const MEGABYTES = 10

process.env.RAFT_P2P_DHT = 'private'
const town = await buildTown('keep')
try {
  const [home, laptop] = town.hosts as [NatHost, NatHost]
  const node = home.start({ args: ['--expect', '1', '--s3', `0.0.0.0:${S3_PORT}`] })
  await node.ready()
  home.forward(S3_PORT)
  const keys = await asAdmin(node, (admin) => addUser(admin, 'u', { write: [{ bucket: '*' }] }))
  const proxy = await startProxy(['--topic', TOPIC, '--bootstrap', town.bootstrap], laptop)
  const file = join(temporaryDirectory(), 'file')
  const secondsOf = async (
    endpoint: string,
    method: string,
    path = '/photos/a',
  ): Promise<number> => {
    const signed = aws4.sign(
      { host: new URL(endpoint).host, method, path, service: 's3', signQuery: true },
      keys,
    )
    const body = method === 'PUT' ? ['-T', file] : []
    const curl = laptop.run([
      'curl',
      '-fsS',
      '-o',
      '/dev/null',
      '-w',
      '%{time_total}',
      ...body,
      endpoint + signed.path,
    ])
    if ((await curl.ended(600_000)).code !== 0) throw new Error(curl.tail())
    return Number(curl.stdout)
  }
  writeFileSync(file, '')
  await secondsOf(proxy.s3, 'PUT', '/photos')
  writeFileSync(file, randomBytes(MEGABYTES * 1e6))
  for (const method of ['PUT', 'GET']) {
    const ratios: number[] = []
    while (ratios.length < ROUNDS)
      ratios.push(
        (await secondsOf(`http://${home.outside()}:${S3_PORT}`, method)) /
          (await secondsOf(proxy.s3, method)),
      )
    console.log(
      `${method}: ${median(ratios).toFixed(2)} of the direct speed (${ratios.map((one) => one.toFixed(2))})`,
    )
  }
  await town.lines.set(HOMES, { ...FAST, rttMs: 0 })
  for (const megabytes of [50, 200]) {
    writeFileSync(file, randomBytes(megabytes * 1e6))
    for (const method of ['PUT', 'GET']) await secondsOf(proxy.s3, method)
    const status = readFileSync(`/proc/${proxy.running.pid}/status`, 'utf8')
    console.log(`peak memory after ${megabytes} MB each way: ${/VmHWM:\s*(.*)/.exec(status)?.[1]}`)
  }
} finally {
  await removeTowns()
}
process.exit()
