/** What a copy may take from its checkpoint, and from a log that has lost a key. */

import { constants } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Contents } from '../../../volumes/copy/contents.ts'
import { LocalCopy } from '../../../volumes/copy/local-copy.ts'
import { ROOT_ID } from '../../../volumes/copy/tree.ts'
import { FileSystem } from '../../../volumes/fuse/file-system.ts'
import { BatchEncoder } from '../../../volumes/log/batches.ts'
import { Checkpoint, encodeCheckpoint } from '../../../volumes/log/checkpoint.ts'
import { Records } from '../../../volumes/log/records.ts'
import { markOf, Replay } from '../../../volumes/log/replay.ts'
import { Restorer } from '../../../volumes/restorer.ts'
import type { LogEntry } from '../../../volumes/store.ts'
import { seededBytes } from '../../support/seeded-bytes.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'

const { signal } = new AbortController()
const ORIGIN = { clusterId: 'one', base: { file: 'manifests/1-0' } }
const emptyCopy = () => LocalCopy.empty(new Contents(temporaryDirectory()), 0o755)
const noFile = () => assert.unreachable('the log has only keys') as never

/** Each batch changes one byte of the same page, so it leans on the stream's earlier batches. */
async function pageLog(count: number) {
  const copy = emptyCopy()
  const encoder = new BatchEncoder()
  const log: LogEntry[] = []
  let records = new Records()
  const files = new FileSystem({
    copy,
    isLocal: () => false,
    log: (change) => ({ batch: log.length + 1, at: records.add(change) }),
  })
  const inode = files.create({ parent: ROOT_ID, name: 'page' }, constants.S_IFREG | 0o644)
  const page = Buffer.from(seededBytes(4096))
  for (let sequence = 1; sequence <= count; sequence++) {
    files.write(inode, 0, page.fill(sequence, 100 * sequence, 100 * sequence + 1))
    log.push({ sequence, batches: await encoder.encode(sequence, records.joined()) })
    records = new Records()
  }
  encoder.reset()
  return { copy, log, page, id: inode.id }
}

test('a stream goes on only from all of its earlier batches', async () => {
  const { log, page, id } = await pageLog(8)
  for (const lost of [null, 1, 3, 6]) {
    const copy = emptyCopy()
    const before = new Replay(copy, signal)
    for (const entry of log.slice(0, 6)) await before.apply(entry, noFile)
    const after = new Replay(copy, signal, async () => log.filter((one) => one.sequence !== lost))
    const outcome = await after.apply(log[6] as LogEntry, noFile).then(
      () => after.apply(log[7] as LogEntry, noFile),
      ({ message }) => message,
    )
    if (lost === null) assert.ok(copy.contents.read(copy.tree.get(id), 0, 4096).equals(page))
    else assert.is(outcome, `the log lacks batch ${lost}`)
    for (const replay of [before, after]) replay.close()
  }
})

test('a copy with changes beyond the log keeps no places in batches that were never stored', async () => {
  const { copy, id } = await pageLog(3)
  for (const [sequence, spans] of [
    [3, 1],
    [1, 0],
  ] as const) {
    Object.assign(copy, { sequence, mark: 'its last batch' })
    const checkpoint = await Checkpoint.decode(await encodeCheckpoint(copy, ORIGIN))
    const opened = await checkpoint.open(new Contents(copy.contents.folder), signal)
    assert.is(opened.dirty.spansOf(id, 0).length, spans)
  }
})

test('a stop during the start leaves the checkpoint', async () => {
  const { copy, log } = await pageLog(3)
  Object.assign(copy, { sequence: 3, mark: markOf(log[2] as LogEntry) })
  const stop = new AbortController()
  const contents = new Contents(copy.contents.folder)
  contents.adopt = () => {
    stop.abort()
    for (const endMs = performance.now() + 20; performance.now() < endMs;);
  }
  const folder = { contents, checkpoint: await encodeCheckpoint(copy, ORIGIN) }
  const at = {
    generation: 0,
    primary: async () => ({}),
    logPage: async () => ({ entries: log.slice(2) }),
  }
  const restorer = new Restorer({ at: () => at } as never, folder as never, 'one', null as never)
  const outcome = await restorer
    .resume({ sequence: 0 } as never, stop.signal)
    .catch(({ name }) => name)
  assert.equal([outcome, folder.checkpoint !== null], ['AbortError', true])
})

test('a copy is still needed while the log has a gap', async () => {
  const { log } = await pageLog(3)
  const at = { log: async () => [log[0], log[2]] }
  const folder = { checkpoint: null }
  const restorer = new Restorer({ at: () => at } as never, folder as never, 'one', null as never)
  assert.is(
    await restorer.isNeedless({ sequence: 0 } as never, new AbortController().signal),
    false,
  )
})

test.run()
