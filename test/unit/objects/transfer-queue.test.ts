import { setImmediate as turn } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { TransferQueue } from '../../../objects/chunks/transfer-queue.ts'

async function queueOf(owners: string) {
  let nowMs = 0
  let wake = () => {}
  const sleep = () =>
    new Promise<void>((resolve) => {
      wake = resolve
    })
  const queue = new TransferQueue({ nowMs: () => nowMs, sleep }, 2)
  const states = [...owners].map(() => 'waits')
  const ends = [] as (() => void)[]
  for (const [at, owner] of [...owners].entries()) {
    queue.enter(owner).then(
      (end) => {
        states[at] = 'runs'
        ends[at] = end
      },
      ({ code }) => {
        states[at] = code
      },
    )
  }
  await turn()
  return {
    async end(at: number) {
      ends[at]?.()
      states[at] = 'ended'
      return turn().then(() => states.join(' '))
    },
    async pass(seconds: number) {
      nowMs += 1000 * seconds
      wake()
      return turn().then(() => states.join(' '))
    },
  }
}

test('transfers start in their order, and each user has a share', async () => {
  const queue = await queueOf('aaaabb')
  assert.is(await queue.pass(0), 'runs runs waits waits runs waits')
  assert.is(await queue.end(4), 'runs runs waits waits ended runs')
  await queue.end(5)
  assert.is(await queue.end(0), 'ended runs runs waits ended ended')
})

test('a transfer waits as long as the queue moves', async () => {
  const queue = await queueOf('aaaa')
  await queue.pass(100)
  await queue.end(0)
  assert.is(await queue.pass(100), 'ended runs runs waits')
  assert.is(await queue.pass(20), 'ended runs runs SlowDown')
})

test.run()
