/** Tests the writer of the log: segments, preallocation, and disk errors. */
import fs from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { nodeDisk } from '../../../../directory/node-disk.ts'
import type { StorageError } from '../../../../directory/storage-error.ts'
import type { LogStorage } from '../../../../node/storage/storage.ts'
import { dumpLog } from '../../../../node/storage/wal/dump.ts'
import { encodeRecord } from '../../../../node/storage/wal/segment.ts'
import { openWal } from '../../../../node/storage/wal/wal.ts'
import {
  close,
  contents,
  entries,
  entry,
  type Faults,
  faultyDisk,
  HEADER_BYTES,
  hardState,
  SMALL_SEGMENT_BYTES,
  STORAGE_ID,
  save,
  saved,
  temporaryDirectory,
} from '../../../support/storage/storage.ts'

function make(): { directory: string; log: LogStorage; faults: Faults } {
  const directory = `${temporaryDirectory()}/wal`
  const { disk, faults } = faultyDisk()
  const options = { disk, directory, storageId: STORAGE_ID, segmentBytes: SMALL_SEGMENT_BYTES }
  return { directory, log: openWal({ ...options, create: true }), faults }
}

async function reopenedContents(directory: string): Promise<string[]> {
  const log = openWal({ disk: nodeDisk, directory, storageId: STORAGE_ID })
  const found = contents(log)
  await close(log)
  return found
}

const segments = suite('segments')

segments('one batch is one write and one fsync, hard state and entries together', async () => {
  const { log, faults } = make()
  await saved(log, { hardState: hardState(1, 0, 'a'), entries: entries(1, 3) })
  await saved(log, { hardState: hardState(2, 1), entries: entries(4, 4) })
  const writes = faults.calls.filter((call) => call.startsWith('write'))
  assert.is(writes.length, 2)
  assert.match(writes[0] ?? '', `write 0000000001.wal ${HEADER_BYTES} `)
  await close(log)
})

segments('large payloads are written uncopied, at any place in a batch', async () => {
  const { directory, log } = make()
  const all = [40_000, 5, 32_767, 32_768, 70_000].flatMap((bytes, i) =>
    entries(i + 1, i + 1, 1, bytes),
  )
  const chain = { seed: 1, sequence: 1, previous: 0, start: null }
  const { pieces } = encodeRecord({ hardState: null, entries: all }, chain)
  assert.equal(
    all.map(({ payload }) => pieces.includes(payload)),
    [true, false, false, true, true],
  )
  const more = [...entries(6, 6, 1, 40_000), ...entries(7, 7)]
  await saved(log, { hardState: hardState(1, 0, 'a'), entries: all })
  await saved(log, { entries: more })
  await close(log)
  const found = (await reopenedContents(directory)).map((text) => text.split(':')[2])
  assert.equal(
    found,
    [...all, ...more].map(({ payload }) => Buffer.from(payload).toString()),
  )
})

segments('roll on, keep their size, and are all read back', async () => {
  const { directory, log } = make()
  for (let i = 1; i <= 30; i++) await saved(log, { entries: entries(i, i, 1, 900) })
  await close(log)
  const names = fs.readdirSync(directory)
  assert.ok(names.length >= 8 && names.length <= 9, `${names.length} segments`)
  for (const name of names) assert.is(fs.statSync(`${directory}/${name}`).size, SMALL_SEGMENT_BYTES)
  assert.is((await reopenedContents(directory)).length, 30)
})

segments('a batch larger than a segment makes the file of the next one grow', async () => {
  const { directory, log } = make()
  await saved(log, { entries: entries(1, 1) })
  await saved(log, { entries: entries(2, 2, 1, 50_000) })
  await saved(log, { entries: entries(3, 3) })
  await close(log)
  const sizes = fs.readdirSync(directory).map((name) => fs.statSync(`${directory}/${name}`).size)
  assert.is(sizes[0], SMALL_SEGMENT_BYTES)
  assert.ok((sizes[1] ?? 0) > 50_000)
  assert.is(sizes[2], SMALL_SEGMENT_BYTES)
  const found = await reopenedContents(directory)
  assert.equal([found.length, found[1]?.length, found[2]], [3, 50_004, '3:1:1.3x'])
})

segments(
  'a first batch may be larger than a segment too, and an idle log has one segment',
  async () => {
    const { directory, log } = make()
    await saved(log, { entries: entries(1, 1) })
    await close(log)
    assert.equal(fs.readdirSync(directory), ['0000000001.wal'])
    const huge = make()
    await saved(huge.log, { entries: entries(1, 1, 1, 3_000_000) })
    await close(huge.log)
    assert.is((await reopenedContents(huge.directory)).length, 1)
  },
)

segments(
  'saves go on while the next segment is being made, and wait for it when they need it',
  async () => {
    const { directory, log, faults } = make()
    await saved(log, { entries: entries(1, 1, 1, 1500) })
    faults.holdAllocations = true
    await saved(log, { entries: entries(2, 2, 1, 900) })
    assert.ok(faults.calls.includes('allocate 0000000002.wal'))
    await saved(log, { entries: entries(3, 3, 1, 100) })
    let done = false
    const waiting = saved(log, { entries: entries(4, 4, 1, 3000) }).then(() => {
      done = true
    })
    await new Promise((later) => setImmediate(later))
    assert.is(done, false)
    faults.release()
    await waiting
    await close(log)
    assert.is((await reopenedContents(directory)).length, 4)
  },
)

segments(
  'a save that waits for its segment hears that the disk works, and not for zeros',
  async () => {
    const directory = `${temporaryDirectory()}/wal`
    const options = { disk: nodeDisk, directory, storageId: STORAGE_ID, segmentBytes: 64 << 20 }
    const log = openWal({ ...options, create: true })
    let steps = 0
    await new Promise<void>((settle) => {
      const done = (error: StorageError | null): void => {
        assert.is(error, null)
        settle()
      }
      log.save({ hardState: null, entries: entries(1, 1) }, done, () => {
        steps++
      })
    })
    await close(log)
    assert.is(steps, 1, 'the rest of the zeros is left out')
    const { size, blocks } = fs.statSync(`${directory}/0000000001.wal`)
    assert.is(size, 64 << 20)
    assert.ok(blocks * 512 < 8 << 20, `${blocks} blocks`)
    assert.equal(await reopenedContents(directory), ['1:1:1.1x'])
  },
)

segments('close waits for a preallocation under way', async () => {
  const { log, faults, directory } = make()
  await saved(log, { entries: entries(1, 1) })
  faults.holdAllocations = true
  await saved(log, { entries: entries(2, 2, 1, 2000) })
  let closed = false
  const closing = close(log).then(() => {
    closed = true
  })
  await new Promise((later) => setImmediate(later))
  assert.is(closed, false)
  faults.release()
  await closing
  assert.equal(fs.readdirSync(directory), ['0000000001.wal', '0000000002.wal'])
})

segments.run()

const full = suite('a full disk')

async function failed(log: LogStorage, batch: Parameters<typeof save>[1]): Promise<string | null> {
  const error: StorageError | null = await save(log, batch)
  return error?.code ?? null
}

full('a save without room leaves the log as it was, and later ones succeed', async () => {
  for (const prefixBytes of [0, 1, 20, 33, 60, 1000]) {
    const { directory, log, faults } = make()
    await saved(log, { hardState: hardState(1), entries: entries(1, 2) })
    faults.nextWrite = { code: 'disk-full', prefixBytes }
    assert.is(await failed(log, { entries: entries(3, 6, 7, 50) }), 'disk-full')
    const asItWas = `${directory}-copy`
    fs.cpSync(directory, asItWas, { recursive: true })
    const held = await reopenedContents(asItWas)
    // Nothing was acknowledged: the batch may be there as a whole, when all of it was written, or
    // not at all.
    assert.ok(held.length === 2 || (prefixBytes === 1000 && held.length === 6), `${held}`)
    await saved(log, { entries: entries(3, 3, 2) })
    await saved(log, { entries: entries(4, 4, 2) })
    await close(log)
    const found = await reopenedContents(directory)
    assert.equal(found, ['1:1:1.1x', '2:1:1.2x', '3:2:2.3x', '4:2:2.4x'])
  }
})

full(
  'a failed batch that lies whole on disk does not come back when the next one rolls',
  async () => {
    const { directory, log, faults } = make()
    await saved(log, { entries: entries(1, 1, 1, 1000) })
    faults.nextWrite = { code: 'disk-full', prefixBytes: 10_000 }
    assert.is(await failed(log, { entries: entries(2, 2, 9) }), 'disk-full')
    await saved(log, { entries: entries(2, 2, 3, 3500) })
    await close(log)
    const dump = [...dumpLog(nodeDisk, directory)]
    assert.ok(dump.some((line) => line.type === 'rest'))
    assert.not.ok(dump.some((line) => line.type === 'damage'))
    const lines = dump.filter((line) => line.type === 'record')
    assert.equal(
      lines.map((line) => line.file.slice(-14)),
      ['0000000001.wal', '0000000002.wal'],
    )
    const found = await reopenedContents(directory)
    assert.is(found[1]?.slice(0, 4), '2:3:')
  },
)

full('the same the other way round: the failed one is in the next segment', async () => {
  const { directory, log, faults } = make()
  await saved(log, { entries: entries(1, 1, 1, 1000) })
  await saved(log, { entries: entries(2, 2, 1, 1000) })
  faults.nextWrite = { code: 'disk-full', prefixBytes: 10_000 }
  assert.is(await failed(log, { entries: entries(3, 3, 9, 3500) }), 'disk-full')
  // Erasing the failed batch may hit a full disk too.
  faults.nextWrite = { code: 'disk-full', prefixBytes: 0 }
  assert.is(await failed(log, { entries: entries(3, 3, 4) }), 'disk-full')
  await saved(log, { entries: entries(3, 3, 5) })
  await saved(log, { entries: entries(4, 4, 5, 3500) })
  await close(log)
  const found = await reopenedContents(directory)
  assert.equal(
    found.map((line) => line.slice(0, 4)),
    ['1:1:', '2:1:', '3:5:', '4:5:'],
  )
})

full('no room for the next segment concerns only the save that needs it', async () => {
  const { directory, log, faults } = make()
  await saved(log, { entries: entries(1, 1) })
  faults.nextAllocation = 'disk-full'
  await saved(log, { entries: entries(2, 2, 1, 2000) })
  await saved(log, { entries: entries(3, 3, 1, 10) })
  await saved(log, { entries: entries(4, 4, 1, 10) })
  const tried = faults.calls.filter((call) => call === 'allocate 0000000002.wal').length
  assert.is(tried, 1, 'it is not tried again at every save')
  faults.nextAllocation = 'disk-full'
  assert.is(await failed(log, { entries: entries(5, 5, 1, 3000) }), 'disk-full')
  await saved(log, { entries: entries(5, 5, 2, 10) })
  await saved(log, { entries: entries(6, 6, 2, 3000) })
  await close(log)
  assert.is((await reopenedContents(directory)).length, 6)
})

full('no room for the first segment', async () => {
  const { directory, log, faults } = make()
  faults.nextAllocation = 'disk-full'
  assert.is(await failed(log, { entries: entries(1, 1) }), 'disk-full')
  await saved(log, { entries: entries(1, 1, 2) })
  await close(log)
  assert.equal(await reopenedContents(directory), ['1:2:2.1x'])
})

full.run()

const fatal = suite('a failed fsync')

fatal('fails that save and every later one, and never reaches the disk again', async () => {
  const { directory, log, faults } = make()
  await saved(log, { entries: entries(1, 1) })
  faults.nextWrite = { code: 'io', prefixBytes: 10_000 }
  assert.is(await failed(log, { entries: entries(2, 2) }), 'io')
  const calls = faults.calls.length
  assert.is(await failed(log, { entries: entries(2, 2) }), 'io')
  assert.is(await failed(log, { hardState: hardState(2) }), 'io')
  assert.is(faults.calls.length, calls)
  await close(log)
  // The failed batch may be read back or not: it was never acknowledged.
  assert.ok([1, 2].includes((await reopenedContents(directory)).length))
})

fatal('of a preallocation fails the next save', async () => {
  const { log, faults } = make()
  await saved(log, { entries: entries(1, 1) })
  faults.nextAllocation = 'io'
  await saved(log, { entries: entries(2, 2, 1, 2000) })
  await new Promise((later) => setImmediate(() => setImmediate(later)))
  assert.is(await failed(log, { entries: [entry(3)] }), 'io')
  await close(log)
  const first = make()
  first.faults.nextAllocation = 'io'
  assert.is(await failed(first.log, { entries: [entry(1)] }), 'io')
  assert.is(await failed(first.log, { entries: [entry(1)] }), 'io')
  await close(first.log)
})

fatal.run()

const dump = suite('dump')

dump('gives every header, record and entry its place, and goes on behind damage', async () => {
  const { directory, log } = make()
  await saved(log, { hardState: hardState(1, 0, 'v'), entries: entries(1, 2) })
  await saved(log, { entries: entries(3, 3) })
  await saved(log, { entries: entries(4, 4, 1, 4000) })
  await close(log)
  const whole = [...dumpLog(nodeDisk, directory)]
  assert.equal(
    whole.map((line) => line.type),
    [
      ...['segment', 'record', 'entry', 'entry', 'record', 'entry'],
      ...['segment', 'record', 'entry', 'segment'],
    ],
  )
  const file = `${directory}/0000000001.wal`
  for (const line of whole) {
    if (line.type !== 'entry') continue
    const shown = Buffer.from(line.payloadStart, 'base64')
    const bytes = fs.readFileSync(line.file)
    assert.ok(bytes.subarray(line.offset + 21, line.offset + 21 + shown.length).equals(shown))
  }
  const bytes = fs.readFileSync(file)
  bytes[HEADER_BYTES + 45] = 255
  fs.writeFileSync(file, bytes)
  const damaged = [...dumpLog(nodeDisk, directory.slice(0, -'/wal'.length))]
  assert.equal(
    damaged.map((line) => line.type),
    [
      ...['segment', 'damage', 'rest', 'record', 'entry'],
      ...['segment', 'record', 'entry', 'segment'],
    ],
  )
  assert.equal(damaged[1], {
    type: 'damage',
    file,
    offset: HEADER_BYTES,
    fault: 'bad checksum',
    sequence: 1,
  })
  assert.ok(bytes.equals(fs.readFileSync(file)), 'a dump changes nothing')
})

dump.run()
