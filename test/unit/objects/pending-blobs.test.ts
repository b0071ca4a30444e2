/** Uploads share the log operations that begin their blobs, and leave no spare behind. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { chunkName, KEYS } from '../../../node/state/catalog/records.ts'
import { PendingBlobs } from '../../../objects/chunks/pending-blobs.ts'
import { ranked } from '../../../objects/chunks/ranking.ts'
import { abandonLeftovers } from '../../../objects/upkeep/collector.ts'
import { FakeHost } from './fake-host.ts'
import { createBucket } from './point-changes.ts'

class Uploader extends FakeHost {
  readonly pending = new PendingBlobs(this)
  writes = 0

  constructor() {
    super()
    createBucket(this)
  }

  override write(operation: Uint8Array): Promise<Uint8Array> {
    this.writes++
    return super.write(operation)
  }

  async upload(count: number): Promise<void> {
    for (let left = count; left > 0; left--) {
      const { id, begun } = this.pending.begin()
      await begun.finally(() => this.pending.end(id))
      assert.ok(this.catalog.has(KEYS.pending(id)))
      this.change({ type: 'abandonBlobs', blobs: [id] })
    }
  }
}

test('500 uploads take 8 operations', async () => {
  const host = new Uploader()
  await host.upload(500)
  assert.is(host.writes, 8)
})

test('successive blobs are neighbours in the catalog, and are still placed evenly', () => {
  const host = new Uploader()
  host.write = () => new Promise(() => {})
  const pending = new PendingBlobs(host)
  const ids = Array.from({ length: 10_000 }, () => pending.begin().id)
  assert.ok(new Set(ids.slice(0, 1000).map((id) => id.slice(0, 4))).size <= 2)
  // Each of five members should hold 3/5 of the chunks. The bounds are five standard deviations.
  for (const [some, slack] of [
    [ids, 250],
    [ids.slice(0, 1000), 80],
  ] as const) {
    const holders = some.flatMap((id) => ranked(chunkName(id, 0), [1, 2, 3, 4, 5]).slice(0, 3))
    for (const member of [1, 2, 3, 4, 5]) {
      const count = holders.filter((one) => one === member).length
      assert.ok(Math.abs(count - 0.6 * some.length) < slack, `member ${member} has ${count}`)
    }
  }
})

test('spares stay for seconds, and a rare upload begins none', async () => {
  const host = new Uploader()
  await host.upload(5)
  await abandonLeftovers(host, host.pending)
  assert.is(host.catalog.pendingBlobs().length, 6)
  await host.run(4000)
  await abandonLeftovers(host, host.pending)
  await host.upload(1)
  assert.equal(host.catalog.pendingBlobs(), [])
})

test('the spares of a failed operation are not used', async () => {
  const host = new Uploader()
  await host.upload(1)
  host.beforeWrite = () => assert.unreachable('timeout')
  assert.match(await host.upload(1).then(String, String), 'timeout')
  host.beforeWrite = null
  await host.upload(3)
})

test.run()
