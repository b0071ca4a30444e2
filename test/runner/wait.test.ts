/** The wait function that all tests share. */
import { EventEmitter } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../support/free-port.ts'
import { eventually } from '../support/wait.ts'

test('a refused connection is tried again, and is named when the time is up', async () => {
  const url = `http://127.0.0.1:${await freePort()}`
  let calls = 0
  assert.is(await eventually<unknown>('a server', () => (++calls < 3 ? fetch(url) : 0)), 0)
  const late = await eventually('a server', () => fetch(url), 1).then(String, String)
  assert.match(late, /not within \d+ ms: a server\n.*fetch failed/)
})

test('any other error ends the wait', async () => {
  let calls = 0
  const wait = eventually('nothing', () => Promise.reject(new Error(`call ${++calls}`)))
  assert.is(await wait.catch(String), 'Error: call 1')
})

test('with an emitter it checks only at a change', async () => {
  const changes = new EventEmitter()
  let calls = 0
  const wait = eventually('a change', () => ++calls === 2, 600_000, changes)
  await sleep(50)
  assert.is(calls, 1)
  changes.emit('change')
  assert.equal([await wait, changes.listenerCount('change')], [true, 0])
})

test.run()
