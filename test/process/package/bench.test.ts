// long
/** The benchmark runs, and its figures are complete. How large they are is not asserted. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, ROOT, Running, temporaryDirectory } from '../harness.ts'

const bench = suite('bench')

bench.after(cleanUp)

bench('measures a real cluster', async () => {
  const flags = [
    '--with',
    'raft-p2p',
    '--cases',
    'put:8/2#200,get:8/2#200,txn:8/2#200,watch:8/2#200',
    '--wait',
    '0',
  ]
  const short = ['--seconds', '0.2', '--rounds', '1', '--json']
  const command = ['--import', 'tsx', 'bench/throughput.ts', ...flags, ...short]
  const running = new Running({ command: [process.execPath, ...command], cwd: ROOT })
  const exit = await running.ended()
  assert.equal(exit, { code: 0, signal: null }, running.tail())
  const { machine, results } = JSON.parse(running.stdout) as {
    machine: { processors: number }
    results: { case: string; contender: string; figures: Record<string, number> }[]
  }
  assert.ok(machine.processors >= 1)
  assert.equal(
    results.map(({ case: name, contender }) => `${contender} ${name}`),
    ['put', 'get', 'txn', 'watch'].map((operation) => `raft-p2p ${operation}:8/2#200`),
  )
  for (const { figures } of results) {
    assert.is(Object.values(figures).filter(Number.isFinite).length, 10)
    assert.ok((figures.perSecond ?? 0) > 0)
    assert.is(figures.failures, 0)
  }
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
