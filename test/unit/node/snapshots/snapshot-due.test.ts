/**
 * Tests when a snapshot is due, which depends on the growth of the log relative to the size of the
 * last snapshot.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { StorageError } from '../../../../directory/storage-error.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { type FollowerOptions, settled } from '../../../support/storage/snapshot-node.ts'

const due = suite('a snapshot is due')

/** Returns a node with a snapshot at index 20, and the size of that snapshot. */
function grown(limits: FollowerOptions['limits'] = {}) {
  const lab = settled({ limits: { snapshotLogShare: 0.5, ...limits } })
  const [file] = lab.storage.files.whole.values()
  return { ...lab, half: Math.ceil((file?.info.sizeBytes ?? 0) / 2) }
}

due('when the log has grown by half of the last one, and by enough entries', () => {
  const { growTo, files, half } = grown()
  growTo(29, Math.floor(half / 10))
  assert.equal(files(), [20], '9 entries, more than the 5 that it takes otherwise')
  growTo(30, half)
  assert.equal(files(), [30])
  growTo(34, half)
  assert.equal(files(), [30], 'long enough, and 4 entries')
  growTo(35)
  assert.equal(files(), [35])
})

due('whatever the last one has cost, when the log has reached its bytes', () => {
  const { growTo, files } = grown({ snapshotLogBytesMax: 10, snapshotLargeLogBytesMax: 40 })
  growTo(23, 10)
  assert.equal(files(), [20])
  growTo(24, 10)
  assert.equal(files(), [24])
})

due('behind a large one, when the log has twice its bytes, unless the disk has little room', () => {
  const { growTo, files, storage } = grown({ snapshotLogBytesMax: 10 })
  const [file] = storage.files.whole.values()
  growTo(21, 2 * (file?.info.sizeBytes ?? 0) - 1)
  assert.equal(files(), [20])
  growTo(22, 1)
  assert.equal(files(), [22])
  const limits = { snapshotLogBytes: 10, snapshotLogBytesMax: 10 }
  const machine = Object.defineProperty(new KvMachine(), 'bytes', { value: 1000 })
  const tight = settled({ machine, freeBytes: 2100, limits })
  tight.growTo(21, 10)
  assert.equal(tight.files(), [21])
})

due('or four times the entries that it takes otherwise, however small they are', () => {
  const { growTo, files } = grown()
  growTo(39)
  assert.equal(files(), [20])
  growTo(40)
  assert.equal(files(), [40])
})

due('by bytes alone only when the log has several times those of the state', () => {
  const machine = Object.defineProperty(new KvMachine(), 'bytes', { value: 10 })
  const { growTo, files } = settled({ machine, limits: { snapshotLogBytes: 20 } })
  growTo(21, 79)
  assert.equal(files(), [20])
  growTo(22, 1)
  assert.equal(files(), [22])
})

due('but sooner on a disk with little room', () => {
  const machine = Object.defineProperty(new KvMachine(), 'bytes', { value: 10 })
  const { growTo, files } = settled({ machine, freeBytes: 1e8, limits: { snapshotLogBytes: 20 } })
  growTo(21, 20)
  assert.equal(files(), [21])
})

due('when an entry cannot be read from the disk', () => {
  const { growTo, turns, files, driver, replica } = settled()
  growTo(23)
  driver.replaceUnreadable(22, new StorageError('corrupt-log', 'damaged'))
  turns()
  assert.equal([files(), replica.raft.log.base.index], [[23], 23])
})

due.run()
