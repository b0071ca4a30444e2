/** Which new chunks are sent to a member that is slow to answer. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Copies } from '../../../objects/chunks/copies.ts'
import { FakeHost } from './fake-host.ts'

test('large files hold up neither small ones nor the state of an app', () => {
  const host = new FakeHost()
  const sent = [] as unknown[]
  host.tell = (_, [, bytes]) => new Promise(() => sent.push(bytes?.length))
  const copies = new Copies(host)
  const write = (size: number, isAppState = false) => {
    const file = { store: '', name: `${host.randomId()}-0000`, size, crc: 0, isAppState }
    void copies.writeNew(2, file, new Uint8Array(size))
  }
  for (let left = 9; left > 0; left--) write(2e6)
  write(2e4)
  write(5e5, true)
  assert.equal(sent, [2e6, 2e6, 2e6, 2e6, 2e4, 5e5])
})

test.run()
