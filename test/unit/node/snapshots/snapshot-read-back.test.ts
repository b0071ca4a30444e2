/**
 * Neither the log nor an old snapshot is removed before the snapshot that replaces it was read
 * back.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { MalformedError } from '../../../../protocol/bytes.ts'
import { decodeKvList, encodeKvOperation, encodeKvQuery } from '../../../../protocol/protocol.ts'
import { follower, limits, settled } from '../../../support/storage/snapshot-node.ts'

type Fault = 'cannot be read' | 'breaks its reader' | 'cannot be written' | 'reads as another'

/** A machine with a bug that shows only in its snapshots. */
class Poisoned extends KvMachine {
  fault: Fault | null = null

  override clone(): KvMachine {
    const clone = super.clone()
    if (this.fault === 'cannot be written') {
      clone.lastPieces = () => {
        throw new RangeError('a number that cannot be written')
      }
    }
    return clone
  }

  override checker(): ReturnType<KvMachine['checker']> {
    return this.#poison(super.checker())
  }

  override restorer(): ReturnType<KvMachine['restorer']> {
    return this.#poison(super.restorer())
  }

  #poison(restorer: ReturnType<KvMachine['restorer']>): ReturnType<KvMachine['restorer']> {
    const { fault } = this
    return {
      write: (piece) => {
        if (fault === 'cannot be read') throw new MalformedError('a number that cannot be read')
        if (fault === 'breaks its reader') throw new TypeError('undefined is no function')
        restorer.write(piece)
      },
      finish: () => {
        const machine = restorer.finish()
        const key = Uint8Array.of(1)
        const other = { type: 'put', key, value: key, condition: { type: 'none' } } as const
        if (fault === 'reads as another') machine.apply(encodeKvOperation(other))
        return machine
      },
    }
  }
}

const readBack = suite('snapshots are read back')

for (const fault of [
  'cannot be read',
  'breaks its reader',
  'cannot be written',
  'reads as another',
] as const) {
  readBack(`the log and the older snapshot stay when a new one ${fault}`, () => {
    const machine = new Poisoned()
    const { driver, replica, growTo, turns, files, alarms, compacted } = settled({ machine })
    machine.fault = fault
    growTo(30)
    for (let tick = 0; tick < 1000; tick++) driver.tick()
    growTo(40)
    assert.equal([files(), replica.raft.log.base.index, compacted], [[20], 20, [20]])
    assert.is(replica.raft.log.snapshotIndex, 20, 'the older one is offered to followers')
    assert.match(alarms.get('snapshot-unreadable') ?? '', /Nothing is lost.* Restart this node/)

    const backups: (string | number)[] = []
    const ask = (): void => {
      driver.backup((backup) => backups.push('code' in backup ? backup.code : backup.info.index))
      turns()
    }
    ask()
    assert.equal(backups, ['internal'], 'what cannot be read is no backup')
    machine.fault = null
    ask()
    assert.equal(backups, ['internal', 40])
    assert.equal([files(), replica.raft.log.base.index, compacted], [[40], 40, [20, 40]])
    assert.is(alarms.size, 0)
  })
}

readBack('reading back sees all of a large state and keeps little of it', () => {
  const machine = new KvMachine()
  const value = new Uint8Array(100_000)
  for (let index = 1; index <= 200; index++) {
    const put = { type: 'put', key: Uint8Array.of(index), value } as const
    machine.apply(encodeKvOperation({ ...put, condition: { type: 'none' } }))
  }
  const checker = machine.checker()
  for (const piece of machine.pieces()) checker.write(piece)
  const checked = checker.finish()
  assert.is(checked.hash(), machine.hash())
  const list = { type: 'list', prefix: new Uint8Array(0), after: null, limit: 200 } as const
  const keptIn = (one: typeof machine): number =>
    decodeKvList(one.query(encodeKvQuery({ ...list, keysOnly: true }))).items.length
  assert.ok(keptIn(machine) === 200 && keptIn(checked) < 50, `${keptIn(checked)} items are kept`)
})

readBack('attempts become rare, because each costs the whole state', () => {
  const machine = new Poisoned()
  const { driver, growTo, turns, storage } = settled({ machine })
  machine.fault = 'cannot be read'
  growTo(30)
  let attempts = 0
  const write = storage.write.bind(storage)
  storage.write = (meta) => {
    attempts++
    return write(meta)
  }
  const hour = (60 * 60 * 1000) / 100
  for (let tick = 0; tick < hour; tick++) {
    driver.tick()
    if (tick % 50 === 0) turns()
  }
  assert.ok(attempts >= 3 && attempts < 12, `${attempts} attempts in an hour`)
  assert.ok(limits.snapshotRetryMs < hour)
})

readBack('a file that is being read back stays when another one comes from a leader', () => {
  const { driver, replica, later, storage, info, leader, files } = writing()
  const { term, index, sizeBytes, checksum } = info
  storage.held.shift()?.()
  later.runUntil(() => storage.files.whole.size > 0)
  assert.is(driver.progress.state, 'writing')
  // The leader's offer triggers the removal of all unneeded files.
  driver.step([{ from: leader, id: { term, index }, sizeBytes, checksum }])
  assert.equal(files(), [20])
  later.runUntil(() => replica.raft.log.snapshotIndex === 20)
  assert.ok(files().includes(20), 'the log was compacted, and what replaces it is gone')
})

/** A node whose first snapshot is written and not finished yet. */
function writing() {
  const lab = follower()
  const { replica, driver, later, storage } = lab
  replica.drain()
  driver.step([])
  later.runUntil(() => storage.held.length > 0)
  const files = (): number[] => [...storage.files.whole.values()].map(({ info }) => info.index)
  return { ...lab, files }
}

readBack.run()
