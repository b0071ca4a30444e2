/** The table of times, and the order in which the lanes take files by it. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { runOnLanes } from './lanes.ts'
import { readTimes, recordTimes } from './times.ts'

test('a core pairs a computing file with a waiting one, and "alone" comes last', async () => {
  const times = new Map([
    ['quick', { wallMs: 100, cpuMs: 100 }],
    ['alone', { wallMs: 900_000, cpuMs: 400_000 }],
    ['waits', { wallMs: 60_000, cpuMs: 1000 }],
    ['computes', { wallMs: 30_000, cpuMs: 30_000 }],
  ])
  const files = [...times.keys(), 'new'].map((path) => ({ path, alone: path === 'alone' }))
  const running = new Set<string>()
  const seen: string[] = []
  await runOnLanes(
    files,
    { cores: 1, times, isIdle: () => setImmediate(false) },
    async ({ path }) => {
      seen.push([...running.add(path)].join(' + '))
      await setImmediate()
      running.delete(path)
    },
  )
  assert.equal(seen, ['computes', 'computes + waits', 'waits + new', 'new + quick', 'alone'])
})

test('a spare lane takes a file only when the cores are idle', async () => {
  const files = ['a', 'b', 'c', 'd'].map((path) => ({ path, alone: false }))
  const started: string[] = []
  let looks = 0
  const isIdle = () => setImmediate(++looks === 3)
  await runOnLanes(files, { cores: 1, times: new Map(), isIdle }, async ({ path }, lane) => {
    started.push(`${path} on ${lane} after ${looks}`)
    while (lane < 2 && looks < 6) await setImmediate()
  })
  assert.equal(started.slice(0, 3), ['a on 0 after 0', 'b on 1 after 0', 'c on 2 after 3'])
  assert.match(`${started[3]}`, /^d on [01] /)
})

test('recording keeps the rows of other files and runs, unless the file is gone', () => {
  const directory = mkdtempSync(join(tmpdir(), 'rp-times-'))
  const table = join(directory, 'times.tsv')
  const rows = ['long\tREADME.md', 'short\tREADME.md', 'short\tLICENSE', 'short\tgone.ts']
  writeFileSync(table, rows.map((row) => `${row}\t2.0\t1.0\n`).join(''))
  const before = { wallMs: 2000, cpuMs: 1000 }
  const now = { wallMs: 4500, cpuMs: 500 }
  recordTimes(table, 'short', new Map([['README.md', now]]))
  assert.equal(Object.fromEntries(readTimes(table, 'short')), { LICENSE: before, 'README.md': now })
  assert.equal(Object.fromEntries(readTimes(table, 'long')), { 'README.md': before })
  rmSync(directory, { recursive: true })
})

test.run()
