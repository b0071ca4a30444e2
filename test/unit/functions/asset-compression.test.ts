/** The budget and the cache of compressed assets. */
import { EventEmitter } from 'node:events'
import type { ServerResponse } from 'node:http'
import { setImmediate as turn } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { compressing } from '../../../hosting/http/asset-compression.ts'

const caller = () => Object.assign(new EventEmitter(), { req: { socket: {} } }) as ServerResponse

test('a file beyond the budget stays plain until another caller has left', async () => {
  const first = caller()
  const second = caller()
  const large = 20 * 2 ** 20
  assert.ok(compressing('gzip', large, first))
  assert.is(compressing('gzip', large, second), null)
  first.emit('close')
  await turn()
  assert.ok(compressing('gzip', large, second))
  second.emit('close')
})

test('callers of the same content share one result', async () => {
  const results = ['a', 'a', 'b'].map((letter) => {
    const filter = compressing('br', 1000, caller())
    filter?.take(Buffer.alloc(1000, letter))
    return filter?.end()
  })
  const [first, same, other] = await Promise.all(results)
  assert.is(first, same)
  assert.not.equal(first, other)
})

test.run()
