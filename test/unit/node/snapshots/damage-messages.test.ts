/** Damage that a node survives is reported with what was read and what to do. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { StorageError } from '../../../../directory/storage-error.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { MalformedError } from '../../../../protocol/bytes.ts'
import { follower, settled } from '../../../support/storage/snapshot-node.ts'

const messages = suite('messages about damage')

function unrestorable(): KvMachine {
  const finish = (): never => {
    throw new MalformedError('a detail')
  }
  return Object.assign(new KvMachine(), { restorer: () => ({ write() {}, finish }) })
}

messages('a fetched snapshot cannot be restored', () => {
  const { driver, later, leader, info, alarms, reasons } = follower({ machine: unrestorable() })
  const { term, index, sizeBytes, checksum } = info
  driver.step([{ from: leader, id: { term, index }, sizeBytes, checksum }])
  later.runUntil(() => false)
  assert.match(
    alarms.get('snapshot') ?? '',
    /index 40 .+ is damaged.+: a detail\. This node fetches/,
  )
  assert.is(reasons.get('snapshot.not-installed'), alarms.get('snapshot'))
})

messages('the newest snapshot is damaged at the start', () => {
  const { driver, later, storage, reasons } = settled()
  const files = [...storage.files.whole.values()]
  for (const { bytes } of files) bytes.fill(0)
  Object.assign(storage, { found: files.map(({ info }) => info) })
  driver.restore(() => {})
  later.runUntil(() => false)
  assert.match(reasons.get('snapshot.unreadable') ?? '', /damaged.+older snapshot.+Check its disk/)
})

messages('a follower needs a snapshot or an entry that is unreadable', () => {
  const { driver, leader, storage, reasons } = settled()
  const [checksum = ''] = storage.files.whole.keys()
  storage.files.whole.clear()
  driver.receive(leader, { type: 'snapshotPull', checksum, offset: 0, lengthBytes: 1 })
  driver.replaceUnreadable(5, new StorageError('corrupt-log', 'The log is damaged.'))
  for (const event of ['snapshot.unreadable', 'log.unreadable']) {
    assert.match(reasons.get(event) ?? '', /\w\. This node takes a new snapshot.+Check its disk/)
  }
})

messages.run()
