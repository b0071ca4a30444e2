/**
 * Which snapshot files stay while one is taken and another is fetched: never less than what a
 * restart needs.
 */
import { createHash } from 'node:crypto'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Disk } from '../../../../directory/disk.ts'
import { nodeDisk } from '../../../../directory/node-disk.ts'
import { appliedOptions } from '../../../../node/runtime/replica-options.ts'
import { SnapshotDriver } from '../../../../node/snapshots/snapshot-driver.ts'
import { AppliedState } from '../../../../node/state/applied-state.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { openSnapshots } from '../../../../node/storage/snapshots/snapshot-folder.ts'
import {
  type SnapshotInfo,
  type SnapshotMeta,
  type SnapshotStorage,
  snapshotFor,
} from '../../../../node/storage/snapshots/snapshots.ts'
import { MemorySnapshots } from '../../../support/storage/memory-snapshots.ts'
import {
  CLUSTER,
  entriesTo,
  follower,
  foreign,
  Later,
  limits,
  NOTHING,
  settled,
} from '../../../support/storage/snapshot-node.ts'
import { temporaryDirectory } from '../../../support/storage/storage.ts'

const kept = suite('snapshot files that stay')

kept('one that is being loaded, when an older one of this node is finished meanwhile', () => {
  const { later, storage, info, leader, driver, replica } = follower()
  replica.drain()
  driver.step([])
  later.runUntil(() => storage.held.length > 0)
  assert.is(driver.progress.state, 'writing')
  const { term, index, sizeBytes, checksum } = info
  driver.step([{ from: leader, id: { term, index }, sizeBytes, checksum }])
  later.runUntil(() => driver.progress.state === 'loading' && storage.files.whole.size > 0)
  storage.held.shift()?.()
  later.runUntil(() => false)
  assert.is(replica.raft.log.base.index, 40)
  const { save } = replica.drain()
  if (save === null) throw new Error('no save')
  replica.saved()
  driver.saved(save)

  const { found } = new MemorySnapshots({ files: storage.files })
  assert.is(snapshotFor({ base: { term, index }, entries: [] }, found, CLUSTER)?.index, 40)
})

kept('one that is in force, when the node closes before the save that says so has ended', () => {
  const { later, storage, info, leader, driver, replica } = follower()
  replica.drain()
  const { term, index, sizeBytes, checksum } = info
  driver.step([{ from: leader, id: { term, index }, sizeBytes, checksum }])
  later.runUntil(() => replica.raft.log.base.index === 40)
  const { save } = replica.drain()
  if (save === null) throw new Error('no save')
  driver.close()
  replica.saved()
  driver.saved(save)
  later.runUntil(() => false)
  const { found } = new MemorySnapshots({ files: storage.files })
  assert.is(snapshotFor({ base: { term, index }, entries: [] }, found, CLUSTER)?.index, 40)
})

kept('whoever waits for a backup gets what a leader has sent meanwhile', () => {
  const { later, storage, info, leader, driver, replica } = follower()
  replica.drain()
  const { term, index, sizeBytes, checksum } = info
  driver.step([{ from: leader, id: { term, index }, sizeBytes, checksum }])
  const given: (number | string)[] = []
  driver.backup((backup) => given.push('code' in backup ? backup.code : backup.info.index))
  const turn = (): void => {
    const { save } = replica.drain()
    if (save !== null) replica.saved()
    if (save !== null) driver.saved(save)
    driver.step([])
    later.runUntil(() => false)
  }
  for (let turns = 0; turns < 10; turns++) turn()
  assert.is(replica.raft.log.appliedIndex, 40)
  // No further writes follow, so no other snapshot would be taken for this backup.
  assert.equal(given, [40])
  assert.is(storage.files.whole.size, 1)
})

kept('a backup is never of a file that is damaged where it lies', () => {
  const { later, storage, driver, replica } = follower()
  const turn = (): void => {
    const { save } = replica.drain()
    if (save !== null) replica.saved()
    driver.step([])
    later.runUntil(() => false)
    storage.held.shift()?.()
    later.runUntil(() => false)
  }
  turn()
  const [file] = storage.files.whole.values()
  if (file === undefined) throw new Error('no snapshot')
  const at = file.bytes.length >> 1
  for (const damage of [0, 1]) {
    file.bytes[at] = (file.bytes[at] as number) ^ damage
    const given: (number | string)[] = []
    driver.backup((backup) => given.push('code' in backup ? backup.code : backup.info.index))
    for (let turns = 0; turns < 3; turns++) turn()
    assert.equal(given, [20])
    for (const { info, bytes } of storage.files.whole.values()) {
      assert.is(createHash('sha256').update(bytes).digest('hex'), info.checksum)
    }
  }
})

kept('the log behind a file that is pulled, for who has it and goes on from there', () => {
  const { storage, driver, replica, growTo } = settled()
  const grown = (index: number): number[] => {
    growTo(index)
    const { base, snapshotIndex } = replica.raft.log
    return [base.index, snapshotIndex]
  }
  const [file] = storage.files.whole.values()
  const checksum = file?.info.checksum ?? ''
  driver.receive('t', { type: 'snapshotPull', checksum, offset: 0, lengthBytes: 100 })
  assert.equal(grown(30), [20, 30])
  const idle = Math.ceil(limits.snapshotHoldMs / 100)
  for (let tick = 0; tick < idle; tick++) driver.tick()
  assert.equal(grown(40), [40, 40], 'the follower has not asked for a while')
})

/**
 * Damages the file of this index. Returns its right bytes, and a function by which a follower pulls
 * it to its end.
 */
function damage({ storage, driver, later }: ReturnType<typeof settled>, index: number) {
  const file = [...storage.files.whole.values()].find(({ info }) => info.index === index)
  if (file === undefined) throw new Error('no snapshot')
  const { bytes, info } = file
  const right = bytes.slice()
  bytes[bytes.length >> 1] = (bytes[bytes.length >> 1] as number) ^ 1
  const pull = (offset = 0): void => {
    const all = { checksum: info.checksum, offset, lengthBytes: info.sizeBytes }
    driver.receive('t', { type: 'snapshotPull', ...all })
    later.runUntil(() => false)
  }
  return { right, pull }
}

kept('a follower gets the file that has replaced a damaged one under the same name', () => {
  const lab = settled()
  const { right, pull } = damage(lab, 20)
  // The second pull makes the node find the damage, and the third opens the file again.
  for (const offset of [0, 0, 1]) pull(offset)
  lab.turns()
  pull()
  assert.equal(lab.chunks.at(-1), right)
})

kept('damage in an older file does not call off the repair of the newest', () => {
  const lab = settled()
  const older = damage(lab, 20)
  older.pull()
  lab.growTo(30)
  const newest = damage(lab, 30)
  for (const { pull } of [newest, newest, older]) pull()
  lab.turns()
  newest.pull()
  assert.equal(lab.chunks.at(-1), newest.right)
})

/**
 * Returns the state that a start restores, given intact and damaged files and a log that starts
 * after `base`.
 */
function restored(files: { readonly whole: number[]; readonly damaged: number[] }, base: number) {
  const later = new Later()
  const made = new MemorySnapshots({ soon: later.soon })
  // Of two files with one index, the damaged one is tried first.
  for (const index of files.damaged) {
    const { info, bytes } = foreign(index)
    const at = bytes.length >> 1
    bytes[at] = (bytes[at] as number) ^ 1
    const checksum = String(index).padStart(64, 'f')
    made.files.whole.set(checksum, { info: { ...info, checksum }, bytes })
  }
  for (const index of files.whole) {
    const { info, bytes } = foreign(index)
    made.files.whole.set(info.checksum, { info, bytes })
  }
  const entries = entriesTo(20).slice(base)
  const id = { term: base === 0 ? 0 : 1, index: base }
  const ends: (number | string | null)[] = []
  const driver = new SnapshotDriver({
    freeBytes: () => null,
    storage: new MemorySnapshots({ files: made.files, soon: later.soon }),
    logStorage: {
      recovered: { hardState: null, base: id, firstIndex: base + 1, entries, tornTailCut: false },
      compact: () => {},
    },
    clusterId: CLUSTER,
    limits,
    tickMs: 100,
    restorer: () => AppliedState.restorer(appliedOptions(new KvMachine(), limits)),
    alarms: { raise: () => {}, clear: () => {} },
    send: () => {},
    wake: () => {},
    note: () => {},
    fatal: (code) => ends.push(code),
  })
  driver.restore(({ snapshot, applied }) => {
    assert.is(applied?.index, snapshot?.id.index)
    ends.push(snapshot?.id.index ?? null)
  })
  later.runUntil(() => false)
  return ends
}

kept('a start passes over a damaged file where an older one or the log has the rest', () => {
  assert.equal(restored({ whole: [10, 15], damaged: [] }, 0), [15])
  assert.equal(restored({ whole: [10], damaged: [15] }, 8), [10])
  assert.equal(restored({ whole: [5], damaged: [10, 15] }, 5), [5])
  assert.equal(restored({ whole: [], damaged: [10, 15] }, 0), [null])
  assert.equal(restored({ whole: [5], damaged: [15] }, 8), ['corrupt-snapshot'])
})

kept('a start takes the whole file that was written to replace a damaged one of its index', () => {
  assert.equal(restored({ whole: [15], damaged: [15] }, 15), [15])
})

/**
 * A snapshot folder whose disk renames files at once, but reports each rename only when the test
 * says so.
 */
function folder(): { open: () => SnapshotStorage; moves: (() => void)[] } {
  const directory = `${temporaryDirectory()}/snapshots`
  const moves: (() => void)[] = []
  const disk: Disk = {
    ...nodeDisk,
    move: (from, to, done) => nodeDisk.move(from, to, (error) => moves.push(() => done(error))),
  }
  return { open: () => openSnapshots({ disk, directory }), moves }
}

const META: SnapshotMeta = {
  clusterId: CLUSTER,
  index: 9,
  term: 1,
  configuration: { index: 1, payload: NOTHING },
}

const turn = (): Promise<void> => new Promise((settle) => setImmediate(settle))

kept('one that has just got its name, before the disk has said so', async () => {
  const { open, moves } = folder()
  const storage = open()
  let info: SnapshotInfo | null = null
  storage.write(META).finish((_, made) => {
    info = made
  })
  while (moves.length === 0) await turn()
  storage.keepOnly([])
  moves.shift()?.()
  // The removals of keepOnly run before the next file is renamed.
  storage.write({ ...META, index: 10 }).finish(() => {})
  while (moves.length === 0) await turn()
  assert.not.equal(info, null)
  assert.equal(
    open().found.map(({ index }) => index),
    [10, 9],
  )
})

kept('one that is aborted while it gets its name makes room for the next', async () => {
  const { open, moves } = folder()
  const storage = open()
  const writer = storage.write(META)
  writer.finish(() => assert.unreachable('after abort'))
  while (moves.length === 0) await turn()
  writer.abort()
  const next = new Promise((settle) => {
    storage.write({ ...META, index: 10 }).finish((_, info) => settle(info?.index))
  })
  moves.shift()?.()
  while (moves.length === 0) await turn()
  moves.shift()?.()
  assert.is(await next, 10)
})

kept.run()
