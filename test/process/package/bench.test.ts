// long
/** The benchmark runs, and its figures are complete. How large they are is not asserted. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { BaselineConnection } from '../../../bench/baseline/client.ts'
import { start } from '../../../bench/contenders.ts'
import { wrkVersion } from '../../../bench/wrk.ts'
import { cleanUp, ROOT, Running, temporaryDirectory } from '../../support/process/harness.ts'

const bench = suite('bench')
const hasWrk = wrkVersion() !== null
if (!hasWrk) console.log('SKIP wrk is not installed here')

bench.after(cleanUp)

bench('measures a real cluster', async () => {
  const flags = [
    '--with',
    'raft-p2p,baseline,bare',
    '--cases',
    'put:8/2#200,get:8/2#200,txn:8/2#200,watch:8/2#200,http-get:8/2#200',
    '--wait',
    '0',
  ]
  const short = ['--seconds', '0.2', '--rounds', '1', '--json']
  const command = ['--import', 'tsx', 'bench/throughput.ts', ...flags, ...short]
  const running = new Running({ command: [process.execPath, ...command], cwd: ROOT })
  const exit = await running.ended(90_000)
  assert.equal(exit, { code: 0, signal: null }, running.tail())
  const { machine, results } = JSON.parse(running.stdout) as {
    machine: { processors: number }
    results: { case: string; contender: string; figures: Record<string, number> }[]
  }
  assert.ok(machine.processors >= 1)
  assert.equal(
    results.map(({ case: name, contender }) => `${contender} ${name}`),
    [
      'raft-p2p put',
      'baseline put',
      'raft-p2p get',
      'baseline get',
      'raft-p2p txn',
      'raft-p2p watch',
      ...(hasWrk ? ['raft-p2p http-get', 'bare http-get'] : []),
    ].map((name) => `${name}:8/2#200`),
  )
  for (const { case: name, contender, figures } of results) {
    assert.is(Object.values(figures).filter(Number.isFinite).length, 10)
    assert.ok((figures.perSecond ?? 0) > 0, `${contender} has no throughput in ${name}`)
    assert.is(figures.failures, 0)
  }
})

bench('the baseline stores values, and answers only with a majority', async () => {
  const baseline = await start('baseline', { nodes: 3, profiles: null, base: null })
  if (typeof baseline === 'string') throw new Error(baseline)
  // The test makes its own calls.
  baseline.close()
  const port = Number(new URL(baseline.urls[0] ?? '').port)
  const writer = await BaselineConnection.open(port)
  const reader = await BaselineConnection.open(port)
  // The large value spans several chunks of the socket.
  const values = { a: 'one', b: 'two'.repeat(100_000) }
  await Promise.all(Object.entries(values).map(([key, text]) => writer.put(key, Buffer.from(text))))
  const found = await Promise.all(['b', 'absent', 'a'].map((key) => reader.get(key)))
  assert.equal(found.map(String), [values.b, '', values.a])

  const followers = baseline.servers.slice(1)
  for (const pid of followers) process.kill(pid, 'SIGSTOP')
  const calls = [writer.put('a', Buffer.from('three')), reader.get('a')]
  assert.is(await Promise.race([...calls, sleep(300, 'no answer')]), 'no answer')
  for (const pid of followers.slice(1)) process.kill(pid, 'SIGCONT')
  await Promise.all(calls)
  assert.is(String(await reader.get('a')), 'three')
  for (const connection of [writer, reader]) connection.close()
})

bench('the handover of a lock is measured without etcd when etcdctl is missing', async () => {
  const PATH = temporaryDirectory()
  // The benchmark asks both for a version.
  for (const name of ['etcd', 'git'])
    writeFileSync(join(PATH, name), '#!/bin/sh\necho Version: 3\n', { mode: 0o755 })
  const args = '--import tsx bench/handover.ts --trials 1 --json'.split(' ')
  const running = new Running({ command: [process.execPath, ...args], cwd: ROOT, env: { PATH } })
  assert.is((await running.ended()).code, 0, running.tail())
  assert.match(running.stderr, 'no etcdctl')
  const [only, ...others] = JSON.parse(running.stdout).handOver
  assert.equal([only.name, only.waitsMs.length, others], ['raft-p2p', 1, []])
})

bench.run()
