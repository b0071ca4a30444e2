// long
/** A node whose disk holds each write and sync goes on with its timers and answers. */
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { DiskCluster, removeAll } from '../../support/process/disk-cluster.ts'
import {
  eventually,
  http,
  putUntilAcknowledged,
  Running,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const hasStrace = spawnSync('strace', ['-V']).status === 0
const isRoot = process.getuid?.() === 0
if (!hasStrace) console.log('SKIP strace is not installed here')
else if (!isRoot) console.log('SKIP tracing: not permitted here')
const traced = hasStrace && isRoot ? test : test.skip
test.after.each(removeAll)

/** Returns when strace holds every thread of the process. */
async function trace(pid: number, calls: string, flags: readonly string[]): Promise<Running> {
  const command = ['strace', '-f', '-y', '-e', `trace=${calls}`, ...flags, '-p', `${pid}`]
  const strace = new Running({ command })
  await eventually(
    () => strace.tail(),
    () => strace.stderr.includes('attached'),
  )
  return strace
}

for (const runtime of ['node', 'bun', 'deno'] as const) {
  traced(`on ${runtime} the main thread writes no log, snapshot or chunk`, async () => {
    const data = temporaryDirectory()
    const output = join(temporaryDirectory(), 'calls')
    const cluster = await DiskCluster.of([{ data, runtime, args: ['--snapshot-entries', '20'] }])
    const { pid } = cluster.n(1)
    await cluster.putMany(1)
    const calls = 'write,writev,pwrite64,pwritev,pwritev2,fsync,fdatasync,ftruncate,openat'
    const strace = await trace(pid, calls, ['-o', output])
    await cluster.put('packed', 20_000)
    await cluster.put('large', 300_000)
    const url = await cluster.n(1).url()
    await eventually('a snapshot', async () => {
      await putUntilAcknowledged(url, 'key', 'value')
      return /sync\(.*\/snapshots\//.test(readFileSync(output, 'utf8'))
    })
    await strace.stop()
    const lines = readFileSync(output, 'utf8').split('\n')
    for (const folder of ['wal', 'snapshots', 'objects.d']) {
      const own = lines.filter(
        (line) => line.includes(`<${data}/${folder}/`) && !line.includes('openat'),
      )
      assert.match(own.join('\n'), /write/, `nothing was written to ${folder}`)
      assert.equal(
        own.filter((line) => line.startsWith(`${pid} `)),
        [],
      )
    }
    const opened = lines.filter((line) => /openat\(.*\/objects\.d\/.*O_WRONLY/.test(line))
    assert.ok(opened.length > 0)
    assert.equal(
      opened.filter((line) => line.startsWith(`${pid} `)),
      [],
    )
    await cluster.readAll()
  })

  traced(`on ${runtime} a leader sends heartbeats while its log waits for the disk`, async () => {
    const data = temporaryDirectory()
    const cluster = await DiskCluster.of([{ data, runtime }, {}])
    const slow = cluster.n(1)
    const other = cluster.n(2)
    await eventually('n1 leads', async () => {
      if ((await slow.status()).role === 'leader') return true
      await cluster.run('leader transfer n1').catch(() => {})
      return false
    })
    const url = await other.url()
    await putUntilAcknowledged(url, 'key', 'before')
    const { term } = await slow.status()
    // The call stays held until strace ends.
    const calls = 'write,pwrite64,pwritev,fdatasync'
    const segments = readdirSync(join(data, 'wal')).flatMap((one) => ['-P', join(data, 'wal', one)])
    const strace = await trace(slow.pid, calls, [
      ...segments,
      '-e',
      `inject=${calls}:delay_enter=600s`,
    ])
    const written = putUntilAcknowledged(url, 'key', 'after')
    await eventually('a held write', () => strace.stderr.includes(`<${data}/wal/`))
    // The leader answers each read of the follower, and confirms it by heartbeats.
    try {
      for (let count = 0; count < 5; count++)
        assert.is((await http(url, '/v1/kv/key')).text, 'before')
      assert.is((await other.status()).term, term)
    } finally {
      await strace.kill()
      await written
    }
  })
}

test.run()
