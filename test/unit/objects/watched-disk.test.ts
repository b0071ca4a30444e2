/** How many calls reach a disk that does not answer. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WatchedDisk } from '../../../objects/chunks/watched-disk.ts'
import { FakeHost } from './fake-host.ts'

const SMALL = new Uint8Array(256 * 1024)
const LARGE = new Uint8Array(256 * 1024 + 1)

for (const [threads, bytes, expected] of [
  [2, SMALL, 1],
  [undefined, SMALL, 3],
  [31, SMALL, 3],
  [32, SMALL, 13],
  [128, SMALL, 13],
  [32, LARGE, 3],
] as const) {
  test(`with ${threads} threads and chunks of ${bytes.length} B, ${expected} calls hang, and all callers are told`, async () => {
    const host = new FakeHost()
    let calls = 0
    const hang = () => new Promise(() => calls++)
    Object.assign(host.disk, { threads, write: hang, read: hang })
    const disk = new WatchedDisk(host)
    await disk.examine()
    const errors: string[] = []
    for (let at = 0; at < 20; at++)
      for (const call of [disk.write(`a/${at}`, [bytes]), disk.read(`a/${at}`)])
        call.catch(({ message }) => errors.push(message))
    for (let second = 0; second <= 20; second++) {
      await host.run(1000)
      disk.tick()
    }
    assert.is(calls, expected)
    assert.equal(errors, Array(40).fill('/chunks: it has not answered for 20 s'))
  })
}

test.run()
