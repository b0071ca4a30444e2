/**
 * Tests compaction of the log on disk: removing old segments, replacing the log by a base, and logs
 * begun in an older format.
 */
import fs from 'node:fs'
import path from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Disk } from '../../../../directory/disk.ts'
import { nodeDisk } from '../../../../directory/node-disk.ts'
import { StorageError } from '../../../../directory/storage-error.ts'
import { snapshotFor } from '../../../../node/storage/snapshots/snapshots.ts'
import type { LogStorage } from '../../../../node/storage/storage.ts'
import { dumpLog } from '../../../../node/storage/wal/dump.ts'
import { openWal } from '../../../../node/storage/wal/wal.ts'
import {
  close,
  contents,
  entries,
  HEADER_BYTES,
  hardState,
  refusal,
  SMALL_SEGMENT_BYTES,
  STORAGE_ID,
  save,
  saved,
  temporaryDirectory,
} from '../../../support/storage/storage.ts'

const name = (number: number): string => `${String(number).padStart(10, '0')}.wal`

function open(
  directory: string,
  more: { create?: boolean; disk?: Disk; segmentBytes?: number } = {},
): LogStorage {
  return openWal({
    disk: nodeDisk,
    directory,
    storageId: STORAGE_ID,
    segmentBytes: SMALL_SEGMENT_BYTES,
    ...more,
  })
}

/** Numbers of the segments that hold batches; the next one may have been made already. */
function segments(directory: string): number[] {
  const files = [...dumpLog(nodeDisk, directory)].flatMap((line) =>
    line.type === 'record' ? [Number.parseInt(path.basename(line.file), 10)] : [],
  )
  return [...new Set(files)]
}

/** Waits until the segments before this one are gone. */
async function begun(directory: string, at: number): Promise<void> {
  while (segments(directory)[0] !== at) await new Promise((settle) => setImmediate(settle))
}

function bases(log: LogStorage): [number, number] {
  return [log.recovered.base.index, log.recovered.base.term]
}

async function reopened(log: LogStorage, directory: string): Promise<LogStorage> {
  await close(log)
  return open(directory)
}

/**
 * A log of `count` entries of 1,500 bytes, two a segment, with a hard state in the first batch
 * only.
 */
async function long(count: number): Promise<{ directory: string; log: LogStorage }> {
  const directory = `${temporaryDirectory()}/wal`
  const log = open(directory, { create: true })
  await saved(log, { hardState: hardState(1, 0, 'n.s'), entries: entries(1, 1, 1, 1500) })
  for (let index = 2; index <= count; index++) {
    await saved(log, { entries: entries(index, index, 1, 1500) })
  }
  return { directory, log }
}

const compaction = suite('compaction')

compaction('removes whole segments, and never the one in use', async () => {
  const { directory, log } = await long(9)
  assert.equal(segments(directory), [1, 2, 3, 4, 5])
  log.compact(5)
  await begun(directory, 3)
  await close(log)
  assert.equal(segments(directory), [3, 4, 5], 'entry 6 is in segment 3')
  let again = open(directory)
  assert.equal(bases(again), [4, 1])
  assert.equal(
    again.recovered.entries.map(({ index }) => index),
    [5, 6, 7, 8, 9],
  )
  assert.equal(again.recovered.hardState, hardState(1, 0, 'n.s'), 'it stood in segment 1')
  again.compact(9)
  await begun(directory, 5)
  again = await reopened(again, directory)
  assert.equal([segments(directory), bases(again)], [[5], [8, 1]])
  await saved(again, { entries: entries(10, 12, 2, 1500) })
  again = await reopened(again, directory)
  assert.equal(segments(directory), [5, 6])
  assert.equal(
    again.recovered.entries.map(({ index }) => index),
    [9, 10, 11, 12],
  )
  await close(again)
})

compaction('a base makes all segments before it needless', async () => {
  const { directory, log } = await long(9)
  await saved(log, { base: { term: 3, index: 40 }, entries: entries(41, 41, 3) })
  await begun(directory, 5)
  const again = await reopened(log, directory)
  assert.equal([segments(directory), bases(again), contents(again)], [[5], [40, 3], ['41:3:3.41']])
  assert.equal(again.recovered.hardState, hardState(1, 0, 'n.s'))
  await close(again)
})

compaction('what was rewritten before it was committed is not missed', async () => {
  const directory = `${temporaryDirectory()}/wal`
  let log = open(directory, { create: true })
  await saved(log, { entries: entries(1, 2, 1, 1500) })
  await saved(log, { entries: entries(3, 4, 1, 1500) })
  // The next leader rewrites 3 and 4, then 2, in a segment of its own.
  await saved(log, { entries: entries(3, 3, 2, 1500) })
  await saved(log, { entries: entries(2, 2, 3, 1500) })
  await saved(log, { entries: entries(3, 8, 3, 300) })
  assert.equal(segments(directory), [1, 2, 3, 4])
  log.compact(5)
  await begun(directory, 3)
  log = await reopened(log, directory)
  assert.equal(segments(directory), [3, 4])
  assert.equal(bases(log), [4, 3])
  assert.equal(
    log.recovered.entries.map(({ index, term }) => [index, term]),
    [
      [5, 3],
      [6, 3],
      [7, 3],
      [8, 3],
    ],
  )
  await close(log)
})

compaction(
  'a segment that is missing at the front shows in the base, which no snapshot reaches',
  async () => {
    const { directory, log } = await long(6)
    await close(log)
    fs.unlinkSync(`${directory}/${name(1)}`)
    const again = open(directory)
    assert.equal(bases(again), [2, 1])
    const error = refusal(() => snapshotFor(again.recovered, [], 'c'.repeat(32)))
    assert.is(error.code, 'corrupt-snapshot')
    await close(again)
    fs.unlinkSync(`${directory}/${name(3)}`)
    assert.is(refusal(() => open(directory)).code, 'corrupt-log')
  },
)

compaction(
  'the first batch of the first segment must be whole once segments before it are gone',
  async () => {
    const { directory, log } = await long(5)
    log.compact(5)
    await begun(directory, 3)
    await close(log)
    const [number] = segments(directory)
    const file = `${directory}/${name(number as number)}`
    const whole = fs.readFileSync(file)
    for (const at of [0, 10, 33, 60, 900]) {
      const bytes = Buffer.from(whole)
      bytes[HEADER_BYTES + at] = (bytes[HEADER_BYTES + at] as number) ^ 1
      fs.writeFileSync(file, bytes)
      for (const create of [false, true]) {
        const error = refusal(() => open(directory, { create }))
        assert.equal([error.code, error.offset], ['corrupt-log', HEADER_BYTES])
      }
      assert.ok(bytes.equals(fs.readFileSync(file)), 'a refusal changes nothing')
    }
  },
)

for (const [what, segmentBytes] of [
  ['a renaming', SMALL_SEGMENT_BYTES],
  // Segments of another size are not used again.
  ['a removal', 2 * SMALL_SEGMENT_BYTES],
] as const) {
  compaction(
    `${what} that fails ends the log at the next save, want of room does not`,
    async () => {
      const codes: ('io' | 'disk-full')[] = ['disk-full', 'disk-full', 'io']
      const failing = (path: string, done: (error: StorageError | null) => void): boolean => {
        const code = codes.shift()
        if (code === undefined) return false
        setImmediate(() => done(new StorageError(code, 'injected', { path })))
        return true
      }
      const disk: Disk = {
        ...nodeDisk,
        move: (from, to, done) => failing(from, done) || nodeDisk.move(from, to, done),
        discard(target, done) {
          if (target.endsWith('.tmp') || !failing(target, done)) nodeDisk.discard(target, done)
        },
      }
      const made = await long(7)
      await close(made.log)
      const { directory } = made
      const log = open(directory, { disk, segmentBytes })
      for (let left = codes.length; left > 1;) {
        log.compact(4)
        while (codes.length === left) await new Promise((settle) => setImmediate(settle))
        left = codes.length
        assert.is(await save(log, { hardState: hardState(2, left) }), null)
      }
      assert.equal(segments(directory), [1, 2, 3, 4])
      log.compact(4)
      while (codes.length > 0) await new Promise((settle) => setImmediate(settle))
      await new Promise((settle) => setImmediate(settle))
      assert.is((await save(log, { hardState: hardState(3) }))?.code, 'io')
      await close(log)
    },
  )
}

compaction.run()

const reuse = suite('segments that are used again')

/**
 * Nine entries in five segments; the first four segments are compacted, and reused as spares 6
 * to 9.
 */
async function reused(): Promise<{ directory: string; log: LogStorage }> {
  const { directory, log } = await long(9)
  log.compact(8)
  await begun(directory, 5)
  while (!fs.existsSync(`${directory}/${name(9)}`)) {
    await new Promise((settle) => setImmediate(settle))
  }
  return { directory, log }
}

reuse('hold new batches, and their old ones are never read', async () => {
  const { directory, log } = await reused()
  const sizes = fs.readdirSync(directory).map((file) => fs.statSync(`${directory}/${file}`).size)
  assert.equal(sizes, Array(sizes.length).fill(SMALL_SEGMENT_BYTES))
  let again = await reopened(log, directory)
  assert.equal([again.recovered.tornTailCut, contents(again).length], [false, 1])
  // The new batches are as long as the old ones, so that they end where stale batches begin.
  for (let index = 10; index <= 14; index++) {
    await saved(again, { entries: entries(index, index, 1, 1500) })
    again = await reopened(again, directory)
    assert.is(again.recovered.tornTailCut, false)
    assert.is(again.recovered.entries.at(-1)?.index, index)
  }
  assert.equal(segments(directory), [5, 6, 7])
  await close(again)
  const lines = [...dumpLog(nodeDisk, directory)]
  assert.not.ok(lines.some(({ type }) => type === 'damage' || type === 'rest'))
})

reuse('a torn batch in one of them is cut', async () => {
  const { directory, log } = await reused()
  await saved(log, { entries: entries(10, 11, 1, 1500) })
  await close(log)
  const last = [...dumpLog(nodeDisk, directory)].findLast(({ type }) => type === 'record')
  assert.is(last?.file, `${directory}/${name(6)}`)
  const bytes = fs.readFileSync(last?.file as string)
  bytes[HEADER_BYTES + 600] = (bytes[HEADER_BYTES + 600] as number) ^ 1
  fs.writeFileSync(last?.file as string, bytes)
  let again = open(directory)
  assert.equal([again.recovered.tornTailCut, contents(again).length], [true, 1])
  await saved(again, { entries: entries(10, 10, 2) })
  again = await reopened(again, directory)
  assert.equal([again.recovered.tornTailCut, again.recovered.entries.at(-1)?.term], [false, 2])
  await close(again)
})

reuse('what they held does not pass for a log when the segments before them are lost', async () => {
  const { directory, log } = await reused()
  await close(log)
  for (const file of fs.readdirSync(directory)) {
    if (file < name(7)) fs.unlinkSync(`${directory}/${file}`)
  }
  const error = refusal(() => open(directory))
  assert.equal([error.code, error.path], ['corrupt-log', `${directory}/${name(7)}`])
})

reuse.run()
