/** How often the loader asks the disk, and when it gives an entry up. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { StorageError } from '../../../../directory/storage-error.ts'
import { RaftLog } from '../../../../node/raft/log.ts'
import { LogLoader } from '../../../../node/runtime/log-loader.ts'
import type { EntriesRead } from '../../../../node/storage/storage.ts'
import { entries } from '../../../support/storage/storage.ts'

function setUp() {
  const log = new RaftLog({ base: { term: 0, index: 0 }, entries: entries(1, 9), commitIndex: 9 })
  log.takeCommitted(9)
  log.unload(0)
  const reads: EntriesRead[] = []
  const told: string[] = []
  const loader = new LogLoader({
    raft: { log, loaded: ({ length }) => void told.push(`loaded ${length}`) },
    storage: { read: (_range, done) => void reads.push(done) },
    unreadable: (index) => void told.push(`unreadable ${index}`),
    wake: () => {},
  })
  return { log, loader, reads, told }
}

test('one read for an index, and two at a time', () => {
  const { loader, reads, told } = setUp()
  for (const from of [1, 1, 2, 3]) loader.load(from)
  assert.is(reads.length, 2)
  reads[0]?.(entries(1, 4))
  loader.load(1)
  assert.equal([reads.length, told], [3, ['loaded 4']])
})

for (const [code, readsMax] of [
  ['corrupt-log', 1],
  ['io', 4],
] as const) {
  test(`${code}: the entry is given up after ${readsMax} reads, with pauses between them`, () => {
    const { loader, reads, told } = setUp()
    let ticks = 0
    for (; told.length === 0 && ticks < 100; ticks++) {
      loader.load(2)
      reads.pop()?.(new StorageError(code, 'failed'))
      loader.tick()
    }
    assert.equal([told, ticks], [['unreadable 2'], 1 + 10 * (readsMax - 1)])
  })
}

test('the loader ignores a failed read of entries that the log has compacted', () => {
  const { log, loader, reads, told } = setUp()
  loader.load(2)
  log.noteSnapshot(5)
  log.compactTo(5)
  reads[0]?.(new StorageError('corrupt-log', 'the segment is used again'))
  assert.equal([told, log.payloadBytes, log.termAt(6)], [[], 4 * 4, 1])
})

test.run()
